/** Decides which volumes `weft rm` and `weft volume rm` may delete. Pure. */
import { command } from "../../base/text/shell-command.ts";
import { shortList } from "../../base/text/short-list.ts";
import type { Mount, Node, Service, ServiceSpec } from "../../shared/cluster/objects.ts";
import { stackOf } from "../../shared/cluster/services/start-order.ts";
import { hasEnded } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { isBoundPath } from "../../shared/cluster/volumes/copy-records.ts";
import { directoriesOn } from "../../shared/cluster/volumes/local-volumes.ts";
import type { NamedVolume } from "../../shared/protocol/assignment.ts";
import type { StackVolumes } from "../store/records/removed-stacks.ts";
import type { Snapshot } from "../store/store.ts";
import { copiesOf } from "./copies.ts";
import { locationOf } from "./volume-claims.ts";

/** The sources of the volumes in a stack's specs. */
export function stackVolumesOf(specs: readonly ServiceSpec[]): StackVolumes {
  const mounts = specs.flatMap(volumeMountsOf);
  const sourcesOf = (some: readonly Mount[]) => [...new Set(some.map(({ source = "" }) => source))];
  return {
    own: sourcesOf(mounts.filter((mount) => !isExternal(mount))),
    external: sourcesOf(mounts.filter(isExternal)),
  };
}

/** The reason why a volume outlives the stack. Undefined if it is the stack's alone. */
export function whyStackLeaves(
  snapshot: Snapshot,
  stack: string,
  { external }: StackVolumes,
  volume: NamedVolume,
): string | undefined {
  if (external.some((source) => mayName(source, volume.name))) return "it is external";
  const others = usersOf(snapshot, volume.name).filter(({ spec }) => stackOf(spec) !== stack);
  if (others.length > 0) return `it is used by ${namesOf(others)}`;
  return ["", stack].includes(volume.stack) ? undefined : `stack ${volume.stack} has created it`;
}

/** The reason why one node's copy must stay. A service that still has the volume keeps every copy that it may need. */
export function whyCopyStays(snapshot: Snapshot, volume: string, node: Node): string | undefined {
  if (isBoundPath(volume)) return "it is a bind mount, and Weft deletes no directory of a host";
  const task = snapshot
    .tasksOfNode(node.id)
    .find((each) => !hasEnded(each) && directoriesOn(node, each).includes(volume));
  if (task !== undefined) return `a task of ${task.serviceAnnotations.name} uses it`;
  const users = usersOf(snapshot, volume);
  if (users.length === 0) return undefined;
  const borrowers = users.filter(
    ({ spec }) =>
      stackOf(spec) !== undefined &&
      stackVolumesOf([spec]).external.some((source) => mayName(source, volume)),
  );
  if (borrowers.length > 0) return `it is an external volume of ${namesOf(borrowers)}`;
  if (isUnneeded(snapshot, volume, node, users)) return undefined;
  const forget = command("weft", "volume", "forget", volume, locationOf(node).name);
  return `it may have the data of ${namesOf(users)}. To give that up, run ${forget} first`;
}

function isUnneeded(snapshot: Snapshot, volume: string, node: Node, users: readonly Service[]) {
  const copies = copiesOf(snapshot, volume);
  const state = copies.find(({ place }) => place.nodeID === node.id)?.state ?? "unknown";
  if (state !== "unknown") return state !== "current" && state !== "missing";
  // A global service has no claims, so each node's copy may have its data.
  const isReplicated = ({ spec: { mode } }: Service) => !mode.global && !mode.globalJob;
  return users.every(isReplicated) && copies.some((other) => other.state === "current");
}

function usersOf(snapshot: Snapshot, volume: string): readonly Service[] {
  return snapshot
    .list("service")
    .filter(({ spec }) => volumeMountsOf(spec).some(({ source = "" }) => mayName(source, volume)));
}

function volumeMountsOf({ taskTemplate }: ServiceSpec): readonly Mount[] {
  const { mounts = [] } = taskTemplate.containerSpec;
  return mounts.filter(({ type, source }) => type === "volume" && Boolean(source));
}

/**
 * Whether the volume is external to its stack. A deploy gives the stack's label to each volume that its file does not call
 * external.
 */
function isExternal({ volumeOptions }: Mount): boolean {
  return stackOf({ labels: volumeOptions?.labels ?? {} }) === undefined;
}

/** Whether a mount's source can result in this name. A template can have any value. */
function mayName(source: string, volume: string): boolean {
  if (!source.includes("{{")) return source === volume;
  const [start, end] = [source.indexOf("{{"), source.lastIndexOf("}}") + 2];
  const between = source
    .slice(start, end)
    .split("{{")
    .map((part) => part.split("}}")[1] ?? "");
  return (
    volume.startsWith(source.slice(0, start).trim()) &&
    volume.endsWith(source.slice(end).trim()) &&
    (/\{\{-?\s*(if|with|range)\b/.test(source) ||
      between.every((part) => volume.includes(part.trim())))
  );
}

function namesOf(services: readonly Service[]): string {
  return shortList(services.map(({ spec }) => spec.name).sort());
}
