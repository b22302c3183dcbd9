/** Keeps the files of anonymous volumes when a service returns to an earlier version. Pure. */
import {
  isTaskStateAtLeast,
  type Service,
  type ServiceSpec,
} from "../../shared/cluster/objects.ts";
import { isSameVersion } from "../../shared/cluster/services/same-version.ts";
import { hasFiles } from "../../shared/cluster/volumes/local-volumes.ts";
import { withUnnamedVolumes } from "../../shared/cluster/volumes/project-mounts.ts";
import { releasesOf } from "../store/records/releases.ts";
import type { Snapshot } from "../store/store.ts";

/**
 * The earlier spec with the volumes that have its files today. A version that other commands have deployed may have
 * anonymous volumes. A release has moved their files into named ones, so that version needs those. `service` is undefined
 * if it was removed.
 */
export function withTakenFiles(
  snapshot: Snapshot,
  stack: string,
  service: Service | undefined,
  before: ServiceSpec,
): ServiceSpec {
  const deployed = releasesOf(snapshot, stack)
    .filter(({ number, repeats }) => number > 0 && repeats === undefined)
    .flatMap(({ specs }) => specs)
    .filter(({ name }) => name === before.name);
  if (deployed.some((spec) => isSameVersion(spec, before))) return before;
  // A task shows the move before its node reports the files, but the files outlast the task.
  const used = (service === undefined ? [] : snapshot.tasksOfService(service.id))
    .filter(({ status }) => isTaskStateAtLeast(status.state, "ready"))
    .flatMap(({ spec }) => spec.containerSpec.mounts ?? []);
  const filled = deployed
    .flatMap(({ taskTemplate }) => taskTemplate.containerSpec.mounts ?? [])
    .filter(({ source = "" }) => snapshot.list("node").some((node) => hasFiles(node, source)));
  return withUnnamedVolumes(before, [...used, ...filled]);
}
