/**
 * A cluster under test: a lab whose hosts run Weft, with the queries that all suites need. Changes go through
 * Docker's CLI, as a user would type them.
 */

import assert from "node:assert/strict";
import { join } from "node:path";
import type { MeshAnswer } from "../../src/daemon/api/weft/mesh/mesh-answer.ts";
import { REPOSITORY } from "../../src/lab/directories.ts";
import type { Engines } from "../../src/lab/engines.ts";
import type { Host } from "../../src/lab/host.ts";
import type { ImageName } from "../../src/lab/images.ts";
import { Lab } from "../../src/lab/lab.ts";
import type { Machine } from "../../src/lab/machine.ts";
import type { Release } from "../../src/lab/releases.ts";
import { until } from "../../src/lab/until.ts";
import { TASK_LABEL } from "../../src/shared/cluster/engine-labels.ts";
import { get } from "./get.ts";
import { probe } from "./probing.ts";
import { difference, type Traces, tracesOf } from "./traces.ts";

export interface SwarmInit {
  readonly hosts?: number;
  readonly clients?: number;
  readonly images?: readonly ImageName[];
  /** The Debian releases of the hosts, in turn. By default this machine's own. */
  readonly releases?: readonly Release[];
  readonly engines?: Engines;
  /** Whether the LAN has IPv6 too. */
  readonly ipv6?: boolean;
}

/** The fields of the API's tasks that the suites use. */
export interface TaskJson {
  readonly ID: string;
  readonly Slot?: number;
  readonly NodeID?: string;
  readonly DesiredState: string;
  readonly Status: {
    readonly State: string;
    readonly Message?: string;
    readonly Err?: string;
    readonly ContainerStatus?: { readonly ContainerID: string };
    readonly PortStatus?: { readonly Ports?: readonly PortJson[] };
  };
}

/** The fields of the API's nodes that the suites use. */
export interface NodeJson {
  readonly ID: string;
  readonly Description: { readonly Hostname: string };
  readonly Status: { readonly State: string; readonly Message?: string };
}

export interface PortJson {
  readonly Protocol: string;
  readonly TargetPort: number;
  readonly PublishedPort?: number;
  readonly PublishMode: string;
}

/** A running task and its host. */
export interface RunningTask {
  readonly id: string;
  readonly host: Host;
  readonly containerID: string;
  readonly json: TaskJson;
}

/** Enough for scheduling and starting a task on a busy machine. */
const CONVERGED_MS = 120_000;
/** Time for a service's first ports to reach every kernel, with a wide margin. */
const ANSWERING_MS = 90_000;

export class Swarm implements AsyncDisposable {
  readonly lab: Lab;
  /** The host that gets the commands and queries. A test that demotes it names another one. */
  manager: Host;
  readonly #nodeIDs = new Map<string, Host>();

  /** For a lab whose daemons run, or will run before `form`. */
  constructor(lab: Lab) {
    this.lab = lab;
    this.manager = lab.host(1);
  }

  /** Creates a cluster of all hosts. The first one is its manager. */
  static async create(init: SwarmInit = {}): Promise<Swarm> {
    const lab = await Lab.create({ images: ["nginx"], ...init });
    const swarm = new Swarm(lab);
    try {
      await Promise.all(lab.hosts.map((host) => host.startDaemon()));
      await swarm.form();
      return swarm;
    } catch (error) {
      await swarm[Symbol.asyncDispose]();
      throw error;
    }
  }

  get hosts(): readonly Host[] {
    return this.lab.hosts;
  }

  host(number: number): Host {
    return this.lab.host(number);
  }

  client(): Machine {
    return this.lab.client();
  }

  /**
   * Runs `swarm init` on the first host and `swarm join` on the others, with addresses of this family. Resolves
   * when all are ready. `attempts`: a slow host's join is repeated, as its message asks for.
   */
  async form(underlay: "IPv4" | "IPv6" = "IPv4", attempts = 1): Promise<void> {
    const { ip, ipv6 } = this.manager;
    const [own, remote] = underlay === "IPv4" ? [ip, ip] : [ipv6, `[${ipv6}]`];
    await this.docker("swarm", "init", "--advertise-addr", own);
    const token = await this.docker("swarm", "join-token", "-q", "worker");
    const join = ["swarm", "join", "--token", token, `${remote}:2377`];
    await Promise.all(
      this.hosts.slice(1).map(async (host) => {
        for (let attempt = 1; attempt < attempts; attempt++) {
          const { code, stderr } = await host.docker(join);
          if (code === 0) return;
          assert.match(stderr, /Timeout was reached before node joined/);
        }
        await host.dockerOk(join);
      }),
    );
    await this.allReady();
  }

  async allReady(): Promise<void> {
    const count = this.hosts.length;
    await until(async () => (await this.readyNodes()) === count, {
      what: `${count} nodes to be ready`,
    });
  }

  async readyNodes(): Promise<number> {
    const nodes = (await this.api("/nodes")) as NodeJson[];
    return nodes.filter(({ Status }) => Status.State === "ready").length;
  }

