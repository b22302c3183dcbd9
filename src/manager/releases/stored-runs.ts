/**
 * Finds the image that has last run on each service's stored files. It may have converted them, so an older image must not
 * open them by itself. Pure except for `recordRuns`.
 */

import { defined } from "../../base/data/defined.ts";
import type { Mount, Service, ServiceSpec, Task, TaskSpec } from "../../shared/cluster/objects.ts";
import { sameValue } from "../../shared/cluster/same-value.ts";
import {
  canonicalSource,
  isReported,
  writtenMountsOf,
} from "../../shared/cluster/volumes/twin-tasks.ts";
import { storedMountsOf, storedMountsOfTask } from "../orchestrator/placement/stored-files.ts";
import { type LastRun, putLastRuns, recordedRunsOf } from "../store/records/last-runs.ts";
import { releasesOf } from "../store/records/releases.ts";
import type { Snapshot, Transaction } from "../store/store.ts";
import { servicesOfStack } from "./running-release.ts";
import { runsAtWrite } from "./single-runs.ts";
import { hasRun, mayHaveRun } from "./task-runs.ts";

/**
 * Records the image that has last run on each service's stored files. Tasks are deleted with their service and from its
 * history, so the store records what they show.
 */
export function recordRuns(tx: Transaction, stack: string, snapshot: Snapshot = tx): void {
  const known = new Set([
    ...servicesOfStack(snapshot, stack).keys(),
    ...releasesOf(tx, stack).flatMap(({ specs }) => specs.map(({ name }) => name)),
  ]);
  const runs = runsIn(snapshot, stack, hasRun).filter(({ service }) => known.has(service));
  if (!sameValue(runs, recordedRunsOf(tx, stack))) putLastRuns(tx, stack, runs);
}

/** The last run of each service that has or had stored files, the newest first. A task that may be starting counts as a run. */
export function lastRunsOf(snapshot: Snapshot, stack: string): readonly LastRun[] {
  return runsIn(snapshot, stack, mayHaveRun);
}

/** Whether the spec has the run's image. One digest or content can have several names. */
export function hasImageOf(
  { taskTemplate }: ServiceSpec,
  run: Pick<LastRun, "image" | "content">,
): boolean {
  const own = imageIn(taskTemplate);
  const [digest, other] = [own, run].map(({ image }) => image.split("@")[1]);
  if (digest !== undefined && other !== undefined) return digest === other;
  return (own.content ?? own.image) === (run.content ?? run.image);
}

export function imageIn({
  containerSpec,
  pinnedImage,
}: TaskSpec): Pick<LastRun, "image" | "content"> {
  return { image: containerSpec.image, ...defined({ content: pinnedImage?.content }) };
}

export function writesFilesOf(spec: TaskSpec, { sources }: LastRun): boolean {
  return writtenMountsOf(spec).some((mount) => sources.includes(canonicalSource(mount)));
}

function runsIn(
  snapshot: Snapshot,
  stack: string,
  counts: (task: Task) => boolean,
): readonly LastRun[] {
  const runs = new Map(recordedRunsOf(snapshot, stack).map((run) => [run.service, run]));
  for (const [name, service] of servicesOfStack(snapshot, stack)) {
    if (runsAtWrite(service.spec)) continue;
    const run = runAfter(service, snapshot.tasksOfService(service.id), counts, runs.get(name));
    if (run === undefined) runs.delete(name);
    else runs.set(name, run);
  }
  return [...runs.values()].sort((a, b) => b.specVersion - a.specVersion);
}

function runAfter(
  service: Service,
  tasks: readonly Task[],
  counts: (task: Task) => boolean,
  recorded: LastRun | undefined,
): LastRun | undefined {
  // A service at 0 replicas has no task that shows what has run before the first record.
  if (tasks.length === 0)
    return recorded ?? runOf(service, service.spec.taskTemplate, service, storedMountsOf(service));
  const isLater = ({ specVersion }: Task) => specVersion.index > (recorded?.specVersion ?? -1);
  const [task] = tasks
    .filter((each) => writtenMountsOf(each.spec).length > 0 && isLater(each) && counts(each))
    .sort((a, b) => b.specVersion.index - a.specVersion.index);
  if (task === undefined) return recorded;
  const mounts = isReported(task) ? storedMountsOfTask(task) : storedMountsOf(service);
  // A version that writes the same files without a `VOLUME` ends the protection.
  const kept = recorded && !writesFilesOf(task.spec, recorded) ? recorded : undefined;
  return runOf(service, task.spec, task, mounts) ?? kept;
}

/** The run on the service's stored files. Undefined without such files. */
function runOf(
  { spec }: Service,
  template: TaskSpec,
  { specVersion }: Service | Task,
  mounts: readonly Mount[],
): LastRun | undefined {
  if (mounts.length === 0) return undefined;
  const sources = mounts.map(canonicalSource);
  return { service: spec.name, ...imageIn(template), sources, specVersion: specVersion.index };
}
