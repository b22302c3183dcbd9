/** Running tasks that cannot serve because of a user's command for their container. */

import { command } from "../../../base/text/shell-command.ts";
import type { Task } from "../../../shared/cluster/objects.ts";
import { shortID, shortTaskName } from "../../../shared/cluster/tasks/task-names.ts";
import { type Cause, cause } from "../cause.ts";
import { advice, update } from "../commands.ts";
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

export function disconnectionCauses(
  { service }: Subject,
  running: readonly Task[],
): readonly Cause[] {
  const hasLeft = ({ status }: Task, networkID: string) =>
    status.findings?.disconnected?.includes(networkID) === true;
  return running.flatMap((task) =>
    task.networksAttachments
      .filter(({ network }) => hasLeft(task, network.id))
      .map(({ network }) =>
        cause({
          kind: "disconnected",
          severity: running.every((other) => hasLeft(other, network.id)) ? "failing" : "warning",
          problem: `the container of ${shortTaskName(task)} is disconnected from network ${network.name}`,
          ...advice`Replace the task with ${update(service.spec, "--force")}.`,
          ...concerning([task]),
        }),
      ),
  );
}
