/**
 * One interface for Weft and Docker's Swarm mode: the same commands of the same CLI, sent to different sockets.
 */
import { setTimeout as pause } from "node:timers/promises";
import { LabError } from "../../src/lab/errors.ts";
import type { Host } from "../../src/lab/host.ts";
import type { ImageName } from "../../src/lab/images.ts";
import { unixHttp } from "../../src/lab/unix-http.ts";
import { until } from "../../src/lab/until.ts";

export type ClusterKind = "Weft" | "Docker Swarm";

/** Interval between checks of the manager's state, and so the precision of the times. */
const POLL_MS = 10;
/** The same interval for measurements that the work of answering these checks would distort. */
const QUIET_POLL_MS = 1_000;
const WAIT_MS = 120_000;
/** A list of a thousand tasks is over a megabyte. */
const CALL_TIMEOUT_MS = 30_000;

export interface TaskSeen {
  readonly nodeID: string;
  readonly state: string;
  readonly desiredState: string;
  /** The container's ID. Its first twelve digits are the task's host name. */
  readonly containerID: string;
}

export class Cluster {
  readonly kind: ClusterKind;
  readonly hosts: readonly Host[];
  readonly manager: Host;

  constructor(kind: ClusterKind, hosts: readonly Host[]) {
    const [manager] = hosts;
    if (manager === undefined) throw new LabError("a cluster has at least one host");
    this.kind = kind;
    this.hosts = hosts;
    this.manager = manager;
  }

  /** Starts what must run before `swarm init`: Weft's daemon. Docker needs only its Engine. */
  async start(): Promise<void> {
    if (this.kind === "Weft") await Promise.all(this.hosts.map((host) => host.startDaemon()));
  }

  /** Starts, creates a cluster with the first host as manager, and lets the others join one after the other. */
  async form(role: "worker" | "manager" = "worker"): Promise<void> {
    await this.start();
    await this.docker(this.manager, ["swarm", "init", "--advertise-addr", this.manager.ip]);
    const tokenCommand = ["swarm", "join-token", "-q", role];
    const token = (await this.docker(this.manager, tokenCommand)).trim();
    const command = ["swarm", "join", "--token", token, `${this.manager.ip}:2377`];
    for (const host of this.hosts.slice(1)) await this.docker(host, command);
    await this.untilAllReady();
  }

  async untilAllReady(): Promise<void> {
    await this.until(async () => {
      const states = [...(await this.nodes()).values()].map(({ state }) => state);
      return states.filter((state) => state === "ready").length === this.hosts.length;
    }, "all nodes to be ready");
  }

  /** Runs Docker's CLI on a host. Throws if the command fails. */
  docker(host: Host, args: readonly string[]): Promise<string> {
    return this.kind === "Weft" ? host.dockerOk(args) : host.engineOk(args);
  }

  /** Calls the manager's API. Throws if the call fails. */
  async call(method: string, path: string, body?: unknown): Promise<unknown> {
    const socket = this.kind === "Weft" ? this.manager.weftSocket : this.manager.engineSocket;
    const { status, body: text } = await unixHttp(socket, {
      method,
      path: `/v1.41${path}`,
      headers: { "content-type": "application/json" },
      timeoutMs: CALL_TIMEOUT_MS,
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
    });
    if (status >= 300) throw new LabError(`${this.kind}: ${method} ${path}: ${status} ${text}`);
    return text === "" ? undefined : (JSON.parse(text) as unknown);
  }

  /**
   * The image's ID, which is the same on all hosts. With any other name, a Swarm first asks a registry, which the lab does
   * not have.
   */
  async imageID(name: ImageName): Promise<string> {
    return (await this.manager.engineOk(["inspect", "--format", "{{.Id}}", name])).trim();
  }

  async tasks(service?: string): Promise<TaskSeen[]> {
    const filters = service === undefined ? {} : { service: { [service]: true } };
    const path = `/tasks?filters=${encodeURIComponent(JSON.stringify(filters))}`;
    const listed = (await this.call("GET", path)) as readonly RawTask[];
    return listed.map((task) => ({
      nodeID: task.NodeID ?? "",
      state: task.Status?.State ?? "",
      desiredState: task.DesiredState ?? "",
      containerID: task.Status?.ContainerStatus?.ContainerID ?? "",
    }));
  }

  /** Resolves when this many wanted tasks run, of one service or of all. */
  async untilRunning(count: number, service?: string, isElsewhere?: string): Promise<void> {
    await this.until(() => this.#areRunning(count, service, isElsewhere), `${count} running tasks`);
  }

  /** The same with few requests to the manager. */
  async untilRunningQuietly(count: number, service?: string): Promise<void> {
    await pause(QUIET_POLL_MS);
    const what = `${count} running tasks`;
    await this.until(() => this.#areRunning(count, service), what, QUIET_POLL_MS);
  }

  /** Throws if too few run, so that the error of a wait that times out shows the last states. */
  async #areRunning(count: number, service?: string, isElsewhere?: string): Promise<boolean> {
    const tasks = await this.tasks(service);
    const running = tasks.filter(
      ({ state, desiredState, nodeID }) =>
        state === "running" && desiredState === "running" && nodeID !== isElsewhere,
    );
    if (running.length < count) throw new LabError(statesOf(tasks));
    return true;
  }

  async until(look: () => Promise<boolean>, what: string, intervalMs = POLL_MS): Promise<void> {
    const options = { what: `${what} (${this.kind})`, intervalMs, timeoutMs: WAIT_MS };
    await until(look, options);
  }

  /** Explains why no host answers a published port, with the missing kernel feature. */
  async whyUnanswered(): Promise<string> {
    const { code } = await this.manager.exec(["test", "-e", "/proc/net/ip_vs"]);
    const why = code === 0 ? "for no known reason" : "its mesh needs IPVS, which this kernel lacks";
    return `no host answers the published port: ${why}`;
  }

  /** State and ID of the nodes by host name. */
  async nodes(): Promise<Map<string, { readonly id: string; readonly state: string }>> {
    const listed = (await this.call("GET", "/nodes")) as readonly RawNode[];
    return new Map(
      listed.map((node) => [
        node.Description?.Hostname ?? "",
        { id: node.ID ?? "", state: node.Status?.State ?? "" },
      ]),
    );
  }
}

/** Such as "4 running, 2 preparing". */
function statesOf(tasks: readonly TaskSeen[]): string {
  const wanted = tasks.filter(({ desiredState }) => desiredState === "running");
  const states = [...new Set(wanted.map(({ state }) => state))];
  const counts = states.map((one) => wanted.filter(({ state }) => state === one).length);
  return states.map((state, index) => `${counts[index]} ${state}`).join(", ");
}

interface RawTask {
  readonly NodeID?: string;
  readonly DesiredState?: string;
  readonly Status?: {
    readonly State?: string;
    readonly ContainerStatus?: { readonly ContainerID?: string };
  };
}

interface RawNode {
  readonly ID?: string;
  readonly Description?: { readonly Hostname?: string };
  readonly Status?: { readonly State?: string };
}
