/** One service on the real store and control loops, with modelled hosts and virtual time. */
import assert from "node:assert/strict";
import { setImmediate } from "node:timers/promises";
import { inspect } from "node:util";
import { defined } from "../../../src/base/data/defined.ts";
import type { Startable } from "../../../src/base/lifecycle.ts";
import { type Logger, silentLogger } from "../../../src/base/logger.ts";
import { FakeClock } from "../../../src/base/testing/fake-clock.ts";
import { Autoscaler } from "../../../src/manager/autoscaler/autoscaler.ts";
import { createService } from "../../../src/manager/control/services/service-writes.ts";
import { startControlLoops } from "../../../src/manager/orchestrator/control-loops.ts";
import { Rebalancer } from "../../../src/manager/rebalancer/rebalancer.ts";
import type { Snapshot } from "../../../src/manager/store/store.ts";
import { createMemoryStore } from "../../../src/manager/store/testing/memory-store.ts";
import { MoveReaper } from "../../../src/manager/volume-moves/move-reaper.ts";
import { isTerminal, type Service, type Task } from "../../../src/shared/cluster/objects.ts";
import { isWanted } from "../../../src/shared/cluster/tasks/task-lifecycle.ts";
import {
  makeCluster,
  makeNetwork,
  makeNode,
} from "../../../src/shared/cluster/testing/factories.ts";
import { Hosts, NODE_IDS } from "./hosts.ts";
import { SERVICE_NAME, type Shape } from "./shapes.ts";
import { continueVolumeMoves } from "./volume-move.ts";

/** The loops are at rest after this many turns of the event loop without a write. */
const QUIET_TURNS = 2;
/** Loops that still write after this many turns never come to rest. */
const TURNS_MAX = 500;
const FIRST_START_SECONDS = 6;

/** The control loops of one release. */
export type Leader = typeof startControlLoops;

export class ExploredCluster {
  readonly clock = new FakeClock();
  readonly store = createMemoryStore({ clock: this.clock });
  readonly hosts = new Hosts(this.clock);
  readonly loggedErrors: string[] = [];
  second = 0;
  deploys = 1;
  /** The cores that the clients' requests need. */
  load = 0;
  onSecond = () => {};
  #loops: readonly Startable[] = [];

  readonly #leaders: Leader[];

  constructor(leaders: readonly Leader[] = []) {
    this.#leaders = [...leaders];
  }

  get now(): string {
    return new Date(this.clock.now()).toISOString();
  }

  async begin({ spec, isPiled, volumePolicy }: Shape): Promise<void> {
    await this.store.update((tx) => {
      tx.put("cluster", { ...makeCluster(), ...defined({ volumePolicy }) });
      tx.put("network", makeNetwork());
      for (const id of NODE_IDS) {
        const availability = isPiled && id !== NODE_IDS[0] ? "pause" : "active";
        tx.put(
          "node",
          makeNode({ id, hostname: id, availability, description: { localVolumes: [] } }),
        );
      }
      createService(tx, { spec, now: this.now });
    });
    this.lead();
    await this.pass(FIRST_START_SECONDS);
    await this.openAllNodes();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.resign();
    await this.store.close();
  }

  lead(): void {
    const log: Logger = {
      ...silentLogger,
      child: () => log,
      error: (text, fields) => void this.loggedErrors.push(`${text} ${inspect(fields)}`),
    };
    const { store, clock } = this;
    const parts = { store, clock, log, hostRoutes: () => [], survey: async () => this.#usage() };
    const loops = [new Rebalancer(parts), new Autoscaler(parts), new MoveReaper(parts)];
    for (const loop of loops) loop.start();
    this.#loops = [...loops, (this.#leaders.shift() ?? startControlLoops)(parts)];
  }

  async resign(): Promise<void> {
    await Promise.all(this.#loops.map((loop) => loop.stop()));
  }

  async openAllNodes(): Promise<void> {
    await this.store.update((tx) => {
      for (const id of NODE_IDS)
        this.hosts.change(tx, id, { availability: "active", state: "ready" });
    });
    await this.#settle();
  }

  service(snapshot: Snapshot = this.store.view()): Service {
    return snapshot.list("service").find(({ spec }) => spec.name === SERVICE_NAME) ?? assert.fail();
  }

  /** The tasks that run or are about to, oldest first. The order does not depend on their random IDs. */
  live(snapshot: Snapshot = this.store.view()): readonly Task[] {
    return snapshot
      .tasksOfService(this.service(snapshot).id)
      .filter((task) => isWanted(task) && !isTerminal(task.status.state))
      .filter(({ id, nodeID }) => nodeID !== undefined && !this.hosts.interrupted.has(id))
      .sort((a, b) => (a.madeAt ?? 0) - (b.madeAt ?? 0) || (slotOf(a) < slotOf(b) ? -1 : 1));
  }

  serving(snapshot?: Snapshot): readonly Task[] {
    return this.live(snapshot).filter(({ status }) => status.state === "running");
  }

  async pass(seconds: number): Promise<void> {
    await this.#settle();
    for (let left = seconds; left > 0; left--) {
      this.second += 1;
      this.clock.advance(1_000);
      // Nodes find a new leader one after the other.
      for (const { id, status } of this.store.view().list("node")) {
        if (!NODE_IDS.includes(id)) continue;
        if (status.state !== "unknown" && !this.hosts.hasBooted(id)) continue;
        await this.store.update((tx) => this.hosts.change(tx, id, { state: "ready" }));
        await this.#settle();
      }
      if (this.second % 2 === 0) await continueVolumeMoves(this);
      await this.#settle();
      this.onSecond();
    }
  }

  async #settle(): Promise<void> {
    for (let quiet = 0, turn = 0; quiet < QUIET_TURNS; turn++) {
      assert.ok(turn < TURNS_MAX, "the control loops never come to rest");
      const before = this.store.view();
      if (this.hosts.hasReports(before)) await this.store.update((tx) => this.hosts.reportAll(tx));
      await setImmediate();
      quiet = this.store.view().revision === before.revision ? quiet + 1 : 0;
    }
  }

  #usage() {
    const serving = this.serving();
    const nanoCPUs = 1e9 * Math.min(1, this.load / serving.length);
    const tasks = serving.map(({ id }) => ({ taskID: id, nanoCPUs, memoryBytes: 0 }));
    return new Map(NODE_IDS.map((id) => [id, { tasks }]));
  }
}

export function slotOf({ slot, nodeID }: Task): string {
  return String(slot ?? nodeID);
}
