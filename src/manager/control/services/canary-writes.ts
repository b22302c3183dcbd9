/** Decides whether an update of a service begins with a canary, and ends the wait. Pure except for the transaction. */

import { defined } from "../../../base/data/defined.ts";
import { ConflictError, InvalidParameterError } from "../../../base/errors.ts";
import { command } from "../../../base/text/shell-command.ts";
import { canaryObstacleOf } from "../../../shared/cluster/labels/label-rules.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import { presenceOf } from "../../../shared/cluster/nodes/node-state.ts";
import type { Service, ServiceSpec, Task } from "../../../shared/cluster/objects.ts";
import { httpRoutesOf } from "../../../shared/cluster/routes/http-labels.ts";
import { targetFor, targetsOfRoutes } from "../../../shared/cluster/routes/route-targets.ts";
import { sameValue } from "../../../shared/cluster/same-value.ts";
import { canaryWaitOf } from "../../../shared/cluster/services/canary.ts";
import { isSameTemplate, isTaskDirty } from "../../../shared/cluster/tasks/task-dirty.ts";
import { isHealthy, isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { isDatabase } from "../../orchestrator/placement/databases.ts";
import { isCanary } from "../../orchestrator/slots/slots.ts";
import type { Snapshot, Transaction } from "../../store/store.ts";

/** The service after an update, with its canary if it needs one. Its previous spec is the stable version. */
export function withCanary(snapshot: Snapshot, before: Service, service: Service): Service {
  const wait = canaryWaitOf(before);
  const { spec, specVersion, previousSpec: stableSpec = before.spec } = service;
  // If the replaced version was skipped, its tasks must not pass for stable ones.
  const index = before.specVersion.index - (stableSpec === before.spec ? 0 : 1);
  const stableVersion = wait?.stableVersion ?? { index };
  const isRepeated = isSameTemplate(before.spec.taskTemplate, spec.taskTemplate);
  if (LABELS.canary.of(spec.labels) === undefined || canaryObstacleOf(spec) !== undefined)
    return service;
  if (isSameTemplate(stableSpec.taskTemplate, spec.taskTemplate)) return service;
  if (isDatabase(snapshot, service)) return service;
  if (wait === undefined && (isRepeated || !replacesTasks(snapshot, service))) return service;
  checkSamePorts(stableSpec, spec);
  // A repeated deploy changes nothing. It gives a failed canary another attempt.
  const { updateStatus } = before;
  const goesOn = updateStatus?.state === "updating" && isRepeated;
  return { ...service, canary: { specVersion, stableVersion }, ...(goesOn && { updateStatus }) };
}

function replacesTasks(snapshot: Snapshot, service: Service): boolean {
  if (service.spec.mode.replicated?.replicas === 0) return false;
  return snapshot
    .tasksOfService(service.id)
    .some((task) => isWanted(task) && isTaskDirty(service, task, nodeOf(snapshot, task)));
}

/**
 * Refuses a canary with other ports. Ports belong to the whole service. A new task of the stable version would get those
 * of the canary.
 */
function checkSamePorts(stable: ServiceSpec, spec: ServiceSpec): void {
  if (hasSamePorts(stable, spec)) return;
  throw new InvalidParameterError(
    `label ${LABELS.canary.name}: the canary and the old tasks must have the same ports. Change the ports in an update of their own while no canary waits, or remove the label`,
  );
}

export function hasSamePorts(stable: ServiceSpec, spec: ServiceSpec): boolean {
  const before = targetsOfRoutes(httpRoutesOf(stable));
  const isSameHttpPort = httpRoutesOf(spec).every((route) =>
    sameValue(targetFor(route, before), targetFor(route, {})),
  );
  return isSameHttpPort && portsOf(stable) === portsOf(spec);
}

/** The spec's ports as a text that does not depend on their order, which Docker's CLI may change. */
function portsOf({ endpointSpec }: ServiceSpec): string {
  return (endpointSpec?.ports ?? [])
    .map((port) => [port.publishMode, port.protocol, port.publishedPort, port.targetPort].join())
    .sort()
    .join(" ");
}

/** The warning that an update waits for its canary's promotion. Docker's CLI would otherwise wait without a word. */
export function canaryWarnings(snapshot: Snapshot, service: Service): readonly string[] {
  const { name, labels } = service.spec;
  if (LABELS.canary.isSet(labels) && isDatabase(snapshot, service))
    return [
      `${name} is the only writer of its stored files, so it never runs twice, and its update has no canary: remove the label ${LABELS.canary.name}`,
    ];
  if (canaryWaitOf(service) === undefined) return [];
  return [
    `the update of ${name} waits after its canary: continue with ${command("weft", "promote", name)}, or go back with ${command("docker", "service", "rollback", name)}`,
  ];
}

/** Lets the update continue. The spec stays as it is, so a rollback still returns to the stable version. */
export function promoteCanary(tx: Transaction, service: Service, isForced: boolean): void {
  const { canary: _canary, updateStatus, ...rest } = service;
  const { name, mode } = service.spec;
  if (canaryWaitOf(service) === undefined) {
    const reason =
      updateStatus === undefined
        ? `a canary needs the label ${LABELS.canary.name}, and an update that replaces tasks`
        : updateStatus.message;
    throw new ConflictError(`service ${name} has no canary that waits: ${reason}`);
  }
  if (!isForced && mode.replicated?.replicas !== 0 && !hasServingCanary(tx, service)) {
    const hasFailed = updateStatus?.state === "paused" && updateStatus.awaitedTask === undefined;
    const state = hasFailed ? "has failed" : "does not run";
    throw new ConflictError(
      `the canary of service ${name} ${state}: see ${command("weft", "why", name)}, or continue without it with --force`,
    );
  }
  const status = { ...updateStatus, state: "updating", message: "update in progress" } as const;
  tx.put("service", { ...rest, ...defined({ updateStatus: updateStatus && status }) });
}

function hasServingCanary(snapshot: Snapshot, service: Service): boolean {
  return snapshot.tasksOfService(service.id).some((task) => {
    if (!isCanary(task) || !isWanted(task) || !isHealthy(task)) return false;
    const node = nodeOf(snapshot, task);
    return presenceOf(task, node) === "present" && !isTaskDirty(service, task, node);
  });
}

function nodeOf(snapshot: Snapshot, { nodeID }: Task) {
  return snapshot.get("node", nodeID ?? "");
}
