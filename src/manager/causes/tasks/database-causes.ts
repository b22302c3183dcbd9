/** The waits of a task for another writer of its stored files: its old task on shared storage, or a task of `weft run`. */

import { command } from "../../../base/text/shell-command.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import { isSuspected, nodeStateOf, presenceOf } from "../../../shared/cluster/nodes/node-state.ts";
import type { Task } from "../../../shared/cluster/objects.ts";
import { holdsSharedFiles } from "../../../shared/cluster/tasks/failover.ts";
import { isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { oneOffWritersBefore } from "../../orchestrator/placement/one-off-writers.ts";
import { sharedDatabasesBefore } from "../../orchestrator/placement/volume-guard.ts";
import { type Cause, ORDINARY_WAIT } from "../cause.ts";
import { advice, update } from "../commands.ts";
import { returnFix } from "../nodes/node-causes.ts";
import { merged, nodeOf, type Subject, type TaskCause } from "../subject.ts";
import { nodeName, slotName } from "../words.ts";

export function databaseCauses(subject: Subject): readonly Cause[] {
  const { snapshot, service, wanted } = subject;
  const holders = snapshot
    .tasksOfService(service.id)
    .filter((task) => task.slot !== undefined && isOutOfSight(subject, task));
  return merged(wanted, (task) => {
    const [other] = task.desiredState === "ready" ? sharedDatabasesBefore(snapshot, task) : [];
    const old = holders.find(({ slot }) => slot === task.slot) ?? other?.task;
    return old ? waitFor(subject, old) : waitForOneOff(subject, task);
  });
}

function waitForOneOff({ snapshot }: Subject, task: Task): TaskCause | undefined {
  const [writer] = task.desiredState === "ready" ? oneOffWritersBefore(snapshot, task) : [];
  return (
    writer && {
      kind: "volume",
      severity: "warning",
      problem: `the task waits, because a command of 'weft run' writes its files in ${writer.mount.target}`,
      fix: "The task starts when that command has ended.",
    }
  );
}

/** Whether the task may write, and neither serves nor can be stopped. */
function isOutOfSight({ snapshot }: Subject, task: Task): boolean {
  const node = nodeOf(snapshot, task);
  if (!holdsSharedFiles(task, node)) return false;
  const isUnattended = !isWanted(task) && nodeStateOf(node).kind === "daemon away";
  return isUnattended || presenceOf(task, node) === "absent";
}

function waitFor(subject: Subject, old: Task): TaskCause {
  const { snapshot, service } = subject;
  const node = nodeOf(snapshot, old);
  if (node === undefined || !isOutOfSight(subject, old))
    return {
      kind: "volume",
      ...ORDINARY_WAIT,
      problem: `the task waits for the end of ${slotName(old)}, which is stopping and still writes to its shared storage`,
      fix: "The task then starts by itself. The other one is killed after its stop grace period.",
    };
  const name = nodeName(node);
  const takeover =
    old.serviceID === service.id
      ? advice` To accept that risk in each failure, run ${update(service.spec, "--label-add", `${LABELS.failover.name}=30s`)}.`
      : "";
  return {
    kind: "node-down",
    severity: "failing",
    problem: `the service waits for ${name}, where it may still write to its shared storage (${name} is ${isSuspected(node) ? "silent" : "down"})`,
    ...advice`${returnFix(node)} To continue elsewhere, switch ${name} off, and run ${command("docker", "node", "rm", "--force", name)}. Two servers would damage the files.${takeover}`,
  };
}
