/** Replicated services: as many slots as the spec has replicas, on any node. */

import { presenceOf } from "../../../shared/cluster/nodes/node-state.ts";
import type { Task } from "../../../shared/cluster/objects.ts";
import { isServing } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { claimKeyOf, claimKeysOn, claimsMadeBy } from "../../local-volumes/volume-claims.ts";
import type { PlacementRules, ServiceContext, WantedSlots } from "../service-context.ts";
import { isEndedByPolicy } from "../slots/restart-policy.ts";
import { afterEnding } from "../slots/slot-state.ts";
import { type Slot, slotsOf } from "../slots/slots.ts";
import { stillFitsNode } from "./constraint-enforcer.ts";
import { atAbsentHome, atHomeOf, awaitsNodeIn, isRefusedAtHome } from "./failover.ts";

/** A task loses its slot if it is orphaned, absent beyond its failover time, or on a drained or unsuitable node. */
export function replicatedRules(context: ServiceContext): PlacementRules {
  const { nodes, service, tasksOfNode } = context;
  return {
    mustLeave: (task) => {
      if (task.nodeID === undefined || awaitsNodeIn(context, task)) return false;
      const { nodeID, orchestration } = task;
      if (orchestration?.isDismissed === true || orchestration?.isGivenUp === true) return true;
      const node = nodes.get(nodeID);
      if (node === undefined || presenceOf(task, node) !== "present") return true;
      if (node.spec.availability === "drain" || isRefusedAtHome(context, task, node)) return true;
      return !stillFitsNode(task, service, node, () => tasksOfNode(nodeID));
    },
    mayReplace: () => true,
  };
}

/** Finds the missing slots, and removes the surplus ones. */
export function slotsOfReplicas(context: ServiceContext, tasks: readonly Task[]): WantedSlots {
  const replicas = context.service.spec.mode.replicated?.replicas ?? 0;
  const slots = slotsOf(tasks);
  const live = slots.filter(
    (slot) => slot.wanted.length > 0 || isEndedByPolicy(slot, context.service),
  );
  const kept = live.length > replicas ? byWorth(context, live).slice(0, replicas) : live;
  const missing = missingSlots(kept, replicas - kept.length);
  const vacancies = missing.map((slot) => ({ slot }));
  if (kept.length === slots.length) return { kept: tasks, vacancies };
  const refilled = new Set([...kept.map(numberOf), ...missing]);
  const surplus = slots
    .filter((slot) => !refilled.has(numberOf(slot)))
    .flatMap((slot) => slot.tasks);
  return { kept: afterEnding(tasks, { kind: "surplus", tasks: surplus }), vacancies };
}

/** Binds the first tasks of slots to the absent nodes that have their data from before the service shrank. */
export function atEarlierHomes(
  context: ServiceContext,
  tasks: readonly Task[],
  added: readonly Task[],
): readonly Task[] {
  const waiting = new Map(
    tasks.filter((task) => awaitsNodeIn(context, task)).map((task) => [task.slot, task]),
  );
  return added.map((task) => atAbsentHome(context, atHomeOf(waiting.get(task.slot), task)));
}

/** The lowest numbers without a slot. */
function missingSlots(slots: readonly Slot[], count: number): readonly number[] {
  if (count <= 0) return [];
  const taken = new Set(slots.map(numberOf));
  const missing: number[] = [];
  for (let number = 1; missing.length < count; number++) {
    if (!taken.has(number)) missing.push(number);
  }
  return missing;
}

/**
 * Sorts slots by how worth keeping they are when a service shrinks. Serving slots come first. In each of the two groups,
 * slots with data in a local volume come first, by their numbers.
 */
function byWorth({ nodes }: ServiceContext, slots: readonly Slot[]): readonly Slot[] {
  const claimed = new Set([...nodes.values()].flatMap((node) => [...claimKeysOn(node)]));
  const hasData = ({ tasks }: Slot) =>
    tasks.flatMap(claimsMadeBy).some((claim) => claimed.has(claimKeyOf(claim)));
  const serves = ({ wanted }: Slot) => wanted.some((task) => isServing(task, nodes));
  const servingFirst = (some: readonly Slot[]) =>
    some.toSorted((a, b) => Number(serves(b)) - Number(serves(a)));
  return servingFirst([
    ...slots.filter(hasData).sort((a, b) => (numberOf(a) ?? 0) - (numberOf(b) ?? 0)),
    ...bestBalanced(servingFirst(slots.filter((slot) => !hasData(slot)))),
  ]);
}

/**
 * Each node's first slot comes first, then each node's second, for a balanced rest. Slots without a node, or with a
 * replacement in progress, come last.
 */
function bestBalanced(slots: readonly Slot[]): readonly Slot[] {
  const perNode = new Map<string, number>();
  const ranked = slots.map((slot) => {
    const nodeID = slot.wanted.length === 1 ? slot.wanted[0]?.nodeID : undefined;
    const rank = nodeID === undefined ? LAST : (perNode.get(nodeID) ?? 0) + 1;
    if (nodeID !== undefined) perNode.set(nodeID, rank);
    return { slot, rank };
  });
  return ranked.sort((a, b) => a.rank - b.rank).map(({ slot }) => slot);
}

/** More than any node has of one service. */
const LAST = 1_000_000;

function numberOf({ slotOrNode }: Slot): number | undefined {
  return "slot" in slotOrNode ? slotOrNode.slot : undefined;
}
