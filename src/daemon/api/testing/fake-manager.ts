/** A manager for tests of the API: a store in memory, a cluster of one node, and tasks with two log lines. */

import type { IncomingMessage } from "node:http";
import type { Duplex } from "node:stream";
import { ConflictError, ForbiddenError, NotImplementedError } from "../../../base/errors.ts";
import { findNetwork } from "../../../manager/store/queries/finders.ts";
import type { Store } from "../../../manager/store/store.ts";
import { createMemoryStore } from "../../../manager/store/testing/memory-store.ts";
import { NotLeaderError } from "../../../shared/cluster/not-leader.ts";
import type { Network, Node, PortConfig, Task } from "../../../shared/cluster/objects.ts";
import { logErrorLine } from "../../../shared/cluster/stored-texts.ts";
import { makeCluster, makeNetwork, makeNode } from "../../../shared/cluster/testing/factories.ts";
import type { GossipReport } from "../../../shared/mesh/gossip-report.ts";
import type { Mesh } from "../../../shared/mesh/mesh.ts";
import type { OwnKernel } from "../../../shared/mesh/own-kernel.ts";
import type { TraceQuestion } from "../../../shared/mesh/trace-result.ts";
import type { EncryptionReport } from "../../../shared/mesh/tunnel-peers.ts";
import type { Plugins } from "../../../shared/plugins/plugins.ts";
import { NO_PLUGINS } from "../../../shared/plugins/testing/no-plugins.ts";
import type {
  AssignedAttachment,
  AttachmentRequest,
  LogSubscription,
  NodeTrace,
  TaskLogMessage,
} from "../../../shared/protocol/assignment.ts";
import type {
  AttachmentsBackend,
  LeaderRequest,
  LifeBackend,
  LocalAddress,
  LocalNodeStatus,
  ManagerBackend,
  MemberBackend,
  NodeBackend,
} from "../request/backend.ts";

export const NODE_ID = "n1n1n1n1n1n1n1n1n1n1n1n1n";

const OUTSIDE: LocalNodeStatus = {
  state: "inactive",
  nodeID: "",
  controlAvailable: false,
  error: "",
  remoteManagers: [],
};

const MANAGER: LocalNodeStatus = {
  state: "active",
  nodeID: NODE_ID,
  controlAvailable: true,
  error: "",
  remoteManagers: [{ nodeID: NODE_ID, addr: "192.168.99.100:2377" }],
};

const WORKER: LocalNodeStatus = { ...MANAGER, controlAvailable: false };

const ENCRYPTION: EncryptionReport = { generation: 0, problem: "", peers: [] };
const GOSSIP: GossipReport = {
  problem: "",
  keys: ["0a1b2c3d"],
  counters: {
    packetsIn: 5,
    packetsOut: 4,
    bytesOut: 400,
    undecodable: 0,
    unsealed: 1,
    exchanges: 1,
    exchangesFailed: 0,
  },
  disputed: 0,
  peerProblems: [{ kind: "udp", host: "192.168.99.101" }],
  members: [
    { nodeID: NODE_ID, hostname: "n1", address: "192.168.99.100:7946", state: "alive" },
    {
      nodeID: "n2n2n2n2n2n2n2n2n2n2n2n2n",
      hostname: "n2",
      address: "192.168.99.101:7946",
      state: "suspect",
      lag: 2,
      agrees: false,
      answeredMsAgo: 1_200,
    },
  ],
};

/** A node for tests. `calls` lists the calls that it received. */
export class FakeBackend implements NodeBackend {
  readonly store: Store = createMemoryStore();
  /** The nodes' answers to packet traces. Tests replace it. */
  traces: (nodeID: string, packet: TraceQuestion) => NodeTrace = () => ({ revision: 0 });
  /** The managers' mesh. Tests replace it. */
  mesh: Mesh = { revision: 0, nodes: [], networks: [] };
  /** Docker's plugins of the host. Tests replace them. */
  plugins: Plugins = NO_PLUGINS;
  metrics: NodeBackend["metrics"] = async () => [];
  readonly calls: string[] = [];
  part: "outside" | "worker" | "manager" = "manager";

