/** The copies of volumes that services use, and how a snapshot treats each. Pure. */
import { LABELS } from "../../shared/cluster/labels/label-table.ts";
import { meetsExpressions } from "../../shared/cluster/nodes/constraints.ts";
import { nodeStateOf } from "../../shared/cluster/nodes/node-state.ts";
import type { Node, Service, VolumePlace } from "../../shared/cluster/objects.ts";
import { isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { contentOf, JOB_SLOT } from "../../shared/cluster/volumes/copy-records.ts";
import {
  directoriesOn,
  followsVolumes,
  hasCopy,
  isFileOn,
  isInMemory,
  isLocalVolume,
  isSharedOn,
} from "../../shared/cluster/volumes/local-volumes.ts";
import { copiesOf, copyOn, isUsersCopy } from "../local-volumes/copies.ts";
import { isWorthKeeping } from "../local-volumes/losses.ts";
import { isCopier } from "../local-volumes/move-marks.ts";
import { laterNodeOf } from "../local-volumes/rejoined-hosts.ts";
import { recordsOn } from "../local-volumes/stored-records.ts";
import {
  hasReplica,
  isMountedBy,
  locationOf,
  placedClaims,
  serviceOf,
} from "../local-volumes/volume-claims.ts";
import type { CopyUser } from "../store/records/snapshot-records.ts";
import type { Snapshot } from "../store/store.ts";

/** The methods of a copy. `limited`: a pause of at most 10 s. */
const METHODS = ["limited", "pause", "live"] as const;
export type Method = (typeof METHODS)[number];
export type Treatment = Method | "off" | "cache" | "shared" | "file" | "unused";

export interface UsedCopy {
  readonly volume: string;
  readonly place: VolumePlace;
  readonly users: readonly CopyUser[];
}

export interface TreatedCopy extends UsedCopy {
  readonly treatment: Treatment;
}

/** The copies of one node that are taken at one moment, because services write several of them. */
export interface CopyGroup {
  readonly place: VolumePlace;
  readonly method: Method;
  readonly copies: readonly UsedCopy[];
}

interface Use {
  readonly volume: string;
  readonly place: VolumePlace;
  readonly user: CopyUser;
}

/** The copies with services' data, also lost ones. Stale, diverged and given up copies are no service's data. */
export function usedCopies(snapshot: Snapshot): readonly UsedCopy[] {
  const written = [...claimedUses(snapshot), ...recordedUses(snapshot)];
  const names = new Set(written.map(({ volume }) => volume));
  return asCopies([...written, ...providedUses(snapshot, names)]);
}

/** All copies with their treatment, sorted by volume. They include the copies that a snapshot leaves out. */
export function inventory(snapshot: Snapshot): readonly TreatedCopy[] {
  const used = usedCopies(snapshot).filter(({ place }) => snapshot.get("node", place.nodeID));
  const keys = new Set(used.map(keyOf));
  const others = asCopies(mountedUses(snapshot)).filter((copy) => !keys.has(keyOf(copy)));
  return [
    ...used.map((copy) => ({ ...copy, treatment: treatmentOf(snapshot, copy) })),
    ...others.flatMap((copy) => {
      const treatment = treatmentOf(snapshot, copy);
      return isMethod(treatment) ? [] : { ...copy, treatment };
    }),
    ...asCopies(keptUses(snapshot))
      .filter((copy) => !keys.has(keyOf(copy)) && others.every((it) => keyOf(it) !== keyOf(copy)))
      .map((copy) => ({ ...copy, treatment: "unused" as const })),
  ].sort((a, b) => a.volume.localeCompare(b.volume) || a.place.name.localeCompare(b.place.name));
}

/** The groups of copies. A group gets the strictest method of its services, so no label applies to another service's files. */
export function copyGroups(snapshot: Snapshot): readonly CopyGroup[] {
  const taken = inventory(snapshot).filter(({ treatment }) => isMethod(treatment));
  const keysOf = ({ place, users }: UsedCopy) => users.map((it) => `${place.nodeID} ${it.service}`);
  return connected(taken, keysOf).map((copies) => ({
    place: copies[0].place,
    method: METHODS.find((it) => copies.some(({ treatment }) => treatment === it)) ?? "limited",
    copies,
  }));
}

export function isMethod(treatment: Treatment): treatment is Method {
  return METHODS.some((method) => method === treatment);
}

/** The groups of items that share keys, directly or through others. */
export function connected<Item>(
  items: readonly Item[],
  keysOf: (item: Item) => readonly string[],
): readonly (readonly [Item, ...Item[]])[] {
  let groups: { keys: ReadonlySet<string>; items: readonly Item[] }[] = [];
  for (const item of items) {
    const own = new Set(keysOf(item));
    const joined = groups.filter(({ keys }) => !keys.isDisjointFrom(own));
    const keys = joined.reduce((all, group) => all.union(group.keys), own);
    const members = [...joined.flatMap((group) => group.items), item];
    groups = [...groups.filter((group) => !joined.includes(group)), { keys, items: members }];
  }
  return groups.map((group) => group.items as readonly [Item, ...Item[]]);
}

function treatmentOf(snapshot: Snapshot, { volume, place, users }: UsedCopy): Treatment {
  const node = snapshot.get("node", place.nodeID);
  if (isSharedOn(node, volume)) return "shared";
  if (node !== undefined && isFileOn(node, volume)) return "file";
  if (isInMemory(node, volume)) return "cache";
  const wishes = users.map((user) => {
    const labels = serviceOf(snapshot, user)?.spec.labels ?? {};
    return followsVolumes(labels) ? (LABELS.snapshot.of(labels) ?? "limited") : "cache";
  });
  return ([...METHODS, "off"] as const).find((it) => wishes.includes(it)) ?? "cache";
}

function* claimedUses(snapshot: Snapshot): Iterable<Use> {
  for (const { claim, place } of placedClaims(snapshot)) {
    const { volume, service, slot } = claim;
    if (!stillMounts(snapshot, claim, volume)) continue;
    // A user who scales down expects to leave an added replica's data behind.
    if (claim.isAdded === true && !hasReplica(snapshot, claim)) continue;
    // No node lists a volume with a plugin or a network address.
    if (!claim.wasListed && copyOn(snapshot, volume, place.nodeID)?.state === "missing") continue;
    yield { volume, place, user: { service, slot } };
  }
}

/** The claims that outlast their service or its mount, as after `docker stack rm`. */
function* keptUses(snapshot: Snapshot): Iterable<Use> {
  for (const { claim, place } of placedClaims(snapshot)) {
    const { volume, service, slot } = claim;
    const node = snapshot.get("node", place.nodeID);
    if (node && hasCopy(node, volume) === true && !stillMounts(snapshot, claim, volume))
      yield { volume, place, user: { service, slot } };
  }
}

/** The uses that the nodes have recorded. Global services and some jobs make no claims. */
function* recordedUses(snapshot: Snapshot): Iterable<Use> {
  const nodes = snapshot.list("node").filter((node) => isMember(snapshot, node));
  for (const node of nodes) {
    for (const record of recordsOn(node).filter(isWorthKeeping)) {
      const { volume, writers } = record;
      if (contentOf(record) === "shared") continue;
      if (copyOn(snapshot, volume, node.id)?.state !== "unknown") continue;
      for (const { service, slot = JOB_SLOT } of writers) {
        const { placement } = serviceOf(snapshot, { service })?.spec.taskTemplate ?? {};
        const isAllowed = meetsExpressions(placement?.constraints, node);
        if (slot === JOB_SLOT && isAllowed && stillMounts(snapshot, { service }, volume))
          yield { volume, place: locationOf(node), user: { service } };
      }
    }
  }
}

/** The named volumes that no task has written, and that a user has filled for a service. */
function* providedUses(snapshot: Snapshot, written: ReadonlySet<string>): Iterable<Use> {
  for (const { spec } of ownServices(snapshot)) {
    const mounts = (spec.taskTemplate?.containerSpec?.mounts ?? []).filter(isLocalVolume);
    for (const { source: volume = "" } of mounts) {
      const copies = written.has(volume) ? [] : copiesOf(snapshot, volume).filter(isUsersCopy);
      for (const { place, node } of copies)
        if (node && isMember(snapshot, node)) yield { volume, place, user: { service: spec.name } };
    }
  }
}

function* mountedUses(snapshot: Snapshot): Iterable<Use> {
  for (const { id, spec } of ownServices(snapshot)) {
    for (const task of snapshot.tasksOfService(id).filter(isWanted)) {
      const node = snapshot.get("node", task.nodeID ?? "");
      if (node === undefined) continue;
      for (const volume of directoriesOn(node, task))
        yield { volume, place: locationOf(node), user: { service: spec.name } };
    }
  }
}

function ownServices(snapshot: Snapshot): readonly Service[] {
  return snapshot.list("service").filter(({ id }) => !isCopier(snapshot, { serviceID: id }));
}

function stillMounts(snapshot: Snapshot, user: CopyUser, volume: string): boolean {
  const service = serviceOf(snapshot, user);
  return service !== undefined && isMountedBy(service, volume);
}

function isMember(snapshot: Snapshot, node: Node): boolean {
  return nodeStateOf(node).kind !== "left" && laterNodeOf(snapshot, node) === undefined;
}

function asCopies(uses: Iterable<Use>): readonly UsedCopy[] {
  return Array.from(Map.groupBy(uses, keyOf).values(), (group) => {
    const { volume, place } = group[0] as Use;
    const users = new Map(group.map(({ user }) => [userName(user), user]));
    return { volume, place, users: [...users.keys()].sort().flatMap((it) => users.get(it) ?? []) };
  });
}

function keyOf({ volume, place }: Pick<UsedCopy, "volume" | "place">): string {
  return `${place.nodeID} ${volume}`;
}

/** The user's name, as "db.1", or only the service's name. */
export function userName({ service, slot }: CopyUser): string {
  return slot === undefined ? service : `${service}.${slot}`;
}

export function servicesOf(copies: readonly Pick<UsedCopy, "users">[]): readonly string[] {
  return [...new Set(copies.flatMap(({ users }) => users.map(({ service }) => service)))].sort();
}
