import { join } from "node:path";
import { delay } from "../../../base/clock.ts";
import { present } from "../../../base/data/defined.ts";
import { createLogger } from "../../../base/logger.ts";
import { Meters } from "../../../base/metrics/meters.ts";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { seededRandom } from "../../../base/testing/seeded-random.ts";
import type { Task } from "../../../shared/cluster/objects.ts";
import type { Plugins } from "../../../shared/plugins/plugins.ts";
import { NO_PLUGINS } from "../../../shared/plugins/testing/no-plugins.ts";
import type { VolumeAssignment } from "../../../shared/protocol/assignment.ts";
import type { ConnectionState } from "../../datapath/requests/connection-state.ts";
import { FakeEngine, type FakeProgram } from "../../engine/testing/fake-engine.ts";
import type { AnnouncedEndpoint } from "../../gossip/endpoint-announcements.ts";
import { FakeProxy } from "../../proxy/testing/fake-proxy.ts";
import { Agent, type AgentComponents } from "../agent.ts";
import type { EndpointOverrides } from "../mesh/corrected-mesh.ts";
import type { ConnectionKey } from "../tasks/task-requests.ts";
import type { TaskSockets } from "../tasks/task-sockets.ts";
import { fakeAgentParts, quietProbes } from "./fake-parts.ts";
import { addressOf, FakeDatapath, FakeKeeper, FakeReporter } from "./fakes.ts";

/** Enough turns of the event loop for any chain of events. */
const TURNS_TO_SETTLE = 60;

/** An agent with everything below it in memory. Only the agent's own files are on disk. */
export class FakeNode {
  readonly clock = new FakeClock();
  readonly meters = new Meters();
  readonly keeper = new FakeKeeper();
  readonly datapath = new FakeDatapath();
  readonly proxy = new FakeProxy();
  readonly operations: string[] = [];
  readonly programs = new Map<string, FakeProgram>();
  held: Promise<void> | undefined;
  /** Data of the tasks' secrets, by ID. */
  readonly secrets = new Map<string, Uint8Array>();
  readonly configs = new Map<string, Uint8Array>();
  readonly templates = new Set<string>();
  /** Tasks that managers mark as the last ones to serve. */
  readonly last = new Set<string>();
  readonly logged: string[] = [];
  readonly engine = new FakeEngine({
    program: ({ taskID }) => this.programs.get(taskID) ?? {},
    before: async (operation, subject) => {
      this.operations.push(`${operation} ${subject}`);
      if (operation === "start") this.keeper.join(addressOf(subject));
      if (operation === "stop") this.keeper.leave(addressOf(subject));
      if (operation === "ensureImage") await this.held;
    },
  });
  /** The sockets of every task. Undefined if they cannot be read. */
  sockets: TaskSockets | undefined;
  /** Ports of other processes on the host. Undefined if they cannot be read. */
  listening: ReadonlySet<number> | undefined;
  /** Whether tasks react to their stop signal. Undefined if the kernel does not show it. */
  handlesSignals: boolean | undefined = true;
  /** The tasks' processes have ended, whatever the Engine reports. */
  haveProcessesEnded = false;
  /** Processes of the host that the kernel has killed for lack of memory. */
  memoryKills = 0;
  /** Whether the cgroup of every task counts such a kill. */
  hadMemoryKill = false;
  /** Undefined if they cannot be read. */
  socketCounts: string | undefined;
  socketReads = 0;
  /** The connections that the agent has reset. */
  readonly resets = new Set<ConnectionKey>();
  /** Clients of a stopping task are asked to close their connections. */
  asksToClose = false;
  /** How long it takes to read the number of sockets. */
  readMs = 0;
  /** The connections whose state the kernel knows. */
  readonly connections = new Map<ConnectionKey, ConnectionState>();
  /** Cluster volumes that managers make available to the tasks. */
  readonly volumes: VolumeAssignment[] = [];
  readonly probes = quietProbes();
  /** The node's announcements about its own endpoints. */
  ownEndpoints: readonly AnnouncedEndpoint[] = [];
  reporter = new FakeReporter();
  agent: Agent;
  readonly #directory: string;
  readonly #plugins: Plugins;
  #overrides: EndpointOverrides = new Map();
  #onOverrides: () => void = () => {};

