/** The copies that no task may use or create, whether it follows its volumes or not. Pure. */

import { present } from "../../base/data/defined.ts";
import type { CopyWriter, Node, Task, VolumeClaim } from "../../shared/cluster/objects.ts";
import { sameValue } from "../../shared/cluster/same-value.ts";
import {
  hasVolume,
  mountedVolumesOf,
  mountedVolumesOn,
} from "../../shared/cluster/volumes/local-volumes.ts";
import type { Snapshot } from "../store/store.ts";
import { freezeOf, isCopier, markOf, sentVolumesOf } from "./move-marks.ts";
import { recordsOn } from "./stored-records.ts";
import { claimsOn, serviceOf } from "./volume-claims.ts";
import { staysWithVolumes } from "./volume-policy.ts";

export interface ClosedCopy {
  readonly volume: string;
  readonly state: "stale" | "partial" | "moving" | "missing";
}

/** The copy that keeps the task from this node. */
export function closedCopyOn(snapshot: Snapshot, task: Task, node: Node): ClosedCopy | undefined {
  const [mark] = mountedVolumesOf(task).flatMap((volume) => markOf(snapshot, volume, node) ?? []);
  if (mark && !isCopier(snapshot, task)) return { volume: mark.volume, state: mark.state };
  const frozen = freezeOf(snapshot, task, node.id)?.volumes[0];
  if (frozen !== undefined) return { volume: frozen, state: "moving" };
  const volume = requiredVolumesOn(snapshot, task, node).find(
    (name) => hasVolume(node, name) === false,
  );
  return volume === undefined ? undefined : { volume, state: "missing" };
}

/** The node checks these volumes itself. One may vanish after the task's assignment, as in a reboot. */
export function withRequiredVolumes(snapshot: Snapshot, task: Task, node: Node): Task {
  const requiredVolumes = requiredVolumesOn(snapshot, task, node);
  if (sameValue(requiredVolumes, task.requiredVolumes ?? [])) return task;
  const { requiredVolumes: _before, ...rest } = task;
  return { ...rest, ...present({ requiredVolumes }) };
}

/** The Engine creates a missing volume for any container. A service that stays would take that for its data. */
function requiredVolumesOn(snapshot: Snapshot, task: Task, node: Node): readonly string[] {
  // If the Engine created the sender's volume, the move would overwrite an old copy with an empty one.
  if (isCopier(snapshot, task)) return sentVolumesOf(snapshot, task) ?? [];
  if (mountedVolumesOf(task).length === 0) return [];
  const stays = (writer: VolumeClaim) => {
    const labels = serviceOf(snapshot, writer)?.spec.labels;
    return labels !== undefined && staysWithVolumes(snapshot, labels);
  };
  // A global service has no claims. Each of its copies is the data of that node's task.
  // A removed one may be this task's service under its earlier name.
  const isAwaitedBy = (writer: CopyWriter) =>
    writer.slot === undefined &&
    staysWithVolumes(
      snapshot,
      (serviceOf(snapshot, writer)?.spec ?? task.serviceAnnotations).labels,
    );
  const ofGlobals = recordsOn(node).filter(
    ({ isMissing, loss, writers }) => (!isMissing || loss === "open") && writers.some(isAwaitedBy),
  );
  return mountedVolumesOn(node, task).filter(
    (name) =>
      ofGlobals.some(({ volume }) => volume === name) ||
      claimsOn(node)
        .get(name)
        ?.some((claim) => claim.wasListed && stays(claim)),
  );
}
