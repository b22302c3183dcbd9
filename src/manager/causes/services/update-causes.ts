/** Updates that did not reach their end. */

import { defined } from "../../../base/data/defined.ts";
import { command } from "../../../base/text/shell-command.ts";
import type { Service } from "../../../shared/cluster/objects.ts";
import { canaryWaitOf } from "../../../shared/cluster/services/canary.ts";
import { stackOf } from "../../../shared/cluster/services/start-order.ts";
import { byAge, isCanary } from "../../orchestrator/slots/slots.ts";
import { hasFailed } from "../../orchestrator/slots/task-end.ts";
import { isRefused } from "../../orchestrator/updates/missing-room.ts";
import { isUndoneBy, type Release, releasesOf, wayBackOf } from "../../store/records/releases.ts";
import { type Cause, cause } from "../cause.ts";
import { concerning, type Subject } from "../subject.ts";
import { failureOf } from "../tasks/task-failure.ts";
import { slotName } from "../words.ts";
import { stallingTaskOf } from "./update-obstacles.ts";

export function updateCauses(subject: Subject): readonly Cause[] {
  const { updateStatus, spec } = subject.service;
  if (updateStatus === undefined) return [];
  const { state, message: problem } = updateStatus;
  if (state === "paused" || state === "rollback_paused") {
    const back =
      state === "paused"
        ? `, or go back with ${command("docker", "service", "rollback", spec.name)}`
        : "";
    const lead =
      updateStatus.awaitedTask === undefined
        ? "Update"
        : "The update continues when the task listens. If it never will, update";
    // A task that only does not listen fails no release.
    const release = updateStatus.awaitedTask === undefined ? undoingRelease(subject) : undefined;
    const fix = release
      ? `If the failures continue, the cluster undoes release ${release.number} by itself.`
      : `${lead} the service again with a correction${back}.`;
    return [cause({ kind: "update-paused", severity: "warning", problem, fix })];
  }
  if (canaryWaitOf(subject.service) !== undefined) return withoutRoom(subject);
  const rollback = rollbackOf(subject.service) === "automatic" ? [rolledBack(subject)] : [];
  return [...rollback, ...stalled(subject)];
}

/** The release under way that the service's failure would undo. */
function undoingRelease({ snapshot, service: { spec } }: Subject): Release | undefined {
  const release = releasesOf(snapshot, stackOf(spec) ?? "").at(-1);
  const change = release && wayBackOf(release)?.services.find(({ name }) => name === spec.name);
  return change && !change.hasPassed && isUndoneBy(release, change) ? release : undefined;
}

/** The remark on an update that waits for a task without a node. The task's own cause has the problem and its fix. */
function stalled({ snapshot, service }: Subject): readonly Cause[] {
  const task = stallingTaskOf(snapshot, service);
  if (task === undefined) return [];
  const problem = `the update cannot end until ${slotName(task)} has a node`;
  return [cause({ kind: "waiting", severity: "warning", harm: "none", problem, fix: "" })];
}

/** The kind of rollback, if that is the service's last change. A user's rollback keeps the replaced spec. */
export function rollbackOf({
  updateStatus,
  previousSpec,
}: Service): "automatic" | "manual" | undefined {
  if (!updateStatus?.state.startsWith("rollback_")) return undefined;
  return previousSpec === undefined ? "automatic" : "manual";
}

/**
 * The warning about a canary that finds no room. The scheduler's cause names the limit. A canary that runs and waits is no
 * fault.
 */
function withoutRoom({ service, wanted }: Subject): readonly Cause[] {
  const refused = wanted.filter((task) => isCanary(task) && isRefused(task));
  if (refused.length === 0) return [];
  return [
    cause({
      kind: "canary",
      severity: "warning",
      problem: "the update waits for its canary, which needs room beside all old tasks",
      fix: `Make room for one more task, or update without a canary: ${command("weft", "promote", "--force", service.spec.name)}.`,
      ...concerning(refused),
    }),
  ];
}

/**
 * The warning about an automatic rollback. It stays until the next update, because the service does not run what was
 * deployed.
 */
function rolledBack({ service, slots }: Subject): Cause {
  const recorded = service.updateStatus?.failure;
  const culprit = slots
    .flatMap(({ tasks }) => tasks)
    .filter((task) => task.specVersion.index === recorded?.specVersion && hasFailed(task))
    .sort(byAge)
    .at(-1);
  const failure = culprit && failureOf(culprit);
  const reason = failure?.problem ?? recorded?.error;
  return cause({
    kind: "rolled-back",
    severity: "warning",
    problem: `the last update was rolled back${reason === undefined ? "" : `: ${reason}`}`,
    fix: "The service runs its earlier version. Update it again with a correction. Any update ends this warning.",
    ...defined({ output: failure?.output }),
    ...concerning(culprit === undefined ? [] : [culprit]),
  });
}
