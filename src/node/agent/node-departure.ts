/** Ends a node's tasks for good: its host shuts down, or it leaves the cluster. */
import { type Clock, delay, within } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import { DEFAULT_STOP_GRACE_MS } from "../../shared/cluster/services/service-defaults.ts";
import { stopGraceMsOf } from "../../shared/cluster/tasks/stop-times.ts";
import type { Engine } from "../engine/engine.ts";
import type { FactsOf, NodeFacts } from "./facts.ts";
import type { KeeperLink } from "./keeper-link.ts";
import type { MeshApplier } from "./mesh/applier.ts";
import type { SilentTasks } from "./tasks/silent-tasks.ts";
import type { Worker } from "./tasks/worker.ts";

/** Added to the longest grace period, since an Engine may wait for its network driver. */
const CLEAR_MARGIN_MS = 60_000;
/** The longest wait until the kernel has applied a change. */
export const APPLIED_MS_MAX = 1_000;
/** The longest wait until managers have taken the last tasks of services out of the mesh. No manager may be reachable. */
const LEFT_MESH_MS_MAX = 2_000;
/** All nodes learn a change of this node's tasks within this. */
const ANNOUNCED_MS = 500;

export interface NodeDepartureComponents {
  readonly facts: FactsOf<"NodeDeparture">;
  readonly engine: Engine;
  readonly worker: Worker;
  readonly silent: SilentTasks;
  readonly applier: MeshApplier;
  readonly link: KeeperLink;
  readonly clock: Clock;
  readonly log: Logger;
}

export class NodeDeparture {
  readonly #components: NodeDepartureComponents;

  constructor(components: NodeDepartureComponents) {
    this.#components = components;
  }

  /**
   * The host shuts down. First the other nodes stop forwarding to tasks here. Then all tasks end. Managers learn of each
   * end and start the successors elsewhere at once. Tasks with local data wait for the reboot.
   */
  async endTasks(): Promise<void> {
    const { facts, worker, silent, applier, clock } = this.#components;
    facts.set("isShuttingDown", true);
    const served = servedElsewhere(facts.now);
    silent.markSilent(({ serviceID }) => served.has(serviceID));
    await this.#interrupt(liveTasksHere(facts.now, served));
    await within(clock, APPLIED_MS_MAX, applier.idle());
    await delay(clock, "tasks given up", ANNOUNCED_MS);
    await worker.endAll();
    await delay(clock, "tasks ended", ANNOUNCED_MS);
  }

  /**
   * Lets managers take these tasks out of the mesh, so that new clients wait for their successors. Otherwise a task that
   * closes its socket would reset the connections that it has not accepted yet.
   */
  async #interrupt(taskIDs: readonly string[]): Promise<void> {
    const { facts, worker, clock } = this.#components;
    if (taskIDs.length === 0) return;
    const left = Promise.withResolvers<void>();
    facts.watch(["mesh"], () => {
      if (!liveTasksHere(facts.now).some((taskID) => taskIDs.includes(taskID))) left.resolve();
    });
    for (const taskID of taskIDs) worker.machineOf(taskID)?.interrupt();
    await within(clock, LEFT_MESH_MS_MAX, left.promise);
  }

  /**
   * The node leaves the cluster, and no task is assigned to it. Removes its containers, networks and names. Resolves with
   * false if containers are left: an Engine that does not answer must not keep a node in its cluster. The next join
   * removes them.
   */
  async clear(): Promise<boolean> {
    const { facts, applier, link, clock, log } = this.#components;
    const graces = [...facts.now.tasks.values()].map(({ task }) => stopGraceMsOf(task));
    const waitMs = Math.max(DEFAULT_STOP_GRACE_MS, ...graces) + CLEAR_MARGIN_MS;
    const isRemoved = await within(clock, waitMs, this.#removeAll());
    if (!isRemoved) log.warn("the node leaves the cluster and some containers are not removed");
    // Otherwise a last pass would publish the names again.
    await applier.stop();
    await link.answerProbes(undefined);
    await link
      .publishNames(() => [])
      .catch((error: unknown) => {
        log.warn("the keeper still has the cluster's names", { error });
      });
    return isRemoved;
  }

  async #removeAll(): Promise<void> {
    const { facts, engine, worker, log } = this.#components;
    await worker.emptied();
    if (facts.now.mesh === undefined) return;
    try {
      await engine.sweepNetworks(() => false, true);
    } catch (error) {
      // A user's own container is on a network with a local driver, such as macvlan, which works without the cluster.
      log.warn("a network of the mesh stays on the Engine", { error });
    }
  }
}

/** IDs of services with a live task on another node. */
function servedElsewhere({ mesh, tasks }: NodeFacts): ReadonlySet<string> {
  const services = (mesh?.networks ?? []).flatMap((network) => network.services);
  const served = services.filter(({ endpoints }) =>
    endpoints.some(({ taskID, state }) => state === "live" && !tasks.has(taskID)),
  );
  return new Set(served.map(({ serviceID }) => serviceID));
}

/** This node's tasks that get new connections, except those of the given services. */
function liveTasksHere(
  { mesh, tasks }: NodeFacts,
  except?: ReadonlySet<string>,
): readonly string[] {
  return (mesh?.networks ?? [])
    .flatMap((network) => network.services)
    .filter(({ serviceID }) => except?.has(serviceID) !== true)
    .flatMap(({ endpoints }) => endpoints)
    .filter(({ taskID, state }) => state === "live" && tasks.has(taskID))
    .map(({ taskID }) => taskID);
}
