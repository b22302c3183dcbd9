/**
 * A real manager and real nodes on loopback, for tests. TLS, gRPC and sessions are the product's. The store is in memory,
 * and the agents only record what they receive.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Clock, keepProcessAlive } from "../../base/clock.ts";
import { defined } from "../../base/data/defined.ts";
import { type ClusterID, type NetworkID, type NodeID, newID } from "../../base/ids.ts";
import { createLogger, type Logger } from "../../base/logger.ts";
import { systemRandom } from "../../base/random.ts";
import { pacedClock } from "../../base/testing/paced-clock.ts";
import {
  createClusterCA,
  createManagerCertificates,
  nodeValidityMs,
} from "../../manager/ca/cluster-ca.ts";
import { NodeCA } from "../../manager/ca/node-ca.ts";
import type { RootCA } from "../../manager/ca/root-ca.ts";
import { Dispatcher } from "../../manager/dispatcher/dispatcher.ts";
import { ManagerServer } from "../../manager/dispatcher/manager-server.ts";
import type { Store } from "../../manager/store/store.ts";
import { createMemoryStore } from "../../manager/store/testing/memory-store.ts";
import { AgentSession, type AgentSessionInit } from "../../node/agent/session/agent-session.ts";
import { certificatesDirectory, joinCluster } from "../../shared/certificates/join.ts";
import type { NodeCertificates } from "../../shared/certificates/node-certificates.ts";
import type { Cluster, NodeDescription, NodeRole, Task } from "../../shared/cluster/objects.ts";
import {
  makeCluster,
  makeNetwork,
  makeNode,
  makePort,
  makeService,
  makeTask,
} from "../../shared/cluster/testing/factories.ts";
import type { KernelMesh, KernelQuestion } from "../../shared/mesh/kernel-mesh.ts";
import { ingressOf, type Mesh } from "../../shared/mesh/mesh.ts";
import type { HostTrace, TraceQuestion } from "../../shared/mesh/trace-result.ts";
import type { Plugins } from "../../shared/plugins/plugins.ts";
import {
  type LogSubscription,
  NO_PAYLOADS,
  type Payloads,
  type SessionHandler,
  type TaskAccess,
  type TaskAssignment,
  type TaskLogMessage,
} from "../../shared/protocol/assignment.ts";
import { RELAY_PROTOCOL } from "../../shared/protocol/relay-frames.ts";
import { fakeHostParts } from "./fake-host.ts";
import { LONE_SESSION } from "./lone-parts.ts";

/** The longest wait in a test. */
const WAIT_MS_MAX = 120_000;