  async populate(): Promise<void> {
    await this.store.update((tx) => {
      tx.put(
        "cluster",
        makeCluster({ joinTokens: { worker: "SWMTKN-1-w", manager: "SWMTKN-1-m" } }),
      );
      const addr = "192.168.99.100:2377";
      const managerStatus = { leader: true, reachability: "reachable", addr } as const;
      const node = { id: NODE_ID, hostname: "n1", description: { csi: [] } };
      tx.put("node", makeNode({ ...node, role: "manager", managerStatus }));
      tx.put("network", makeNetwork());
    });
    // Gives the objects a second version, so that tests can send an outdated one.
    await this.store.update((tx) => {
      for (const kind of ["cluster", "node"] as const) {
        for (const object of tx.list(kind)) {
          tx.put(kind, { ...object, spec: { ...object.spec, labels: { a: "b" } } } as never);
        }
      }
    });
  }

  /** The nodes that confirm no routes. */
  lateNodes: readonly Node[] = [];
  nodeVolumes: ReturnType<ManagerBackend["nodeVolumes"]> = {
    list: async () => [],
    delete: ({ id }, volume) => this.#record(`delete ${volume} on ${id}`),
  };

  status(): LocalNodeStatus {
    return { outside: OUTSIDE, worker: WORKER, manager: MANAGER }[this.part];
  }

  address(): LocalAddress {
    return { nodeAddr: this.part === "outside" ? "" : "192.168.99.100", problem: "" };
  }

  manager(): ManagerBackend | undefined {
    if (this.part !== "manager") return undefined;
    return {
      store: this.store,
      mayWrite: true,
      requireLeadership: () => {},
      leadership: () => this.leadership.signal,
      changeRoot: async (asked, write) => {
        const { forceRotate } = asked;
        if (forceRotate > 0 || asked.signingCACert !== "") {
          await this.#record(`change root ${JSON.stringify(asked)}`);
        }
        await write({});
      },
      rotateGossipKey: () => this.#record("rotate gossip key"),
      rotateTunnelKeys: () => this.#record("rotate tunnel keys"),
      applyAutolock: (rotatesKey) =>
        this.#record(`apply autolock${rotatesKey ? " with a new key" : ""}`),
      unlockKey: "",
      checkSecretDriver: (name) => this.plugins.find(name, "").then(() => {}),
      rotateJoinToken: (role) => this.#record(`rotate ${role}`),
      logs: (subscription) => this.#logs(subscription),
      oneOffs: () => {
        throw new NotImplementedError("this fake runs no tasks");
      },
      snapshots: () => {
        throw new NotImplementedError("this fake has no repository");
      },
      notifier: () => ({ failureOf: () => undefined }),
      hostRoutes: () => [],
      awaitRoutes: async () => this.lateNodes,
      nodeVolumes: () => this.nodeVolumes,
      surveyUsage: async () => new Map(),
      surveyMesh: async () => ({ mesh: this.mesh, kernels: new Map() }),
      traceOn: async (nodeID, packet) => this.traces(nodeID, packet),
    };
  }

  async refresh(): Promise<void> {}

  async caughtUp(): Promise<void> {}

  reachTask(_taskID: string): Duplex {
    throw new NotLeaderError();
  }

  expectsLeader(): boolean {
    return false;
  }

  askLeader(_request: LeaderRequest): Promise<IncomingMessage> {
    return Promise.reject(new NotLeaderError());
  }

  backup(): Promise<void> {
    return Promise.reject(new NotImplementedError("this node makes no backups"));
  }

  networks(): readonly Network[] {
    return this.part === "outside" ? [] : this.store.view().list("network");
  }

