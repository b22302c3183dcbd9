/** Two hosts with a source and a destination of every kind, in Weft or in Docker Swarm. All sources but the LAN are on n1. */
import { chmodSync, copyFileSync, mkdirSync, readFileSync } from "node:fs";
import { Cluster, type ClusterKind } from "../../../bench/control/cluster.ts";
import type { Host } from "../../../src/lab/host.ts";
import { Lab } from "../../../src/lab/lab.ts";
import { lanAddress } from "../../../src/lab/lan.ts";
import type { Machine } from "../../../src/lab/machine.ts";
import { until } from "../../../src/lab/until.ts";

export const DIRECTORY = "/run/reach";
const AGENT = ["/usr/bin/python3", "-I", `${DIRECTORY}/agent.py`];
/** The image has no Python, so containers use the host's. */
const MOUNTS = ["/usr", "/lib", "/lib64"].map((path) => `type=bind,src=${path},dst=${path},ro`);
const AS_CONTAINER = [...MOUNTS, `type=bind,src=${DIRECTORY},dst=${DIRECTORY}`]
  .flatMap((mount) => ["--mount", mount])
  .concat("--env", "LISTEN=1", "--stop-signal", "SIGKILL");

/** The only client that `weft.publish.allow` names. No machine has its addresses. */
export const ALLOWED = lanAddress(201);
export const INGRESS = "10.255.0.0/16";
export const PORTS = { target: 80, other: 5432, mesh: 8080, hostMode: 8081, restricted: 8082 };

const NETWORKS = { ours: [], theirs: [], sealed: ["--internal"] };
const both = (port: number, mode = "ingress") =>
  ["tcp", "udp"].flatMap((protocol) => [
    "--publish",
    `published=${port},target=${PORTS.target},protocol=${protocol},mode=${mode}`,
  ]);
const named = (name: string) =>
  [`host=${name}.test`, `port=${PORTS.target}`, "tls=off"].flatMap((label) => [
    "--label",
    `weft.http.${label}`,
  ]);

/** Each has a task on both hosts, in the network `ours`. */
const DESTINATIONS = {
  published: [...both(PORTS.mesh), ...named("published")],
  restricted: [
    ...both(PORTS.restricted),
    ...["--label", `weft.publish.allow=${ALLOWED.ipv4},${ALLOWED.ipv6}`],
  ],
  named: named("named"),
  "host-mode": both(PORTS.hostMode, "host"),
  unpublished: [],
};
export type Destination = keyof typeof DESTINATIONS;

const SOURCE_TASKS = {
  "same-with-port": ["--network", "ours", "--publish", "9001:80"],
  "same-without-port": ["--network", "ours"],
  "other-with-port": ["--network", "theirs", "--publish", "9002:80"],
  "other-without-port": ["--network", "theirs"],
  "internal-with-port": ["--network", "sealed", "--publish", "9003:80"],
  "internal-without-port": ["--network", "sealed"],
};
export type Source = "lan" | "node" | "proxy" | "plain" | keyof typeof SOURCE_TASKS;

/** A second address of a host, which is not that of its tunnel. */
export function secondAddressOf(host: Host): string {
  return lanAddress(110 + numberOf(host)).ipv4;
}

function numberOf(host: Host): number {
  return Number(host.name.slice(1));
}

export class Places implements AsyncDisposable {
  readonly lab: Lab;
  readonly cluster: Cluster;

  private constructor(lab: Lab, kind: ClusterKind) {
    this.lab = lab;
    this.cluster = new Cluster(kind, lab.hosts);
  }

  static async create(kind: ClusterKind): Promise<Places> {
    const lab = await Lab.create({
      hosts: 2,
      clients: 1,
      ipv6: true,
      images: ["busybox"],
      engines: "mixed",
    });
    const places = new Places(lab, kind);
    try {
      await places.#start();
      return places;
    } catch (error) {
      await lab[Symbol.asyncDispose]();
      throw error;
    }
  }

  get machines(): readonly Machine[] {
    return [...this.lab.hosts, this.lab.client()];
  }

  machineOf(source: Source): Machine {
    return source === "lan" ? this.lab.client() : this.cluster.manager;
  }

