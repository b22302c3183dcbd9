/** The claims of jobs on volumes that no replica writes. They return each run to the data of the first one. Pure. */
import { onceForEach } from "../../base/data/memo.ts";
import { canHostTasks } from "../../shared/cluster/nodes/node-state.ts";
import type { Service, Task } from "../../shared/cluster/objects.ts";
import type { Snapshot } from "../store/store.ts";
import { locationOf, type PlacedClaim, spareStateOf, writesOf } from "./volume-claims.ts";

/** Whether the task is a job's run that has had a volume to write to. */
export function hasJobWritten(task: Task): boolean {
  if (task.jobIteration === undefined || task.status.containerStatus === undefined) return false;
  return writesOf(task).length > 0;
}

/** The copies that each job's latest run has written, unless its node is down or drained, or a user has given them up. */
export function latestJobCopies(snapshot: Snapshot): readonly PlacedClaim[] {
  return singleJobs(snapshot.list("service")).flatMap(({ id }) => {
    const task = runsByAge(snapshot.tasksOfService(id)).at(-1);
    const node = snapshot.get("node", task?.nodeID ?? "");
    if (task === undefined || node === undefined || !canHostTasks(node)) return [];
    return writesOf(task)
      .filter(({ volume }) => spareStateOf(node, volume) !== "forgotten")
      .map((claim) => ({ claim, place: locationOf(node) }));
  });
}

/** The tasks of a job with several completions spread over the nodes. A damaged service may lack its spec. */
const singleJobs = onceForEach((services: readonly Service[]) =>
  services.filter(({ spec }) => spec?.mode?.replicatedJob?.totalCompletions === 1),
);

const runsByAge = onceForEach((tasks: readonly Task[]) =>
  tasks.filter(hasJobWritten).toSorted((a, b) => Date.parse(a.createdAt) - Date.parse(b.createdAt)),
);
