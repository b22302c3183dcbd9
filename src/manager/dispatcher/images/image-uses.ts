/** Which builds and pulled images the nodes have to keep. Pure. */
import { onceForEach } from "../../../base/data/memo.ts";
import type { Task, TaskSpec, TaskState } from "../../../shared/cluster/objects.ts";
import { isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { fixedNameOf, type ImageUses, keyOf } from "../../../shared/protocol/image-keys.ts";
import { isReleaseRecord, keptSpecsIn, releasesIn } from "../../store/records/releases.ts";
import type { Change, Snapshot } from "../../store/store.ts";

const UNPREPARED: readonly TaskState[] = ["assigned", "accepted", "preparing"];

export function imageUses(snapshot: Snapshot): ImageUses {
  const releases = [...releasesIn(snapshot).values()].flat();
  const services = snapshot.list("service");
  const ofServices = services.flatMap(({ spec, previousSpec }) =>
    [spec, previousSpec].flatMap((each) => each ?? []),
  );
  const templates = [...ofServices, ...keptSpecsIn(snapshot)].map((spec) => spec.taskTemplate);
  const tasks = services.flatMap(({ id }) => snapshot.tasksOfService(id).filter(needsImage));
  return {
    ofReleases: keysOf(releases.flatMap(({ specs }) => specs.map((spec) => spec.taskTemplate))),
    needed: keysOf([...templates, ...tasks.map(({ spec }) => spec)]),
  };
}

/** Whether the task's node may still create its container. */
export function needsImage(task: Task): boolean {
  return isWanted(task) || isCancelledInPreparation(task);
}

/** Whether the nodes need new lists. The end of an update or a rollback changes its service. */
export function changesImageUses(change: Change): boolean {
  if (change.kind === "task")
    return isCancelledInPreparation(change.action === "update" ? change.old : change.object);
  return change.kind === "service" || (change.kind === "secret" && isReleaseRecord(change.object));
}

/** The node may get the lists before the order to stop. It would then reject the task for a missing image. */
function isCancelledInPreparation(task: Task): boolean {
  // A damaged task may lack its status.
  return !isWanted(task) && UNPREPARED.includes(task.status?.state);
}

/** A damaged service or task may lack its spec. */
function keysOf(specs: readonly (TaskSpec | undefined)[]): readonly string[] {
  return [...new Set(specs.flatMap((spec) => (spec ? keyIn(spec) : [])))].sort();
}

const keyIn = onceForEach(({ containerSpec }: TaskSpec): readonly string[] => {
  const name = fixedNameOf(containerSpec?.image ?? "");
  return name === undefined ? [] : [keyOf(name)];
});