/** Polls `probe` until it returns a value. */
export async function eventually<T>(what: string, probe: () => T | undefined | false): Promise<T> {
  const until = performance.now() + WAIT_MS_MAX;
  for (;;) {
    const found = probe();
    if (found !== undefined && found !== false) return found;
    if (performance.now() > until) throw new Error(`not in ${WAIT_MS_MAX} ms: ${what}`);
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
}

export interface LoopbackInit {
  readonly cluster?: Partial<Omit<Cluster, "id">>;
  /** The manager's clock. */
  readonly clock?: Clock;
  /** The endpoints that answer while their node's daemon does not. None when absent. */
  readonly answers?: (address: string) => boolean;
  /** The manager's Docker plugins. None when absent. */
  readonly plugins?: Plugins;
}

export class LoopbackCluster {
  readonly store: Store;
  readonly rootCA: RootCA;
  readonly certificates: NodeCertificates;
  readonly directory: string;
  readonly log: Logger;
  /** The manager's log. */
  readonly logged: string[];
  readonly #init: LoopbackInit;
  readonly #agents: LoopbackAgent[] = [];
  #server: ManagerServer | undefined;
  #dispatcher: Dispatcher | undefined;
  #port = 0;

  private constructor(
    init: LoopbackInit,
    made: {
      store: Store;
      rootCA: RootCA;
      certificates: NodeCertificates;
      directory: string;
    },
  ) {
    this.#init = init;
    this.store = made.store;
    this.rootCA = made.rootCA;
    this.certificates = made.certificates;
    this.directory = made.directory;
    const logged: string[] = [];
    this.logged = logged;
    this.log = createLogger({ level: "debug", write: (line) => void logged.push(line) });
  }

  static async start(init: LoopbackInit = {}): Promise<LoopbackCluster> {
    const directory = mkdtempSync(join(tmpdir(), "weft-loopback-"));
    const store = createMemoryStore();
    const clock = init.clock ?? pacedClock;
    const { rootCA, joinTokens } = await createClusterCA(store, clock);
    const clusterID = newID<ClusterID>();
    const nodeID = newID<NodeID>();
    const cluster = makeCluster({
      id: clusterID,
      rootCACertificate: rootCA.certificate,
      joinTokens,
      ...init.cluster,
    });
    await store.update((tx) => {
      tx.put("cluster", cluster);
      // This manager's node has no agent, and no test waits for one.
      tx.put("node", makeNode({ id: nodeID, role: "manager", addr: "127.0.0.1", state: "down" }));
    });
    const certificates = await createManagerCertificates({
      rootCA,
      nodeID,
      clusterID,
      directory: certificatesDirectory(join(directory, "manager")),
      validityMs: nodeValidityMs(cluster),
      clock,
    });
    const made = new LoopbackCluster(init, { store, rootCA, certificates, directory });
    await made.startManager();
    return made;
  }

  get addr(): string {
    return `127.0.0.1:${this.#port}`;
  }
  get dispatcher(): Dispatcher {
    if (this.#dispatcher === undefined) throw new Error("the manager is stopped");
    return this.#dispatcher;
  }
  get cluster(): Cluster {
    const [cluster] = this.store.view().list("cluster");
    if (cluster === undefined) throw new Error("no cluster");
    return cluster;
  }

  /** Also after `stopManager`, with the same port and store. */
  async startManager({ isElected = false } = {}): Promise<void> {
    const { store, certificates, log } = this;
    const clock = this.#init.clock ?? pacedClock;
    const dispatcher = new Dispatcher({
      ...fakeHostParts(),
      store,
      clock,
      log,
      probe: {
        answers: async (address) => this.#init.answers?.(address) ?? false,
        askProgram: async (address) => (this.#init.answers?.(address) ? "answered" : "unreached"),
      },
      ...defined({ plugins: this.#init.plugins }),
    });
    const nodeCA = new NodeCA({ store, clock, log });
    const server = new ManagerServer(
      {
        dispatcher,
        nodeCA,
        certificates,
        log,
        protocols: { [RELAY_PROTOCOL]: (...call) => dispatcher.relays.accept(...call) },
      },
      { host: "127.0.0.1", port: this.#port },
    );
    await dispatcher.start({ isElected });
    await server.start();
    this.#port = server.address.port;
    this.#dispatcher = dispatcher;
    this.#server = server;
  }

  async stopManager(): Promise<void> {
    // The server awaits a timer of the clock, and its last socket may close meanwhile.
    using _alive = keepProcessAlive();
    await this.#server?.stop();
    await this.#dispatcher?.stop();
  }

  /** Joins a node by token, without a session. */
  async join(
    name: string,
    role: NodeRole = "worker",
    token = this.cluster.joinTokens[role],
  ): Promise<NodeCertificates> {
    return await joinCluster({
      remoteAddrs: [this.addr],
      token,
      availability: "active",
      advertiseAddr: "",
      dataDir: join(this.directory, name),
      clock: pacedClock,
    });
  }

  /** Joins a node and starts its session. */
  async startAgent(name: string): Promise<LoopbackAgent> {
    return this.startAgentWith(await this.join(name), {});
  }

  startAgentWith(
    certificates: NodeCertificates,
    init: Partial<AgentSessionInit>,
    applies = true,
    access?: TaskAccess,
  ): LoopbackAgent {
    const agent = new LoopbackAgent(
      certificates,
      { managers: [this.addr], ...init },
      applies,
      access,
    );
    this.#agents.push(agent);
    agent.session.start();
    return agent;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const agent of this.#agents) await agent.session.stop();
    await this.stopManager();
    await this.store.close();
    rmSync(this.directory, { recursive: true, force: true });
  }
}

/** Records what it receives, and confirms each mesh unless `applies` is false. */
export class LoopbackAgent implements SessionHandler {
  readonly certificates: NodeCertificates;
  readonly session: AgentSession;
  readonly logged: string[] = [];
  /** The node's answer about its kernel. It does not answer while this is undefined. */
  kernel: KernelMesh | undefined;
  kernelQuestion: KernelQuestion | undefined;
  /** The node's answer about a packet. It does not answer while this is undefined. */
  trace: ((packet: TraceQuestion) => HostTrace) | undefined;
  tasks: readonly TaskAssignment[] = [];
  payloads: Payloads = NO_PAYLOADS;
  taskSets = 0;
  mesh: Mesh | undefined;
  removed: string | undefined;
  roles: NodeRole[] = [];
  managers: readonly { nodeID: string; addr: string }[] = [];
  lines: readonly TaskLogMessage[] = [];
  /** Followed log streams that are open. */
  followed = 0;
  applies: boolean;

  constructor(
    certificates: NodeCertificates,
    init: Partial<AgentSessionInit> & { readonly managers: readonly string[] },
    applies: boolean,
    access?: TaskAccess,
  ) {
    this.certificates = certificates;
    this.applies = applies;
    const log = createLogger({ level: "debug", write: (line) => void this.logged.push(line) });
    this.session = new AgentSession(
      { certificates, handler: this, access, clock: pacedClock, random: systemRandom, log },
      {
        ...LONE_SESSION,
        description: describeHost(certificates.identity.nodeID.slice(0, 6)),
        onManagers: (managers) => {
          this.managers = managers;
        },
        ...init,
      },
    );
  }

  get nodeID(): NodeID {
    return this.certificates.identity.nodeID;
  }
  onTasks(assignments: readonly TaskAssignment[], payloads: Payloads): void {
    this.tasks = assignments;
    this.payloads = payloads;
    this.taskSets += 1;
  }
  onMesh(mesh: Mesh): void {
    this.mesh = mesh;
    if (this.applies) this.session.reportApplied(mesh.revision);
  }
  async *onLogs(
    subscription: LogSubscription,
    signal: AbortSignal,
  ): AsyncIterable<readonly TaskLogMessage[]> {
    yield this.lines.filter((line) => subscription.taskIDs.includes(line.taskID));
    if (!subscription.follow) return;
    this.followed += 1;
    try {
      await new Promise<void>((resolve) => {
        signal.addEventListener("abort", () => resolve(), { once: true });
      });
    } finally {
      this.followed -= 1;
    }
  }
  onInspect(question: KernelQuestion): Promise<KernelMesh> {
    this.kernelQuestion = question;
    return this.kernel === undefined ? new Promise(() => {}) : Promise.resolve(this.kernel);
  }
  onTrace(packet: TraceQuestion): Promise<HostTrace> {
    return this.trace === undefined ? new Promise(() => {}) : Promise.resolve(this.trace(packet));
  }
  onRemoved(reason: string): void {
    this.removed = reason;
  }
  onRole(role: NodeRole): void {
    this.roles.push(role);
  }
}

export function describeHost(hostname: string): NodeDescription {
  return {
    hostname,
    platform: { architecture: "x86_64", os: "linux" },
    resources: { nanoCPUs: 2_000_000_000, memoryBytes: 1024 ** 3 },
    engine: { engineVersion: "20.10.24", labels: {}, plugins: [] },
    addresses: ["192.168.99.101"],
  };
}

const INGRESS = "ingress-id" as NetworkID;

/** Publishes a service with one task on the first node, and waits until both nodes have it. */
export async function publish(
  cluster: LoopbackCluster,
  agents: readonly LoopbackAgent[],
): Promise<Task> {
  const ports = [makePort()];
  const task = makeTask({
    id: "t1",
    serviceID: "web",
    nodeID: agents[0]?.nodeID ?? "",
    networksAttachments: [
      { network: { id: INGRESS, name: "ingress" }, addresses: ["10.255.0.9/16"] },
    ],
  });
  await cluster.store.update((tx) => {
    tx.put("network", makeNetwork({ id: INGRESS }));
    const endpoint = { spec: { mode: "vip" as const, ports }, ports, virtualIPs: [] };
    tx.put("service", makeService({ id: "web", name: "web", endpoint }));
    for (const [at, agent] of agents.entries()) {
      const node = tx.get("node", agent.nodeID);
      if (node === undefined) throw new Error("the node has not joined");
      tx.put("node", { ...node, index: at + 1, ingressAddress: `10.255.0.${at + 2}` });
    }
    tx.put("task", task);
  });
  for (const agent of agents) {
    await eventually("live endpoint", () => endpointState(agent) === "live");
  }
  await eventually("assigned", () => agents[0]?.tasks.length === 1);
  return task;
}

/** The state of that task's endpoint in the agent's mesh. */
export const endpointState = ({ mesh }: LoopbackAgent) =>
  mesh && ingressOf(mesh).services[0]?.endpoints[0]?.state;
