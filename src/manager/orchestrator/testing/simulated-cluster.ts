/**
 * A control plane in memory for tests: the real store and loops with a fake clock, and simulated agents. Each
 * transaction is checked for the invariants.
 */
import assert from "node:assert/strict";
import type { Startable } from "../../../base/lifecycle.ts";
import { silentLogger } from "../../../base/logger.ts";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { presenceIn } from "../../../shared/cluster/nodes/node-state.ts";
import {
  isTaskStateAtLeast,
  isTerminal,
  type Listening,
  type Node,
  type Service,
  type Task,
  type TaskState,
} from "../../../shared/cluster/objects.ts";
import { missedPorts } from "../../../shared/cluster/ports/missed-ports.ts";
import { sameValue } from "../../../shared/cluster/same-value.ts";
import { keepsData } from "../../../shared/cluster/tasks/failover.ts";
import { hasEnded, isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import {
  makeCluster,
  makeNetwork,
  makeNode,
  makeService,
  type NodeInit,
} from "../../../shared/cluster/testing/factories.ts";
import { mustStop } from "../../../shared/protocol/assignment.ts";
import {
  canRollBack,
  rollBackService,
  type ServiceUpdate,
  updateService,
} from "../../control/services/service-writes.ts";
import { fixedHostPortsOf } from "../../scheduler/node-info.ts";
import type { Change, Snapshot, Store } from "../../store/store.ts";
import { createMemoryStore } from "../../store/testing/memory-store.ts";
import { startControlLoops } from "../control-loops.ts";

/** After this many turns of the event loop without a write, the cluster is at rest. */
const QUIET_TURNS = 30;
/** A simulation that is not at rest after this many turns has failed. */
const TURNS_MAX = 100_000;

export class SimulatedCluster {
  readonly clock = new FakeClock();
  readonly store: Store = createMemoryStore({ clock: this.clock });
  /** The final state of tasks with this image, or with this first argument. By default they run. */
  readonly fates = new Map<string, TaskState>();
  /** The sockets of tasks with this image. Other tasks report none. */
  readonly listening = new Map<string, Listening>();
  /** The mounts that this image declares as its `VOLUME`. */
  readonly declaredMounts = new Map<string, readonly string[]>();
  /** Images with a health check, which passes at once. */
  readonly checked = new Set<string>();
  /** Images that are in no registry. */
  readonly missing = new Set<string>();
  /** Nodes that reject every task, as without the source of a bind mount. */
  readonly rejecting = new Set<string>();
  /** Images that are still being pulled. */
  readonly pulled = new Set<string>();
  /** Nodes that do not act yet, as with a busy Engine. */
  readonly slow = new Set<string>();
  /** Whether nodes report when the task is renewed, as the dispatcher requests. */
  isLast: (task: Task) => boolean = () => false;
  /** The state that the dispatcher requests from a task's node. Undefined before the task is assigned. */
  requested: (task: Task) => TaskState | undefined = ({ desiredState, status }) =>
    status.unhealthy === true ? "shutdown" : desiredState;
  /** Called at each turn. */
  beforeTurn: () => void = () => {};
  /** `settle` ends after this many turns, even with work in progress. */
  turnsMax: number | undefined;
  readonly #plansInTurns: boolean;
  #loops: Startable;
  readonly #unsubscribe: () => void;

  /** With `plansInTurns`, every service is planned like a large one. */
  constructor({ plansInTurns = false } = {}) {
    this.#plansInTurns = plansInTurns;
    this.#loops = this.#start();
    this.#unsubscribe = this.store.subscribe((event) => {
      for (const change of event.changes) checkChange(change);
      checkSnapshot(this.store.view());
    });
  }

  static async of(
    nodes: readonly string[],
    init: ConstructorParameters<typeof SimulatedCluster>[0] = {},
  ): Promise<SimulatedCluster> {
    const cluster = new SimulatedCluster(init);
    await cluster.store.update((tx) => {
      tx.put("cluster", makeCluster());
      tx.put("network", makeNetwork());
      for (const id of nodes) tx.put("node", makeNode({ id, hostname: id }));
    });
    await cluster.settle();
    return cluster;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#unsubscribe();
    await this.#loops.stop();
    await this.store.close();
  }

  /** Simulates a restart of the manager's daemon. Only the store remains. */
  async restart(meanwhile?: () => Promise<unknown>): Promise<void> {
    await this.#loops.stop();
    await meanwhile?.();
    this.#loops = this.#start();
    await this.settle();
  }

  /** Runs loops and agents until they are at rest, without a change of the clock. */
  async settle(): Promise<Snapshot> {
    let quiet = 0;
    for (let turn = 0; quiet < QUIET_TURNS; turn++) {
      if (turn === this.turnsMax) break;
      assert.ok(turn < TURNS_MAX, "the control plane never comes to rest");
      const { revision } = this.store.view();
      this.beforeTurn();
      await this.#actAsAgents();
      await new Promise<void>((resolve) => setImmediate(resolve));
      quiet = this.store.view().revision === revision ? quiet + 1 : 0;
    }
    return this.store.view();
  }

  async advance(ms: number): Promise<Snapshot> {
    this.clock.advance(ms);
    return this.settle();
  }

  /** Puts a service with a known ID into the store. Its later writes are those of the API. */
  async createService(init: Parameters<typeof makeService>[0] & { id: string }): Promise<Snapshot> {
    await this.store.update((tx) =>
      tx.put("service", makeService({ ...init, specVersion: { index: tx.nextRevision } })),
    );
    return this.settle();
  }

  /** Writes a changed spec, as `docker service update` does. */
  async updateService(
    id: string,
    change: (spec: Service["spec"]) => Service["spec"],
    credentials: Pick<ServiceUpdate, "registryAuth"> = {},
  ): Promise<void> {
    await this.store.update((tx) => {
      const service = tx.get("service", id) ?? assert.fail(`no service ${id}`);
      updateService(tx, {
        ...this.#requestFor(service),
        ...credentials,
        spec: change(service.spec),
      });
    });
  }

  async changeNode(
    id: string,
    init: Pick<NodeInit, "availability" | "state" | "labels">,
  ): Promise<Snapshot> {
    await this.store.update((tx) => {
      const node = tx.get("node", id);
      assert.ok(node);
      const { availability = node.spec.availability, labels = node.spec.labels } = init;
      const status: Node["status"] = { ...node.status, state: init.state ?? node.status.state };
      tx.put("node", { ...node, spec: { ...node.spec, availability, labels }, status });
    });
    return this.settle();
  }

  /** The task's health check fails. It gets no connections, and its node stops it. */
  async failHealthCheck(id: string): Promise<Snapshot> {
    await this.store.update((tx) => {
      const task = tx.get("task", id);
      if (task?.status.state !== "running") return;
      tx.put("task", { ...task, status: { ...task.status, unhealthy: true } });
    });
    return this.settle();
  }

  /** Returns to the previous spec, as `docker service rollback` does. A service without one stays as it is. */
  async rollBack(id: string): Promise<void> {
    await this.store.update((tx) => {
      const service = tx.get("service", id) ?? assert.fail(`no service ${id}`);
      if (canRollBack(service)) rollBackService(tx, this.#requestFor(service));
    });
  }

  /** Reports a task's end, as its agent does. An ended task stays as it is. */
  async endTask(
    id: string,
    state: TaskState,
    how: Pick<Task["status"], "interrupted"> = {},
  ): Promise<Snapshot> {
    await this.store.update((tx) => {
      const task = tx.get("task", id);
      if (task === undefined || hasEnded(task)) return;
      tx.put("task", { ...task, status: { ...task.status, ...how, state, message: "ended" } });
    });
    return this.settle();
  }

  /** Serving tasks: wanted, healthy, and on a reachable node. */
  running(serviceID: string): readonly Task[] {
    const snapshot = this.store.view();
    const nodes = new Map(snapshot.list("node").map((node) => [node.id as string, node]));
    return snapshot
      .tasksOfService(serviceID)
      .filter((task) => task.status.state === "running" && isWanted(task))
      .filter((task) => task.status.unhealthy !== true && presenceIn(nodes, task) === "present")
      .sort(
        (a, b) => (a.slot ?? 0) - (b.slot ?? 0) || (a.nodeID ?? "").localeCompare(b.nodeID ?? ""),
      );
  }

  /** The number of wanted tasks on each node, as "n1:2 n2:1". */
  spread(serviceID: string): string {
    const counts = new Map<string, number>();
    for (const { nodeID = "none" } of this.running(serviceID)) {
      counts.set(nodeID, (counts.get(nodeID) ?? 0) + 1);
    }
    const parts = [...counts].sort(([a], [b]) => a.localeCompare(b));
    return parts.map(([node, count]) => `${node}:${count}`).join(" ");
  }

  #requestFor({ id, version }: Service): Omit<ServiceUpdate, "spec"> {
    const now = new Date(this.clock.now()).toISOString();
    return { reference: id, version: version.index, now, registryAuthFrom: "spec" };
  }

  #start(): Startable {
    return startControlLoops({
      store: this.store,
      clock: this.clock,
      log: silentLogger,
      hostRoutes: () => [],
      ...(this.#plansInTurns ? { tasksAtOnceMax: 0 } : {}),
    });
  }

  async #actAsAgents(): Promise<void> {
    const acts = this.store
      .view()
      .list("task")
      .some((task) => this.#next(task) !== undefined);
    if (!acts) return;
    await this.store.update((tx) => {
      for (const task of tx.list("task")) {
        const state = this.#next(task);
        if (state === undefined) continue;
        const renewal = state === task.status.state &&
          this.isLast(task) && { renewed: true as const };
        const listening = this.listening.get(task.spec.containerSpec.image);
        const found = listening &&
          isTaskStateAtLeast(state, "starting") && { findings: { listening } };
        const targets = this.declaredMounts.get(task.spec.containerSpec.image) ?? [];
        const declared = keepsData(task.spec) &&
          state === "ready" && { findings: { declaredMounts: { targets } } };
        const hasExited = task.status.state === "running" && isTerminal(state);
        const exit = hasExited && { containerStatus: { exitCode: 0 } };
        const check = state === "running" &&
          this.checked.has(task.spec.containerSpec.image) && { passedCheck: true as const };
        const timestamp =
          state === task.status.state
            ? task.status.timestamp
            : new Date(this.clock.now()).toISOString();
        const status = {
          ...task.status,
          ...renewal,
          ...declared,
          ...found,
          ...exit,
          ...check,
          timestamp,
          state,
          message: state,
        };
        tx.put("task", { ...task, status });
      }
    });
  }

  /** The next state that the task's node gives it. Undefined if the task is in its desired state. */
  #next(task: Task): TaskState | undefined {
    const node = this.store.view().get("node", task.nodeID ?? "");
    const { state } = task.status;
    const { image, args = [] } = task.spec.containerSpec;
    if (node?.status.state !== "ready" || isTerminal(state)) return undefined;
    if (!isTaskStateAtLeast(state, "assigned") || this.slow.has(node.id)) return undefined;
    const desired = this.requested(task);
    if (desired === undefined) return undefined;
    if (this.isLast(task) && task.status.renewed !== true) return state;
    if (mustStop(desired)) return task.status.unhealthy === true ? "failed" : "shutdown";
    if (state === "assigned") return "preparing";
    if (state === "preparing" && this.pulled.has(image)) return undefined;
    if (state === "preparing")
      return this.missing.has(image) || this.rejecting.has(node.id) ? "rejected" : "ready";
    if (state === "ready" && desired !== "running") return undefined;
    const listening = this.listening.get(image);
    if (state !== "ready" && listening === undefined) return undefined;
    const mayRun = task.orchestration?.awaitedPorts?.mayRun === true;
    const isKept = !mayRun && missedPorts(task, listening).length > 0;
    if (state !== "running" && !isKept)
      return this.fates.get(args[0] ?? "") ?? this.fates.get(image) ?? "running";
    if (state === "ready") return "starting";
    return sameValue(listening, task.status.findings?.listening) ? undefined : state;
  }
}