  /** A node from the manager's API, by its name. */
  async node(name: string): Promise<NodeJson> {
    return (await this.api(`/nodes/${name}`)) as NodeJson;
  }

  /** Runs Docker's CLI on the manager. Throws if the command fails. Returns the trimmed output. */
  async docker(...args: readonly string[]): Promise<string> {
    return (await this.manager.dockerOk(args)).trim();
  }

  /** Runs a command of Docker's CLI that must be refused. Returns the trimmed error. */
  async refused(...args: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await this.manager.docker(args);
    assert.equal(code, 1, `docker ${args.join(" ")} ended with ${code}: ${stdout}${stderr}`);
    return stderr.trim();
  }

  /** Runs `service create --detach`, and waits until all its tasks run and every ready node forwards to them. */
  async create(name: string, ...args: readonly string[]): Promise<RunningTask[]> {
    await this.docker("service", "create", "--detach", "--name", name, ...args);
    const tasks = await this.converged(name);
    await this.meshApplied("ready");
    return tasks;
  }

  /** Waits until exactly the wanted tasks of a service run, all with its current specification. */
  async converged(name: string, timeoutMs = CONVERGED_MS): Promise<RunningTask[]> {
    const look = async () => {
      const { running, desired } = await this.#counts(name);
      const tasks = await this.running(name);
      return running === desired && tasks.length === desired && { tasks };
    };
    const what = async () => `service ${name} to have converged:\n${await this.ps(name)}`;
    return (await explained(look, what, timeoutMs)).tasks;
  }

  /**
   * Waits until every node's kernel has the changes so far. The API shows a task as running a moment before that. It
   * makes no connection, so it suits tests that count them. With "ready", it does not wait for a node that is away.
   */
  async meshApplied(nodes: "all" | "ready" = "all"): Promise<void> {
    let wanted: number | undefined;
    const look = async () => {
      const { Revision, Nodes } = (await this.api("/weft/mesh")) as MeshAnswer;
      const revision = (wanted ??= Revision);
      const behind = Nodes.filter((node) => !node.Answered || node.Revision < revision);
      if (nodes === "all") return behind.length === 0;
      const states = behind.map(async ({ ID }) => (await this.node(ID)).Status.State);
      return !(await Promise.all(states)).includes("ready");
    };
    await until(look, { what: "every node to have the mesh", timeoutMs: CONVERGED_MS });
  }

  /** Waits until a service has converged and every node's kernel forwards to its tasks. */
  async forwarding(name: string): Promise<RunningTask[]> {
    const tasks = await this.converged(name);
    await this.meshApplied();
    return tasks;
  }

  /** The running tasks of a service that should run. */
  async running(name: string): Promise<RunningTask[]> {
    const found: RunningTask[] = [];
    for (const json of await this.tasks(name)) {
      const containerID = json.Status.ContainerStatus?.ContainerID;
      if (json.Status.State !== "running" || json.DesiredState !== "running") continue;
      if (json.NodeID === undefined || containerID === undefined) continue;
      found.push({ id: json.ID, host: await this.hostOf(json.NodeID), containerID, json });
    }
    return found;
  }

  async tasks(name: string): Promise<TaskJson[]> {
    const filters = encodeURIComponent(JSON.stringify({ service: { [name]: true } }));
    return (await this.api(`/tasks?filters=${filters}`)) as TaskJson[];
  }

  /** The manager's answer to a GET request. */
  api(path: string): Promise<unknown> {
    return get(this.manager.weftSocket, path);
  }

  ps(name: string): Promise<string> {
    return this.docker("service", "ps", "--no-trunc", name);
  }

  /** A service's ports from its specification. */
  async ports(name: string): Promise<string> {
    return this.docker("service", "inspect", "--format={{json .Endpoint.Spec.Ports}}", name);
  }

  /** The port that was assigned to a service without a published one. */
  async assignedPort(name: string): Promise<number> {
    const format = "{{json .Endpoint.Ports}}";
    const look = async () => {
      const text = await this.docker("service", "inspect", "--format", format, name);
      return (JSON.parse(text) as PortJson[])[0]?.PublishedPort;
    };
    return until(look, { what: `a port for service ${name}` });
  }

  async hostOf(nodeID: string): Promise<Host> {
    const known = this.#nodeIDs.get(nodeID);
    if (known !== undefined) return known;
    const node = await this.node(nodeID);
    const host = this.hosts.find(({ name }) => name === node.Description.Hostname);
    assert.ok(host, `node ${nodeID} is a host of the lab`);
    this.#nodeIDs.set(nodeID, host);
    return host;
  }

  /** Waits until a TCP port answers over HTTP on every host, for the lab's client. */
  async answering(port: number, hosts: readonly Host[] = this.hosts): Promise<void> {
    const probes = hosts.map(({ ip }) => ({ kind: "http" as const, address: ip, port }));
    let seen = "";
    const look = async () => {
      const results = await probe(this.client(), probes);
      seen = JSON.stringify(results.map(({ error }) => error ?? "answered"));
      return results.every(({ error }) => error === undefined);
    };
    await explained(look, async () => `port ${port} on every host: ${seen}`, ANSWERING_MS);
  }

