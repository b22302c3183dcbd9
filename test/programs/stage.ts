/** Four hosts as a cluster of Weft or of Docker Swarm. Only the socket differs. */
import assert from "node:assert/strict";
import { copyFileSync, existsSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { CliOptions, Host } from "../../src/lab/host.ts";
import { archiveOf } from "../../src/lab/images.ts";
import { keepLog } from "../../src/lab/kept-logs.ts";
import type { Lab } from "../../src/lab/lab.ts";
import { TIED } from "../../src/lab/namespaces.ts";
import { Service } from "../../src/lab/process.ts";
import { until } from "../../src/lab/until.ts";
import { BY_SYSTEMD } from "../soak/cluster.ts";
import { shutDown } from "../soak/operator/hosts.ts";
import { get } from "../support/get.ts";
import { type NodeJson, type TaskJson } from "../support/swarm.ts";
import { type Program, SHARED_MOUNT, SUBNET_PREFIX } from "./program.ts";

export const NETWORK = "programs";
const CLIENT = join(import.meta.dirname, "clients/client-process.ts");
const WITH_RESOLVER = 'mount --bind /run/clients.conf /etc/resolv.conf && exec "$@"';
/** The hosts' resolver knows no names. Without one, Docker's DNS leaves the query for a stopped service unanswered. */
const RESOLVER = [
  "dnsmasq",
  "--no-daemon",
  "--conf-file=/dev/null",
  "--no-resolv",
  "--no-hosts",
  "--address=/#/",
];

export type Orchestrator =
  { readonly kind: "swarm" } | { readonly kind: "weft"; readonly program: string };

/** A running container, as its Engine lists it. */
export interface Container {
  readonly id: string;
  readonly host: Host;
  readonly service: string;
  /** Whether the manager lists its task as running and wanted. */
  readonly isWanted: boolean;
}

interface ContainerJson {
  readonly Id: string;
  readonly Names: readonly string[];
  readonly Labels: Readonly<Record<string, string>>;
}

export class Stage implements AsyncDisposable {
  readonly lab: Lab;
  readonly leader: Host;
  /** It runs the clients, and no operation disturbs it. */
  readonly bystander: Host;
  /** It runs one task of each program, and gets the faults. */
  readonly target: Host;
  /** It is paused until an operation needs it, so both orchestrators place all tasks alike. */
  readonly spare: Host;
  readonly #orchestrator: Orchestrator;
  readonly #shared: string;
  #resolver: Service | undefined;

  /** `shared` is an empty directory that all hosts see. */
  constructor(lab: Lab, orchestrator: Orchestrator, shared: string) {
    this.lab = lab;
    this.leader = lab.host(1);
    this.bystander = lab.host(2);
    this.target = lab.host(3);
    this.spare = lab.host(4);
    this.#orchestrator = orchestrator;
    this.#shared = shared;
  }

  async form(programs: readonly Program[]): Promise<void> {
    const { leader, lab } = this;
    const archives = await Promise.all(programs.map(({ name, image }) => archiveOf(name, image)));
    const logFile = join(lab.runDir, "resolver.log");
    this.#resolver = await Service.start([...TIED, ...lab.lan.enter(RESOLVER)], {
      logFile,
      ready: /started/,
    });
    assert(this.#resolver.running, this.#resolver.output());
    mkdirSync(join(this.#shared, "app"));
    await Promise.all(lab.hosts.map((host) => this.#prepare(host, archives)));
    await this.docker(["swarm", "init", "--advertise-addr", leader.ip]);
    const token = (await this.docker(["swarm", "join-token", "-q", "worker"])).trim();
    for (const host of lab.hosts.slice(1))
      await this.docker(["swarm", "join", "--token", token, `${leader.ip}:2377`], {}, host);
    await until(() => this.areNodesReady(), { what: "the nodes to be ready" });
    await this.docker([
      "network",
      "create",
      "-d",
      "overlay",
      `--subnet=${SUBNET_PREFIX}.0/24`,
      NETWORK,
    ]);
    await this.docker([
      ...["service", "create", "--detach", "--no-resolve-image", "--name=clients"],
      ...[`--network=${NETWORK}`, "--endpoint-mode=dnsrr"],
      ...[`--constraint=node.hostname==${this.bystander.name}`, "busybox", "sleep", "1d"],
    ]);
    const resolver = this.bystander.path("/run/clients.conf");
    writeFileSync(
      resolver,
      await this.bystander.engineOk(["exec", await this.#clientsID(), "cat", "/etc/resolv.conf"]),
    );
  }

  docker(args: readonly string[], options: CliOptions = {}, host = this.leader): Promise<string> {
    return this.#orchestrator.kind === "weft"
      ? host.dockerOk(args, options)
      : host.engineOk(args, options);
  }

  /** Lists objects of the manager's API. */
  async list<Json>(path: string, filters: object = {}): Promise<readonly Json[]> {
    const { weftSocket, engineSocket } = this.leader;
    const socket = this.#orchestrator.kind === "weft" ? weftSocket : engineSocket;
    return (await get(
      socket,
      `${path}?filters=${encodeURIComponent(JSON.stringify(filters))}`,
    )) as Json[];
  }

  async setAvailability(host: Host, availability: "active" | "pause" | "drain"): Promise<void> {
    await this.docker(["node", "update", "--availability", availability, host.name]);
  }

  /** The mount has the type of GlusterFS, so Weft can see that it is shared. */
  async mountShared(host: Host): Promise<void> {
    await host.execOk(["mkdir", "-p", SHARED_MOUNT]);
    // Without a cache, each host sees the others' writes at once.
    const uncached = ["-o", "attr_timeout=0,entry_timeout=0,subtype=glusterfs"];
    await host.execOk(["bindfs", ...uncached, this.#shared, SHARED_MOUNT]);
  }

  /** Stops the host's services in systemd's order, and turns it off. */
  async powerOff(host: Host): Promise<void> {
    await (this.#orchestrator.kind === "weft" ? shutDown(host) : host.stopEngine());
    await host.crash();
  }

  async areNodesReady(): Promise<boolean> {
    const nodes = await this.list<NodeJson>("/nodes");
    return nodes.filter(({ Status }) => Status.State === "ready").length === this.lab.hosts.length;
  }

  async containers(): Promise<readonly Container[]> {
    const tasks = await this.list<TaskJson>("/tasks", { "desired-state": { running: true } });
    const wanted = tasks
      .filter(({ Status }) => Status.State === "running")
      .map(({ Status }) => Status.ContainerStatus?.ContainerID);
    return (await this.#listContainers("")).map(({ Id: id, Labels, host }) => ({
      id,
      host,
      service: Labels["com.docker.swarm.service.name"] ?? "",
      isWanted: wanted.includes(id),
    }));
  }

  /** The client has the network and the resolver of a task, and the programs of its host. */
  async startClient({ name }: Program, logName: string): Promise<Service> {
    const network = await this.bystander.container(await this.#clientsID());
    const argv = [
      "unshare",
      "--mount",
      "sh",
      "-c",
      WITH_RESOLVER,
      "sh",
      process.execPath,
      CLIENT,
      name,
    ];
    keepLog(this.bystander.logFile(logName));
    // A slow lookup occupies a thread.
    return await network.spawn(argv, { name: logName, env: { UV_THREADPOOL_SIZE: "16" } });
  }

  async copyTaskLogs(directory: string): Promise<void> {
    for (const { Id, Names, host } of await this.#listContainers("all=1")) {
      const log = host.path(`/var/lib/docker/containers/${Id}/${Id}-json.log`);
      if (existsSync(log)) copyFileSync(log, join(directory, `${Names[0]}.log`));
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#resolver?.end("SIGKILL");
  }

  async #prepare(host: Host, archives: readonly string[]): Promise<void> {
    for (const archive of archives) await host.loadArchive(archive);
    await this.mountShared(host);
    if (this.#orchestrator.kind === "weft")
      await host.startDaemon({ program: this.#orchestrator.program, env: BY_SYSTEMD });
  }

  #clientsID(): Promise<string> {
    const find = async () =>
      (await this.containers()).find(({ service, isWanted }) => service === "clients" && isWanted)
        ?.id;
    return until(find, { what: "the clients' task" });
  }

  async #listContainers(query: string): Promise<readonly (ContainerJson & { host: Host })[]> {
    const listOf = async (host: Host) => {
      const list = (await get(host.engineSocket, `/containers/json?${query}`)) as ContainerJson[];
      return list.map((json) => ({ ...json, host }));
    };
    return (await Promise.all(this.lab.hosts.filter(({ isUp }) => isUp).map(listOf))).flat();
  }
}
