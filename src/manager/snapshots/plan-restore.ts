/** Chooses the archives of a restore, and the node for each. It refuses a restore that would be partial. Pure. */
import { ConflictError } from "../../base/errors.ts";
import { bytesText } from "../../base/text/byte-size.ts";
import { command } from "../../base/text/shell-command.ts";
import { meetsExpressions } from "../../shared/cluster/nodes/constraints.ts";
import { SNAPSHOTS } from "../../shared/cluster/nodes/node-features.ts";
import { isExpectedBack } from "../../shared/cluster/nodes/node-state.ts";
import type { Node, Service } from "../../shared/cluster/objects.ts";
import { hasEnded, isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { nounOf, nounsOf } from "../../shared/cluster/volumes/copy-records.ts";
import { hasCopy, isLocalVolume } from "../../shared/cluster/volumes/local-volumes.ts";
import { nodeName } from "../causes/words.ts";
import { volumeMoves } from "../local-volumes/move-marks.ts";
import { isMountedBy, serviceOf } from "../local-volumes/volume-claims.ts";
import {
  type CopyUser,
  holds,
  type Restore,
  type RestoredCopy,
  reaches,
  unfinishedRestores,
} from "../store/records/snapshot-records.ts";
import type { Snapshot } from "../store/store.ts";
import { type SavedCopy, type SavedSnapshot, volumeOfFile } from "./catalog.ts";
import { connected, servicesOf, type UsedCopy, usedCopies, userName } from "./inventory.ts";
import { obstacleOf } from "./node-files.ts";

export interface RestoreRequest {
  readonly name: string;
  readonly services: readonly Service[];
  readonly saved: SavedSnapshot;
}

export interface RestorePlan extends Pick<Restore, "copies" | "spared"> {
  /** The steps for the user. */
  readonly lines: readonly string[];
  /** The unfinished restores that this one completes. */
  readonly earlier: readonly Restore[];
}

/** An archive with the copy that it replaces. */
interface Match {
  readonly saved: SavedCopy;
  readonly home: UsedCopy | undefined;
  readonly users: readonly CopyUser[];
}

/** The archives that belong to these services. */
export function archivesFor({ services, saved }: RestoreRequest): readonly SavedCopy[] {
  return saved.copies.filter((copy) => services.some((service) => uses(service, copy)));
}

/** The volumes of these services that the snapshot should have, and lacks. */
export function lackedBy({ services, saved }: RestoreRequest): readonly string[] {
  const isNeeded = (file: string, volume: string) =>
    services.some(
      (service) =>
        isMountedBy(service, volume) &&
        (file.includes(`@${service.spec.name}.`) || writesByName(service, volume)),
    );
  return saved.missing.flatMap((file) => {
    const volume = volumeOfFile(file);
    return volume !== undefined && isNeeded(file, volume) ? volume : [];
  });
}

export function planRestore(snapshot: Snapshot, request: RestoreRequest): RestorePlan {
  const { name, services, saved } = request;
  const lacked = lackedBy(request);
  const list = command("weft", "snapshot", "restore", name);
  if (lacked.length > 0)
    throw new ConflictError(
      `snapshot ${saved.id} lacks ${nounsOf(lacked)}: choose another one with ${list}, or name a single service`,
    );
  const present = usedCopies(snapshot);
  const archives = archivesFor(request).toSorted((a, b) => (a.volume < b.volume ? -1 : 1));
  const matches = archives.map((copy) => matchOf(snapshot, request, copy, present));
  const placed = place(snapshot, matches, present);
  if (placed.size === 0)
    throw new ConflictError(`snapshot ${saved.id} has no files of ${name}: see ${list}`);
  const copies = matches.flatMap((match) => {
    const node = placed.get(match);
    return node === undefined ? [] : restoredCopy(services, match, node);
  });
  const spared = sparedBy(snapshot, copies, present);
  const stopped = snapshot.list("service").filter((service) => holds({ copies, spared }, service));
  checkObstacles(snapshot, copies, stopped);
  const names = stopped.map(({ spec }) => spec.name).sort();
  const mayHaveFiles = [...placed].some(
    ([match, node]) => hasCopy(node, match.saved.volume) !== false,
  );
  const lines = [
    `Stop ${names.join(", ")}.`,
    ...(mayHaveFiles ? ["Save the present files as a snapshot."] : []),
    ...matches.map((match) => stepOf(match, placed.get(match))),
    ...leftAlone(snapshot, services, copies, present),
    "Start the services.",
  ];
  return { copies, spared, lines, earlier: earlierRestores(snapshot, copies) };
}

/**
 * Whether the archive belongs to the service. Hosts have unrelated files at one path, so a bind mount's archive belongs
 * only to the services that have written it.
 */
function uses(service: Service, { volume, users }: SavedCopy): boolean {
  const wasUser = users.some((user) => user.service === service.spec.name);
  return (wasUser && isMountedBy(service, volume)) || writesByName(service, volume);
}

function writesByName({ spec }: Service, volume: string): boolean {
  return (spec.taskTemplate.containerSpec.mounts ?? []).some(
    (mount) => isLocalVolume(mount) && mount.source === volume && mount.readOnly !== true,
  );
}

/**
 * Finds the copy that an archive replaces. Slots and nodes differ in a new cluster, so the only archive of a volume
 * matches its only copy.
 */
function matchOf(
  snapshot: Snapshot,
  request: RestoreRequest,
  saved: SavedCopy,
  present: readonly UsedCopy[],
): Match {
  const names = new Set(request.services.map(({ spec }) => spec.name));
  const copies = present.filter(
    ({ volume, users }) => volume === saved.volume && users.some((it) => names.has(it.service)),
  );
  const isSame = ({ users, place: { name } }: UsedCopy) =>
    users.some(
      (user) =>
        saved.users.some((it) => userName(it) === userName(user)) &&
        (user.slot !== undefined || name === saved.node),
    );
  const isOnly = archivesFor(request).filter(({ volume }) => volume === saved.volume).length === 1;
  const home = copies.find(isSame) ?? (isOnly && copies.length === 1 ? copies[0] : undefined);
  const users = home?.users ?? saved.users.filter((user) => serviceOf(snapshot, user));
  return { saved, home, users };
}

/** Chooses a node for each archive. The copies of one replica share a node. An archive without a node is left out. */
function place(
  snapshot: Snapshot,
  matches: readonly Match[],
  present: readonly UsedCopy[],
): ReadonlyMap<Match, Node> {
  const placed = new Map<Match, Node>();
  const keysOf = ({ users, saved }: Match) =>
    users.map((user) => `${userName(user)} ${user.slot ?? saved.node}`);
  const isTaken = (node: Node, match: Match) =>
    [...placed].some(([it, on]) => on === node && it.saved.volume === match.saved.volume);
  for (const match of matches) {
    const node = match.home && livingNode(snapshot, match.home);
    if (node !== undefined && isTaken(node, match))
      throw new ConflictError(
        `several replicas share ${nounOf(match.saved.volume)} on ${nodeName(node)}, and the snapshot has a copy for each`,
      );
    if (node !== undefined) placed.set(match, node);
  }
  for (const group of connected(matches, keysOf)) {
    const homeless = group.filter((match) => !placed.has(match));
    if (homeless.length === 0) continue;
    const isFree = (node: Node) =>
      homeless.every(
        (match) =>
          !isTaken(node, match) &&
          !present.some((it) => it.place.nodeID === node.id && it.volume === match.saved.volume),
      );
    const beside = group.map((match) => placed.get(match)).find((node) => node && isFree(node));
    const node = beside ?? newNode(snapshot, group, present, isFree);
    if (node !== undefined) for (const match of homeless) placed.set(match, node);
  }
  return placed;
}

/** The copy's node. Undefined if it is lost. */
function livingNode(snapshot: Snapshot, { place: { nodeID, name } }: UsedCopy): Node | undefined {
  const node = snapshot.get("node", nodeID);
  if (isExpectedBack(node))
    throw new ConflictError(`${name} does not answer: wait until it is ready or down`);
  return node?.status.state === "ready" ? node : undefined;
}

function newNode(
  snapshot: Snapshot,
  group: readonly [Match, ...Match[]],
  present: readonly UsedCopy[],
  isFree: (node: Node) => boolean,
): Node | undefined {
  const [{ saved }] = group;
  const services = servicesOf(group).flatMap((service) => serviceOf(snapshot, { service }) ?? []);
  const candidates = snapshot
    .list("node")
    .filter((node) => node.status.state === "ready" && node.spec.availability === "active")
    .filter((node) => obstacleOf(node, "") === undefined && isFree(node))
    .filter((node) =>
      services.every(({ spec }) =>
        meetsExpressions(spec.taskTemplate.placement?.constraints, node),
      ),
    );
  // A global service has other files on each node.
  if (services.some(({ spec: { mode } }) => mode.global ?? mode.globalJob))
    return candidates.find((node) => nodeName(node) === saved.node);
  const replicas = new Set(group.flatMap(({ users }) => users.map(userName)));
  const hasOthers = (node: Node) =>
    present.some(
      (it) => it.place.nodeID === node.id && it.users.some((user) => replicas.has(userName(user))),
    );
  const wasWritten = ({ id }: Node) =>
    unfinishedRestores(snapshot).some(({ written }) =>
      written.some(({ nodeID, volume }) => nodeID === id && volume === saved.volume),
    );
  const rankOf = (node: Node) => {
    const hasFiles = hasCopy(node, saved.volume) === true;
    const merits = [hasOthers(node), wasWritten(node), nodeName(node) === saved.node, !hasFiles];
    return [...merits, true].indexOf(true);
  };
  const loadOf = ({ id }: Node) => snapshot.tasksOfNode(id).filter(isWanted).length;
  const [best] = candidates.sort((a, b) => rankOf(a) - rankOf(b) || loadOf(a) - loadOf(b));
  if (best !== undefined || group.every(({ home }) => home === undefined)) return best;
  throw new ConflictError(
    `no other node can take ${nounOf(saved.volume)}: it has to be active, meet the constraints of ${servicesOf(group).join(", ")}, and have no other replica's copy`,
  );
}

function restoredCopy(services: readonly Service[], match: Match, node: Node): RestoredCopy {
  const { volume, resticID, file } = match.saved;
  const mounts = services.flatMap(({ spec }) => spec.taskTemplate.containerSpec.mounts ?? []);
  const { volumeOptions } =
    mounts.find(({ source }) => source === volume) ??
    mounts.find(
      ({ source = "" }) => source.includes("{{") && volume.startsWith(source.split("{{")[0] ?? ""),
    ) ??
    {};
  return {
    volume,
    source: { resticID, file },
    nodeID: node.id,
    users: match.users,
    labels: volumeOptions?.labels ?? {},
    options: volumeOptions?.driverConfig?.options ?? {},
  };
}

/** The services that have their own copies on other nodes, and no task beside a restored one. */
function sparedBy(
  snapshot: Snapshot,
  copies: readonly RestoredCopy[],
  present: readonly UsedCopy[],
): readonly string[] {
  const users = servicesOf(copies);
  return servicesOf(present).filter((name) => {
    const service = serviceOf(snapshot, { service: name });
    if (service === undefined || users.includes(name)) return false;
    const reached = copies.filter(({ volume }) => reaches(service, volume));
    const own = present.filter((copy) => servicesOf([copy]).includes(name));
    const isApart = ({ volume, nodeID }: RestoredCopy) =>
      own.some((copy) => copy.volume === volume) &&
      own.every((copy) => copy.place.nodeID !== nodeID);
    return reached.length > 0 && reached.every(isApart);
  });
}

function checkObstacles(
  snapshot: Snapshot,
  copies: readonly RestoredCopy[],
  stopped: readonly Service[],
): void {
  // A leader of an earlier version would start the services on half a restore.
  const isNeeded = ({ id, spec }: Node) =>
    spec.role === "manager" || copies.some(({ nodeID }) => nodeID === id);
  const old = snapshot
    .list("node")
    .find((node) => isNeeded(node) && node.description?.features?.includes(SNAPSHOTS) !== true);
  if (old !== undefined) throw new ConflictError(`${nodeName(old)} needs Weft 0.10.0 or later`);
  const moved = volumeMoves(snapshot).flatMap(({ volumes }) => volumes);
  const moving = copies.find(({ volume }) => moved.includes(volume));
  if (moving !== undefined)
    throw new ConflictError(`volume ${moving.volume} is moving: try again after the move`);
  const run = snapshot
    .list("task")
    .find(
      (task) =>
        isWanted(task) &&
        !hasEnded(task) &&
        stopped.some(({ id }) => id === task.oneOff?.serviceID),
    );
  if (run !== undefined)
    throw new ConflictError(
      `a command of ${run.oneOff?.serviceAnnotations.name} runs: wait for the end of its 'weft run'`,
    );
}

/**
 * The unfinished restores that this one completes. A half restored volume stays held until a restore has written all of
 * its restore's volumes.
 */
function earlierRestores(snapshot: Snapshot, copies: readonly RestoredCopy[]): readonly Restore[] {
  const hasVolume = (copy: RestoredCopy) => copies.some(({ volume }) => volume === copy.volume);
  const isCovered = (copy: RestoredCopy) =>
    copies.some(
      ({ volume, nodeID }) =>
        volume === copy.volume &&
        (nodeID === copy.nodeID || snapshot.get("node", copy.nodeID)?.status.state !== "ready"),
    );
  const earlier = unfinishedRestores(snapshot).filter((it) => it.copies.some(hasVolume));
  for (const { name, snapshotID, state, copies: own } of earlier) {
    if (state.kind === "running" || !own.every(isCovered))
      throw new ConflictError(
        `another restore of these files is not finished: run ${command("weft", "snapshot", "restore", name, snapshotID)} first`,
      );
  }
  return earlier;
}

function stepOf({ saved, home }: Match, node: Node | undefined): string {
  const archive = `${nounOf(saved.volume)} (${bytesText(saved.bytes)})`;
  if (node === undefined) return `Leave out ${archive} of ${saved.node}: no node can take it.`;
  if (home?.place.nodeID === node.id) return `Replace ${archive} on ${nodeName(node)}.`;
  const lost = home === undefined ? "" : `, and give up the lost copy on ${home.place.name}`;
  return `Write ${archive} to ${nodeName(node)}${lost}.`;
}

/** The lines about the services' other volumes. A replica that moves leaves them behind. */
function leftAlone(
  snapshot: Snapshot,
  services: readonly Service[],
  copies: readonly RestoredCopy[],
  present: readonly UsedCopy[],
): readonly string[] {
  const names = new Set(services.map(({ spec }) => spec.name));
  const isOf = (copy: RestoredCopy, { users }: UsedCopy) =>
    copy.users.some((user) => users.some((it) => userName(it) === userName(user)));
  return present
    .filter((it) => it.users.some(({ service }) => names.has(service)))
    .filter((it) => !copies.some((copy) => copy.volume === it.volume && isOf(copy, it)))
    .map((it) => {
      const isLost = snapshot.get("node", it.place.nodeID)?.status.state !== "ready";
      const verb = isLost && copies.some((copy) => isOf(copy, it)) ? "Give up" : "Keep";
      return `${verb} ${nounOf(it.volume)} on ${it.place.name}, which is not in the snapshot.`;
    });
}
