/** New tasks and updates that wait for the services in `weft.after`. */
import { command } from "../../../base/text/shell-command.ts";
import { closest } from "../../../base/text/typos.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import { isJob, type Service, type ServiceSpec } from "../../../shared/cluster/objects.ts";
import { stackOf } from "../../../shared/cluster/services/start-order.ts";
import {
  type Unmet,
  unmetDependencies,
  waitingTasks,
} from "../../orchestrator/start-order/dependencies.ts";
import { type Cause, type Condition, cause, ORDINARY_WAIT } from "../cause.ts";
import { concerning, type Subject, subjectOf } from "../subject.ts";
import { waitedMs } from "../tasks/task-waits.ts";

/** The time that a one-shot service may run before a wait for it is a problem. It may be a server, which never completes. */
const ONE_SHOT_MS_MAX = 600_000;

export type ConditionOf = (service: Service) => Condition;

export function orderCauses(subject: Subject, conditionOf: ConditionOf): readonly Cause[] {
  const { snapshot, service } = subject;
  if (!LABELS.after.isSet(service.spec.labels)) return [];
  const waiting = waitingTasks(snapshot, service);
  if (waiting === undefined) return [];
  return unmetDependencies(snapshot, service.spec).map((unmet) => {
    const { awaited, fix } = wordsOf(subject, unmet);
    return cause({
      kind: "start-order",
      severity: unmet.kind === "failed" ? "failing" : "warning",
      problem: `${waiting.isUpdate ? "the update" : "the task"} waits for ${awaited}`,
      fix,
      ...concerning(waiting.tasks),
      ...(isOrdinary(subject, unmet, conditionOf) && { ...ORDINARY_WAIT, fix: "" }),
    });
  });
}

/** Whether the awaited service is under way, and has no problem. */
function isOrdinary({ snapshot, nowMs }: Subject, unmet: Unmet, conditionOf: ConditionOf): boolean {
  if (unmet.kind === "missing" || unmet.kind === "failed") return false;
  const condition = conditionOf(unmet.service);
  if (condition !== "healthy") return condition === "starting" || condition === "updating";
  const { running } = subjectOf(snapshot, unmet.service, nowMs);
  return (
    isJob(unmet.service.spec) || running.some((task) => waitedMs(task, nowMs) < ONE_SHOT_MS_MAX)
  );
}

function wordsOf(subject: Subject, unmet: Unmet): { awaited: string; fix: string } {
  if (unmet.kind === "missing") {
    const meant = closest(unmet.name, otherNames(subject));
    return {
      awaited: `${unmet.name}, which does not exist${meant === undefined ? "" : ` (did you mean ${meant}?)`}`,
      fix: `Create that service, or correct the label ${LABELS.after.name}.`,
    };
  }
  const { spec } = unmet.service;
  const why = `${command("weft", "why", spec.name)} shows its state.`;
  if (unmet.kind === "failed") {
    const fix = `${why} Correct it, or start it again with ${command("docker", "service", "update", "--force", spec.name)}.`;
    return { awaited: `${spec.name}, which has failed`, fix };
  }
  if (unmet.kind === "incomplete") {
    const reason = isJob(spec) ? "" : " With --restart-condition none it counts as a job.";
    return { awaited: `${spec.name} to complete`, fix: `${why}${reason}` };
  }
  const task = unmet.service.updateStatus === undefined ? "a running" : "an updated, running";
  return { awaited: `${task} task of ${spec.name}`, fix: why };
}

/** The names of the other services, as the label would have them. */
function otherNames({ snapshot, service }: Subject): readonly string[] {
  const stack = stackOf(service.spec);
  const nameOf = (spec: ServiceSpec) =>
    stack !== undefined && spec.name.startsWith(`${stack}_`)
      ? spec.name.slice(stack.length + 1)
      : spec.name;
  return snapshot
    .list("service")
    .flatMap(({ id, spec }) => (id === service.id ? [] : nameOf(spec)));
}