  /** `plugins`: Docker's plugins of the host. */
  constructor(directory: string, plugins = NO_PLUGINS) {
    this.#directory = directory;
    this.#plugins = plugins;
    this.agent = this.#daemon();
  }

  /** Sets what the gossip knows about endpoints. */
  announce(overrides: EndpointOverrides): void {
    this.#overrides = overrides;
    this.#onOverrides();
  }

  #gossip(): AgentComponents["gossip"] {
    const { gossip } = fakeAgentParts();
    const onOverrides = (callback: () => void) => {
      this.#onOverrides = callback;
    };
    const restoreReady = (ready: EndpointOverrides) => this.announce(ready);
    const endpoints = {
      ...gossip.endpoints,
      overrides: () => this.#overrides,
      onOverrides,
      restoreReady,
    };
    const setOwn = (own: readonly AnnouncedEndpoint[]) => {
      this.ownEndpoints = own;
    };
    return { ...gossip, endpoints, setOwn };
  }

  #daemon(): Agent {
    const { engine, keeper, datapath, clock, meters } = this;
    return new Agent(
      {
        ...fakeAgentParts(),
        gossip: this.#gossip(),
        engine,
        keeper,
        ensureKeeper: async () => {},
        datapath,
        clock,
        meters,
        plugins: this.#plugins,
        proxy: this.proxy,
        probes: this.probes,
        random: seededRandom(1),
        log: createLogger({ level: "debug", write: (line) => void this.logged.push(line) }),
        interfaces: () => ({}),
        listening: async () => this.listening,
        ensureInMemory: async () => {},
        processes: {
          sockets: async () => {
            this.socketReads += 1;
            return this.sockets;
          },
          servers: async () => {
            this.socketReads += 1;
            return this.sockets;
          },
          counts: async () => {
            if (this.readMs > 0) await delay(this.clock, "read", this.readMs);
            return this.socketCounts;
          },
          handles: async () => this.handlesSignals,
          memoryKills: () => this.memoryKills,
          hadMemoryKill: () => this.hadMemoryKill,
          runsIn: (_pid, containerID) =>
            !this.haveProcessesEnded &&
            this.engine.containers.get(containerID)?.state.phase === "running",
        },
        requests: {
          routeAnswers: async () => {},
          redirect: async () => true,
          observe: async () => {},
          closeAfterAnswers: async () => {
            this.asksToClose = true;
          },
          connections: async () => this.connections,
          reset: async (_pid, isWanted) => {
            for (const [key, state] of this.connections)
              if (isWanted(key, state)) this.resets.add(key);
          },
        },
      },
      {
        nodeID: "node-1",
        hostname: "n1",
        dataDir: this.#directory,
        secretsDir: join(this.#directory, "secrets"),
        onRemoved: () => {},
        onRole: () => {},
      },
    );
  }

  async start(): Promise<this> {
    await this.agent.start();
    this.agent.reports.setReporter(this.reporter);
    await this.settle();
    return this;
  }

  /** Restarts the daemon. Disk, containers and keeper stay. */
  async restart(): Promise<void> {
    await this.agent.stop();
    this.reporter = new FakeReporter();
    this.operations.length = 0;
    this.agent = this.#daemon();
    await this.start();
  }

  async settle(): Promise<void> {
    for (let turn = 0; turn < TURNS_TO_SETTLE; turn += 1) {
      await new Promise<void>((resolve) => setImmediate(resolve));
    }
    if (this.held === undefined && this.proxy.delay === undefined) await this.agent.idle();
  }

  /** Advances the clock past every usual delay. */
  async wait(): Promise<void> {
    for (let times = 0; times < 3; times += 1) {
      this.clock.advance(2_500);
      await this.settle();
    }
  }

  async assign(...tasks: Task[]): Promise<void> {
    const assignments = tasks.map((task) => ({
      task,
      registryAuth: "c2VjcmV0",
      ...present({ isLast: this.last.has(task.id), volumes: [...this.volumes] }),
    }));
    this.agent.onTasks(assignments, {
      secrets: this.secrets,
      configs: this.configs,
      templates: this.templates,
    });
    await this.settle();
  }

  phaseOf(taskID: string): string | undefined {
    return this.engine.containerOf(taskID)?.state.phase;
  }
}