function checkChange(change: Change): void {
  if (change.kind !== "task" || change.action !== "update") return;
  const { object, old } = change;
  const text = `task ${object.id}: ${old.status.state}/${old.desiredState} -> ${object.status.state}/${object.desiredState}`;
  assert.ok(isTaskStateAtLeast(object.status.state, old.status.state), text);
  assert.ok(isTaskStateAtLeast(object.desiredState, old.desiredState), text);
  assert.ok(old.nodeID === undefined || old.nodeID === object.nodeID, `${text}: moved`);
  assert.equal(object.slot, old.slot);
}

function checkSnapshot(snapshot: Snapshot): void {
  const present = snapshot.list("task").filter((task) => !hasEnded(task));
  const addresses = present.flatMap(({ networksAttachments }) =>
    networksAttachments.flatMap((attachment) => attachment.addresses),
  );
  assert.equal(new Set(addresses).size, addresses.length, "an address is held twice");
  const hostPorts = present
    .filter((task) => isTaskStateAtLeast(task.status.state, "assigned"))
    .flatMap((task) =>
      fixedHostPortsOf(task).map((port) => `${task.nodeID} ${port.protocol}/${port.publishedPort}`),
    );
  assert.equal(
    new Set(hostPorts).size,
    hostPorts.length,
    `a host port is used twice: ${hostPorts.join(", ")}`,
  );
}