  /** A container's addresses, without those of loopback and link-local ones. */
  async addressesOf(host: Host, name: string): Promise<readonly string[]> {
    const read = () => readFileSync(host.path(`${DIRECTORY}/${name}.addresses`), "utf8");
    const text = await until(read, { what: `${name} on ${host.name} to listen` });
    return Array.from(
      text.matchAll(/inet6? ([\da-f.:]+)\/.* scope global/g),
      ([, one = ""]) => one,
    );
  }

  async docker(...args: readonly string[]): Promise<string> {
    return (await this.cluster.docker(this.cluster.manager, args)).trim();
  }

  async setForwardPolicy(policy: "DROP" | "ACCEPT"): Promise<void> {
    for (const host of this.lab.hosts)
      for (const tool of ["iptables", "ip6tables"])
        await host.execOk([tool, "-w", "-P", "FORWARD", policy]);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.lab[Symbol.asyncDispose]();
  }

  async #start(): Promise<void> {
    const { lab, cluster } = this;
    for (const machine of this.machines) {
      mkdirSync(machine.path(DIRECTORY));
      chmodSync(machine.path(DIRECTORY), 0o777);
      copyFileSync(new URL("agent.py", import.meta.url), machine.path(`${DIRECTORY}/agent.py`));
    }
    await Promise.all(lab.hosts.map(prepare));
    await cluster.form();
    await this.#createServices();
    const plain = ["run", "--detach", ...AS_CONTAINER];
    await cluster.manager.engineOk([...plain, "busybox", ...AGENT, "plain"]);
    const atLoopback = ["--publish", `127.0.0.1:7000:${PORTS.target}`];
    await cluster.manager.engineOk([...plain, ...atLoopback, "busybox", ...AGENT, "container"]);
    await lab.client().spawn([...AGENT, "lan"], { env: { LISTEN: "1" } });
    await cluster.manager.spawn([...AGENT, "node"]);
    await cluster.manager.spawn([...AGENT, "proxy", "haproxy"]);
    await routeToContainers(lab);
  }

  async #createServices(): Promise<void> {
    const { cluster } = this;
    for (const [at, [name, flags]] of Object.entries(NETWORKS).entries()) {
      // Docker Swarm's overlay networks have no working IPv6.
      const ipv6 = cluster.kind === "Weft" ? ["--ipv6", "--subnet", `fd70:${at + 1}::/64`] : [];
      const subnets = ["--subnet", `10.70.${at + 1}.0/24`, ...ipv6];
      await this.docker("network", "create", "--driver", "overlay", ...subnets, ...flags, name);
    }
    const image = await cluster.imageID("busybox");
    const create = (name: string, flags: readonly string[]) =>
      this.docker(
        ...["service", "create", "--detach", "--no-resolve-image", "--name", name],
        ...[...flags, ...AS_CONTAINER, image, ...AGENT, name],
      );
    const [destinations, sources] = [Object.entries(DESTINATIONS), Object.entries(SOURCE_TASKS)];
    for (const [name, flags] of destinations)
      await create(name, ["--mode", "global", "--network", "ours", ...flags]);
    for (const [name, flags] of sources)
      await create(name, ["--constraint", "node.hostname==n1", ...flags]);
    await cluster.untilRunningQuietly(2 * destinations.length + sources.length);
  }
}

/** Each host's docker_gwbridge gets a subnet of its own, so that an address names one task. */
async function prepare(host: Host): Promise<void> {
  await host.addAddress(`${secondAddressOf(host)}/24`);
  const options = ["name=docker_gwbridge", "enable_icc=false", "enable_ip_masquerade=true"];
  await host.engineOk([
    ...["network", "create", "--subnet", `172.30.${numberOf(host)}.0/24`],
    ...options.flatMap((option) => ["--opt", `com.docker.network.bridge.${option}`]),
    "docker_gwbridge",
  ]);
}

/** A machine on the LAN can use any host as its router. */
async function routeToContainers(lab: Lab): Promise<void> {
  const [n1, n2] = [lab.host(1), lab.host(2)];
  const routes = [
    ...["10.0.0.0/8", "172.16.0.0/12"].map((network) => `${network} via ${n1.ip}`),
    `172.30.2.0/24 via ${n2.ip}`,
    `fd00::/8 via ${n1.ipv6}`,
  ];
  const stdin = routes.map((route) => `route add ${route}`).join("\n");
  await lab.client().execOk(["ip", "-batch", "-"], { stdin });
}