  /** Waits until a TCP port is refused on every host, for the lab's client. */
  async refusing(port: number, hosts: readonly Host[] = this.hosts): Promise<void> {
    const probes = hosts.map(({ ip }) => ({ kind: "http" as const, address: ip, port }));
    const look = async () => {
      const results = await probe(this.client(), probes);
      return results.every(({ error }) => error === "ECONNREFUSED");
    };
    await until(look, {
      what: `port ${port} to be refused on every host`,
      timeoutMs: ANSWERING_MS,
    });
  }

  /** Runs `service rm`, and waits until no host has a container of it. */
  async remove(...names: readonly string[]): Promise<void> {
    await this.docker("service", "rm", ...names);
    await until(async () => (await this.containersOf(names)).length === 0, {
      what: `the containers of ${names.join(", ")} to be gone`,
      timeoutMs: CONVERGED_MS,
    });
  }

  /** Runs `network rm` until it succeeds. A removed service's tasks use their networks until their nodes report. */
  async removeNetwork(name: string): Promise<void> {
    await until(() => this.docker("network", "rm", name), { what: `network ${name} to be unused` });
  }

  /**
   * The state of each host when nothing is in progress: no task is being removed, and every kernel has the
   * latest mesh. A service's containers disappear before its rules and routes.
   */
  async tracesAtRest(): Promise<readonly Traces[]> {
    await this.#atRest();
    const look = () => Promise.all(this.hosts.map((host) => tracesOf(host)));
    let before = await look();
    const isSame = async () => {
      const after = await look();
      const same = after.every((traces, index) => {
        return Object.keys(difference(before[index] ?? {}, traces)).length === 0;
      });
      before = after;
      return same;
    };
    await until(isSame, { what: "the hosts to be at rest", timeoutMs: CONVERGED_MS });
    return before;
  }

  /** Removes every service, for the next test. */
  async clear(): Promise<void> {
    const names = await this.docker("service", "ls", "--format", "{{.Name}}");
    if (names !== "") await this.remove(...names.split("\n"));
  }

  async containersOf(services: readonly string[]): Promise<string[]> {
    const names = await this.#containerLabels("com.docker.swarm.service.name");
    return names.filter((name) => services.includes(name));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.lab[Symbol.asyncDispose]();
  }

  /** Waits until no task or container is being removed and every kernel has the latest mesh. */
  async #atRest(): Promise<void> {
    const look = async () => {
      const tasks = (await this.api("/tasks")) as TaskJson[];
      const kept = tasks.flatMap(({ ID, DesiredState }) => (DesiredState === "remove" ? [] : [ID]));
      const containers = await this.#containerLabels(TASK_LABEL);
      return kept.length === tasks.length && containers.every((id) => kept.includes(id));
    };
    await until(look, { what: "removed tasks to be gone", timeoutMs: CONVERGED_MS });
    await this.meshApplied();
  }

  /** The values of a label on all hosts' containers. */
  async #containerLabels(label: string): Promise<string[]> {
    const filters = encodeURIComponent(JSON.stringify({ label: [label] }));
    const lists = await Promise.all(
      this.hosts
        .filter(({ engineRunning }) => engineRunning)
        .map((host) => get(host.engineSocket, `/containers/json?all=1&filters=${filters}`)),
    );
    return (lists.flat() as { Labels: Record<string, string> }[]).map(
      ({ Labels }) => Labels[label] ?? "",
    );
  }

  async #counts(name: string): Promise<{ running: number; desired: number }> {
    const filters = encodeURIComponent(JSON.stringify({ name: { [name]: true } }));
    const services = (await this.api(`/services?status=true&filters=${filters}`)) as {
      Spec: { Name: string; Mode: { Global?: object } };
      ServiceStatus: { RunningTasks: number; DesiredTasks: number };
    }[];
    const service = services.find(({ Spec }) => Spec.Name === name);
    assert.ok(service, `service ${name} exists`);
    const { RunningTasks, DesiredTasks } = service.ServiceStatus;
    // A global service wants as many tasks as it has, which is none at first.
    assert.ok(DesiredTasks > 0 || service.Spec.Mode.Global === undefined, `${name} has tasks`);
    return { running: RunningTasks, desired: DesiredTasks };
  }
}

/** Runs `bin/weft` on a host. */
export function weft(host: Host, ...args: readonly string[]) {
  return host.exec([join(REPOSITORY, "bin/weft"), ...args]);
}

/** Like `until`, but adds the last state to the error when it times out. */
async function explained<Value>(
  look: () => Promise<Value>,
  what: () => Promise<string>,
  timeoutMs: number,
): Promise<Exclude<Value, false | undefined | null | 0 | "">> {
  try {
    return await until(look, { what: "it", timeoutMs });
  } catch (cause) {
    throw new Error(`timed out after ${timeoutMs} ms waiting for ${await what()}`, { cause });
  }
}
