/** Keeps a task of `weft run` and any other task from writing the same stored files. Pure. */
import { onceForEach } from "../../../base/data/memo.ts";
import type { Mount, Task } from "../../../shared/cluster/objects.ts";
import { asReplica } from "../../../shared/cluster/tasks/one-off.ts";
import { hasEnded } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { targetOf, writtenMountsOf } from "../../../shared/cluster/volumes/twin-tasks.ts";
import type { Snapshot } from "../../store/store.ts";
import { isOnSharedStorage, nameOf } from "./databases.ts";
import { storedMountsOf, storedMountsOfTask } from "./stored-files.ts";

export interface OtherWriter {
  readonly task: Task;
  /** The first task's own mount with those files. */
  readonly mount: Mount;
}

/** The tasks of `weft run` for whose end a replica has to wait. */
export function oneOffWritersBefore(snapshot: Snapshot, replica: Task): readonly OtherWriter[] {
  if (writtenMountsOf(replica.spec).length === 0) return [];
  return writersAmong(snapshot, replica, oneOffsAmong(snapshot.list("task")));
}

/**
 * The tasks that may write the stored files of a task of `weft run`. A replica without its order to run is none, because
 * it waits for that task. Neither is one that waits for the lost files which the task restores.
 */
export function writersBeside(snapshot: Snapshot, oneOff: Task): readonly OtherWriter[] {
  if (writtenMountsOf(oneOff.spec).length === 0) return [];
  const others = snapshot
    .list("task")
    .filter((task) => !hasEnded(task) && comesFirst(task, oneOff));
  const { restores = [] } = oneOff.oneOff ?? {};
  return writersAmong(snapshot, oneOff, others).filter(
    ({ task, mount }) =>
      task.oneOff !== undefined || !restores.includes(nameOf(asReplica(oneOff), mount)),
  );
}

function comesFirst(task: Task, oneOff: Task): boolean {
  if (task.desiredState !== "ready") return task.id !== oneOff.id;
  return (
    task.oneOff !== undefined && (task.madeAt ?? 0) < (oneOff.madeAt ?? Number.POSITIVE_INFINITY)
  );
}

function writersAmong(
  snapshot: Snapshot,
  task: Task,
  others: readonly Task[],
): readonly OtherWriter[] {
  return writtenMountsOf(task.spec).flatMap((mount) =>
    others
      .filter((other) =>
        writtenMountsOf(other.spec).some((its) =>
          conflict(snapshot, { task, mount }, { task: other, mount: its }),
        ),
      )
      .map((other) => ({ task: other, mount })),
  );
}

/**
 * Whether two tasks would write the same stored files. Both images have to declare their mounts. Within one service, one
 * report about the image is enough.
 */
function conflict(snapshot: Snapshot, one: OtherWriter, other: OtherWriter): boolean {
  const [first, second] = [asReplica(one.task), asReplica(other.task)];
  if (nameOf(first, one.mount) !== nameOf(second, other.mount)) return false;
  if (one.mount.volumeOptions?.subpath !== other.mount.volumeOptions?.subpath) return false;
  // A task without a node may get the other one's.
  const isOnOneNode = (first.nodeID ?? second.nodeID) === (second.nodeID ?? first.nodeID);
  if (!isOnOneNode && !isOnSharedStorage(snapshot, first, one.mount)) return false;
  const stored = [one, other].filter((writer) => isStored(snapshot, writer));
  return stored.length >= (first.serviceID === second.serviceID ? 1 : 2);
}

function isStored(snapshot: Snapshot, { task, mount }: OtherWriter): boolean {
  const service = snapshot.get("service", asReplica(task).serviceID);
  const mounts = [...storedMountsOfTask(task), ...(service ? storedMountsOf(service) : [])];
  return mounts.some((each) => targetOf(each) === targetOf(mount));
}

const oneOffsAmong = onceForEach((tasks: readonly Task[]) =>
  tasks.filter((task) => task.oneOff !== undefined && !hasEnded(task)),
);
