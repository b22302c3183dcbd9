/** Decides which version of its service a new task gets. An unproven version spreads only at the update's pace. */

import { defined } from "../../../base/data/defined.ts";
import { onceForEach } from "../../../base/data/memo.ts";
import { meetsExpressions } from "../../../shared/cluster/nodes/constraints.ts";
import { isJob, isUnfinished, type Service, type Task } from "../../../shared/cluster/objects.ts";
import type { CanaryWait } from "../../../shared/cluster/services/canary.ts";
import { isOneShot } from "../../../shared/cluster/services/one-shot.ts";
import { keepsData } from "../../../shared/cluster/tasks/failover.ts";
import { differenceOf, isSameTemplate } from "../../../shared/cluster/tasks/task-dirty.ts";
import { isHealthy, isServing, isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { missingPayload } from "../../store/queries/payload-versions.ts";
import { missingNetwork } from "../../store/queries/service-networks.ts";
import {
  isDirty,
  isHeldPrepared,
  type ServiceContext,
  type SlotOrNode,
} from "../service-context.ts";
import { failuresBefore } from "../slots/restart-counts.ts";
import { byAge } from "../slots/slots.ts";
import { hasFailed } from "../slots/task-end.ts";
import { needsSpareNodes } from "./pace.ts";
import { isSteady } from "./proof.ts";

/** The fields of a task that make its version. An earlier version keeps its ports, because the update may change those too. */
export type TaskVersion = Pick<Task, "spec" | "specVersion" | "endpoint">;

export type Occasion =
  /** The update has reached the slot, or starts its canary. */
  | { readonly kind: "turn" }
  /** The slot's task has ended or has to move, for whatever reason. */
  | { readonly kind: "successor"; readonly predecessor: Task }
  /** The slot has no task, as after scaling or on a new node. */
  | { readonly kind: "vacancy"; readonly slotOrNode: SlotOrNode };

/** The number of failures in a row after which a slot has nothing to lose by another version. */
const CRASH_LOOP_FAILURES = 3;

/**
 * 1. Without an unfinished update, and at its turn in one, a slot gets the latest version.
 * 2. Otherwise a successor gets its predecessor's version, unless that version is broken and the latest one is better.
 * 3. A vacant slot gets the stable version, unless that could harm its data or repeat its work.
 * 4. An earlier version that cannot start any more, as without its secret, gives way to the latest one. That does not
 *    happen while the latest one waits for `weft.after`.
 */
export function nextVersionOf(context: ServiceContext, occasion: Occasion): TaskVersion {
  const { service, awaitsDependencies } = context;
  const latest = { spec: service.spec.taskTemplate, specVersion: service.specVersion };
  if (occasion.kind === "turn" || isJob(service.spec) || isHeldPrepared(service)) return latest;
  if (!awaitsDependencies && !isUnfinished(service.updateStatus)) return latest;
  const earlier =
    occasion.kind === "successor"
      ? keptVersion(context, occasion.predecessor)
      : stableVersion(context, occasion.slotOrNode);
  // The latest version must not start before the services in `weft.after`, even if no other one can.
  if (earlier === undefined || !(awaitsDependencies || canStart(context, earlier))) return latest;
  const { spec, specVersion } = earlier;
  const endpoint = differenceOf(latest.spec, spec) === "container" ? earlier.endpoint : undefined;
  return { spec, specVersion, ...defined({ endpoint }) };
}

/**
 * The service as its slots are planned. While a canary waits, the slots are planned as if the stable version were the
 * latest. Only the canary has its turn.
 */
export function stableService(
  service: Service,
  { stableSpec, stableVersion: specVersion }: CanaryWait,
): Service {
  return {
    ...service,
    spec: { ...service.spec, taskTemplate: stableSpec.taskTemplate },
    specVersion,
  };
}

function isPlannedBesideCanary({ snapshot, service }: ServiceContext): boolean {
  return snapshot.get("service", service.id)?.specVersion.index !== service.specVersion.index;
}

function keptVersion(context: ServiceContext, task: Task): TaskVersion | undefined {
  const { service, deadlines, awaitsDependencies } = context;
  if (!isDirty(context, task)) return undefined;
  if (awaitsDependencies || isHealthy(task)) return task;
  if (service.updateStatus?.state === "rollback_started") return undefined;
  const isLooping =
    hasFailed(task) && failuresBefore(task, deadlines.nowMs) + 1 >= CRASH_LOOP_FAILURES;
  return isLooping && versionsInUse(context).isLatestSteady ? undefined : task;
}

function stableVersion(context: ServiceContext, slotOrNode: SlotOrNode): TaskVersion | undefined {
  const { service, nodes, awaitsDependencies } = context;
  const spec = service.spec.taskTemplate;
  // A deferred task starts later. A one-shot task would repeat the work of the earlier version.
  if (awaitsDependencies || isOneShot({ spec, ...defined({ endpoint: service.endpoint }) }))
    return undefined;
  if (keepsData(spec) && mayHaveNewerData(context, slotOrNode)) return undefined;
  // The slot has waited until all others were updated. Its own replacement would find no node.
  if (needsSpareNodes(service)) return undefined;
  const { stable } = versionsInUse(context);
  const node = "nodeID" in slotOrNode ? nodes.get(slotOrNode.nodeID) : undefined;
  const isAllowed =
    node === undefined || meetsExpressions(stable?.spec.placement?.constraints, node);
  return isAllowed ? stable : undefined;
}

/**
 * Whether the latest version may have written the slot's data. An earlier version must not open data that the latest one
 * has migrated. A removed replica leaves no record of that.
 */
function mayHaveNewerData(context: ServiceContext, slotOrNode: SlotOrNode): boolean {
  if ("slot" in slotOrNode) return true;
  const hasStarted = ({ serviceID, status }: Task) =>
    serviceID === context.service.id && status.containerStatus !== undefined;
  return context
    .tasksOfNode(slotOrNode.nodeID)
    .some((task) => hasStarted(task) && !isDirty(context, task));
}

const versionsInUse = onceForEach((context: ServiceContext) => {
  const { snapshot, service, deadlines } = context;
  const tasks = snapshot.tasksOfService(service.id);
  const wanted = tasks.filter(isWanted);
  const isLatestSteady = wanted.some(
    (task) => !isDirty(context, task) && isSteady(service, task, deadlines.nowMs),
  );
  // The previous spec may be that of an abandoned update. The oldest version that still serves is the best proven one.
  const [earlier] = wanted
    .filter((task) => isServing(task, context.nodes) && isDirty(context, task))
    .sort((a, b) => a.specVersion.index - b.specVersion.index);
  const state = service.updateStatus?.state;
  // After a rollback the previous spec is the rejected one.
  if (state === "rollback_paused")
    return { isLatestSteady, stable: isLatestSteady ? undefined : earlier };
  const isLatestStable =
    state === "rollback_started" || wanted.length === 0 || isPlannedBesideCanary(context);
  return {
    isLatestSteady,
    stable: isLatestStable ? undefined : (earlier ?? previousVersion(service, tasks)),
  };
});

function previousVersion(
  { spec, previousSpec, specVersion }: Service,
  tasks: readonly Task[],
): TaskVersion | undefined {
  const previous = previousSpec?.taskTemplate;
  if (previous === undefined || isSameTemplate(previous, spec.taskTemplate)) return undefined;
  const ofPrevious = tasks.filter((task) => isSameTemplate(previous, task.spec));
  // The store does not keep the previous spec's revision. Any earlier one marks the task as outdated.
  return (
    ofPrevious.sort(byAge).at(-1) ?? {
      spec: previous,
      specVersion: { index: specVersion.index - 1 },
    }
  );
}

/**
 * Whether a task of this version can still start. Users may remove the networks, secrets and configs that only an earlier
 * version needs.
 */
function canStart({ snapshot, service }: ServiceContext, { spec }: TaskVersion): boolean {
  return (
    missingNetwork(snapshot, { ...service.spec, taskTemplate: spec }) === undefined &&
    missingPayload(snapshot, spec.containerSpec) === undefined
  );
}
