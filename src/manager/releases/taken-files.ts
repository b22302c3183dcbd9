/** Keeps the files of anonymous volumes when a service returns to an earlier version. Pure. */
import {
  isTaskStateAtLeast,
  type Service,
  type ServiceSpec,
} from "../../shared/cluster/objects.ts";
import { withUnnamedVolumes } from "../../shared/cluster/volumes/project-mounts.ts";
import { releasesOf } from "../store/records/releases.ts";
import type { Snapshot } from "../store/store.ts";
import { isSameVersion } from "./running-release.ts";

/**
 * A version that other commands have deployed may have anonymous volumes. A release has moved their files into named
 * ones, so that version needs those.
 */
export function withTakenFiles(
  snapshot: Snapshot,
  stack: string,
  { id }: Service,
  before: ServiceSpec,
): ServiceSpec {
  const isOfDeploy = releasesOf(snapshot, stack)
    .filter(({ number, repeats }) => number > 0 && repeats === undefined)
    .flatMap(({ specs }) => specs)
    .some((spec) => spec.name === before.name && isSameVersion(spec, before));
  if (isOfDeploy) return before;
  const used = snapshot
    .tasksOfService(id)
    .filter(({ status }) => isTaskStateAtLeast(status.state, "ready"))
    .flatMap(({ spec }) => spec.containerSpec.mounts ?? []);
  return withUnnamedVolumes(before, used);
}
