/** Running tasks that cannot serve because of a user's command for their container. */
import type { Task } from "../../../shared/cluster/objects.ts";
import { shortID, shortTaskName } from "../../../shared/cluster/tasks/task-names.ts";
import { type Cause, cause } from "../cause.ts";
import { command } from "../commands.ts";
import { concerning, nodeOf, type Subject } from "../subject.ts";
import { nodeName } from "../words.ts";

export function pauseCauses({ snapshot }: Subject, running: readonly Task[]): readonly Cause[] {
  const paused = running.filter(({ status }) => status.findings?.paused === true);
  return paused.map((task) => {
    const node = nodeOf(snapshot, task);
    const container = shortID(task.status.containerStatus?.containerID ?? "");
    return cause({
      kind: "paused",
      severity: paused.length === running.length ? "failing" : "warning",
      problem: `the container of ${shortTaskName(task)} is paused`,
      fix: `Unless a backup has paused it, run ${command("docker", "unpause", container)} on ${node ? nodeName(node) : "its node"}.`,
      ...concerning([task]),
    });
  });
}
