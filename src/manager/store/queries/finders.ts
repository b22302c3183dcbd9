/**
 * Finds objects as Docker does: by full ID, then by full name without case, then by ID prefix. An ambiguous prefix is
 * refused. Unlike in Docker, the name of any other object is no prefix.
 */
import { InvalidParameterError, NotFoundError } from "../../../base/errors.ts";
import type {
  Cluster,
  Network,
  Node,
  PayloadKind,
  Service,
  Task,
  Volume,
} from "../../../shared/cluster/objects.ts";
import { stackOf } from "../../../shared/cluster/services/start-order.ts";
import { taskName } from "../../../shared/cluster/tasks/task-names.ts";
import { hasVolume } from "../../../shared/cluster/volumes/local-volumes.ts";
import { isHiddenRecord } from "../records/hidden-secrets.ts";
import type { Kind, ObjectsByKind, Snapshot } from "../store.ts";
import { isListed } from "./payload-versions.ts";

export function findService(snapshot: Snapshot, reference: string): Service {
  return find(snapshot, "service", reference, (service) => [service.spec.name]);
}

export function findNode(snapshot: Snapshot, reference: string): Node {
  return find(snapshot, "node", reference, (node) => [
    node.description?.hostname ?? "",
    node.spec.name ?? "",
  ]);
}

export function findTask(snapshot: Snapshot, reference: string): Task {
  return find(snapshot, "task", reference, (task) => [taskName(task)]);
}

export function findNetwork(snapshot: Snapshot, reference: string): Network {
  return find(snapshot, "network", reference, (network) => [network.spec.name]);
}

/** For a node that knows only some of the networks. */
export function findNetworkAmong(
  networks: readonly Network[],
  reference: string,
  snapshot: Snapshot | undefined,
): Network {
  return (
    networks.find(({ id }) => id === reference) ??
    findAmong("network", networks, reference, (network) => [network.spec.name], snapshot)
  );
}

/** An old version is found only by its full ID. */
export function findPayload<K extends PayloadKind>(
  snapshot: Snapshot,
  kind: K,
  reference: string,
): ObjectsByKind[K] {
  const found = snapshot.get(kind, reference);
  if (found !== undefined && !isHiddenRecord(found)) return found;
  const current = snapshot.list(kind).filter((payload) => isListed(payload));
  return findAmong<ObjectsByKind[K]>(kind, current, reference, ({ spec }) => [spec.name], snapshot);
}

export function findVolume(snapshot: Snapshot, reference: string): Volume {
  return find(snapshot, "volume", reference, (volume) => [volume.spec.name]);
}

/** The store's only cluster. Undefined before it is created. */
export function findCluster(snapshot: Snapshot): Cluster | undefined {
  return snapshot.list("cluster")[0];
}

/** The network of published ports. Undefined if it was removed. */
export function findIngressNetwork(snapshot: Snapshot): Network | undefined {
  return snapshot.list("network").find((network) => network.spec.ingress);
}

function find<K extends Exclude<Kind, "cluster">>(
  snapshot: Snapshot,
  kind: K,
  reference: string,
  namesOf: (object: ObjectsByKind[K]) => readonly string[],
): ObjectsByKind[K] {
  return (
    snapshot.get(kind, reference) ??
    findAmong(kind, snapshot.list(kind), reference, namesOf, snapshot)
  );
}

/** Whether anything in the cluster has this name. A short name such as `db` begins some ID by chance. */
export function isName(snapshot: Snapshot | undefined, text: string): boolean {
  if (snapshot === undefined) return false;
  const kinds = ["service", "node", "network", "secret", "config", "volume"] as const;
  return (
    kinds.some((kind) => snapshot.list(kind).some(({ spec }) => spec.name === text)) ||
    snapshot.list("service").some(({ spec }) => stackOf(spec) === text) ||
    snapshot
      .list("node")
      .some((node) => node.description?.hostname === text || hasVolume(node, text) === true)
  );
}

/** A worker has no snapshot, and knows only the names of `objects`. */
export function findAmong<Found extends { readonly id: string }>(
  kind: Kind,
  objects: readonly Found[],
  reference: string,
  namesOf: (object: Found) => readonly string[],
  snapshot?: Snapshot,
): Found {
  if (reference === "") throw new NotFoundError(`${kind} ${reference} not found`);
  const wanted = reference.toLowerCase();
  const named = objects.filter((object) =>
    namesOf(object).some((name) => name.toLowerCase() === wanted),
  );
  const matches =
    named.length > 0 || isName(snapshot, reference)
      ? named
      : objects.filter(({ id }) => id.startsWith(reference));
  const [match] = matches;
  if (match === undefined) throw new NotFoundError(`${kind} ${reference} not found`);
  if (matches.length > 1) {
    throw new InvalidParameterError(
      `${kind} ${reference} is ambiguous (${matches.length} matches found)`,
    );
  }
  return match;
}