  readonly leadership = new AbortController();
  readonly claims = new Map<string, { ports: readonly PortConfig[]; granted: boolean }>();
  readonly tasks = new Map<string, { task: Task; status: Task["status"] }>();
  /** Tests set it. */
  own: OwnKernel | undefined;

  member(): MemberBackend | undefined {
    if (this.part === "outside") return undefined;
    const { mesh, tasks, claims, attachments } = this;
    return {
      agent: {
        facts: { now: { mesh, tasks, claims } },
        attachments,
        encryptor: { report: async () => ENCRYPTION },
        worker: { noteRefusal() {} },
        queries: { ownKernel: () => this.own },
      },
      floating: { list: () => [], waitForDaemons: async () => {}, move: async () => false },
      gossip: () => GOSSIP,
      pullImage: (image, login) => this.#record(`pull ${image} with ${login}`),
    };
  }

  /** Addresses of other containers. `markDirty` frees them. */
  readonly taken = new Set<string>();
  /** The IPv6 address of each attached container. None by default. */
  attachedIPv6: readonly string[] = [];

  async #attach(request: AttachmentRequest): Promise<AssignedAttachment> {
    await this.#record(`attach ${JSON.stringify(request)}`);
    if (this.taken.has(request.address ?? "")) throw new ConflictError("address is in use");
    const network = findNetwork(this.store.view(), request.network);
    if (!network.spec.attachable) {
      throw new ForbiddenError(
        `rpc error: code = PermissionDenied desc = network ${network.spec.name} not manually attachable`,
      );
    }
    const addresses = [request.address ?? "10.0.1.9", ...this.attachedIPv6];
    const networkName = network.spec.name;
    return { attachmentID: "a1", networkID: network.id, networkName, addresses };
  }

  readonly attachments: AttachmentsBackend = {
    attach: (request) => this.#attach(request),
    settle: (attachmentID) => {
      this.calls.push(`settle ${attachmentID}`);
    },
    markDirty: () => {
      this.calls.push("markDirty");
      this.taken.clear();
    },
    localName: (reference) => {
      const networks = this.store.view().list("network");
      const found = networks.find(({ id, spec }) => id === reference || spec.name === reference);
      return (found ?? networks.find(({ id }) => id.startsWith(reference)))?.spec.name;
    },
  };

  readonly life: LifeBackend = {
    settled: async () => {},
    init: async (request) => {
      await this.#record(`init ${JSON.stringify(request)}`);
      this.part = "manager";
      return NODE_ID;
    },
    join: async (request) => {
      await this.#record(`join ${JSON.stringify(request)}`);
      this.part = "worker";
    },
    unlock: (unlockKey) => this.#record(`unlock ${unlockKey}`),
    reconnect: ({ manager }) => this.#record(`reconnect ${manager}`),
    leave: async (force) => {
      await this.#record(`leave ${force}`);
      this.part = "outside";
    },
  };

  async #record(call: string): Promise<void> {
    this.calls.push(call);
  }

  /** An error after the last log line. */
  logFailure: Error | undefined;
  /** Runs after each log line. */
  afterLine: () => Promise<void> = async () => {};

  async *#logs(subscription: LogSubscription): AsyncIterable<readonly TaskLogMessage[]> {
    await this.#record(`logs ${JSON.stringify({ ...subscription, id: "" })}`);
    for (const taskID of subscription.taskIDs) {
      const nodeID = this.store.view().get("task", taskID)?.nodeID ?? "";
      for (const stream of ["stdout", "stderr"] as const) {
        const timestamp = "2026-01-02T03:04:05.000000006Z";
        const data = Buffer.from(`hello from ${taskID}\n`);
        yield [{ taskID, nodeID, stream, timestamp, details: "a=1", data }];
        await this.afterLine();
      }
      if (taskID === "unreadable") {
        const data = Buffer.from(logErrorLine("no reader"));
        yield [{ taskID, nodeID, stream: "stderr", timestamp: "", data, isError: true }];
      }
    }
    if (this.logFailure !== undefined) throw this.logFailure;
  }
}
