/** A job's run that waits for an earlier one. */

import { command } from "../../../base/text/shell-command.ts";
import { nodeStateOf, presenceOf } from "../../../shared/cluster/nodes/node-state.ts";
import { isJob, type Node, type Task } from "../../../shared/cluster/objects.ts";
import { awaitsNode } from "../../../shared/cluster/tasks/failover.ts";
import { isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { earlierRuns } from "../../orchestrator/jobs/earlier-runs.ts";
import { isBetweenRuns } from "../../orchestrator/jobs/scheduled-runs.ts";
import { type Cause, cause, ORDINARY_WAIT } from "../cause.ts";
import { failoverText } from "../nodes/absence-causes.ts";
import { returnFix } from "../nodes/node-causes.ts";
import { concerning, nodeOf, type Subject } from "../subject.ts";
import { namesOf } from "../words.ts";

export function runCauses(subject: Subject): readonly Cause[] {
  const { snapshot, service, wanted } = subject;
  if (!isJob(service.spec) || isBetweenRuns(service)) return [];
  const tasks = snapshot.tasksOfService(service.id);
  const nodes = new Map(snapshot.list("node").map((node) => [node.id, node]));
  const tasksOfNode = (nodeID: string) => snapshot.tasksOfNode(nodeID);
  const earlierOf = earlierRuns({ service, nodes, tasksOfNode }, tasks);
  const waiting = wanted.filter(
    (task) => task.desiredState === "ready" && earlierOf(task).awaited.length > 0,
  );
  // A slot gets no new task while its earlier one waits for a node.
  const absent = tasks.filter(
    (task) =>
      task.jobIteration !== service.jobStatus?.jobIteration &&
      awaitsNode(task, nodeOf(snapshot, task)),
  );
  const lists = new Set(waiting.map((task) => earlierOf(task).awaited));
  const awaited = [...absent, ...[...lists].flat()].flatMap((task) => {
    const node = nodeOf(snapshot, task);
    return node === undefined ? [] : { node, ...wordsOf(subject, task, node) };
  });
  return Array.from(
    Map.groupBy(awaited, ({ state }) => state),
    ([state, group]) =>
      cause({
        kind: "earlier-run",
        severity: "warning",
        problem: `the job waits for an earlier run on ${namesOf(group.map(({ node }) => node))}, ${state}`,
        fix: group[0]?.fix ?? "",
        taskIDs: concerning(waiting).taskIDs,
        nodeIDs: [...new Set(group.map(({ node }) => node.id))],
        ...(group.every(({ node }) => nodeStateOf(node).kind === "ready") && ORDINARY_WAIT),
      }),
  );
}

function wordsOf({ service }: Subject, task: Task, node: Node): { state: string; fix: string } {
  if (nodeStateOf(node).kind !== "ready") {
    const limit = presenceOf(task, node) === "absent" ? ` (${failoverText(task, node)})` : "";
    return {
      state: `whose node cannot report its end${limit}`,
      fix: `${returnFix(node)} A drained or removed node is not waited for.`,
    };
  }
  return isWanted(task)
    ? {
        state: "which has the same settings and may finish",
        fix: `Wait, or stop it with ${command("docker", "service", "update", "--force", service.spec.name)}.`,
      }
    : { state: "which is stopping", fix: "Wait. It is killed after its stop grace period." };
}
