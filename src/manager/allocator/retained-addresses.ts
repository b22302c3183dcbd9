/**
 * Keeps a released address for its last owner while a node may still send that owner's clients there. A node in the
 * state `unknown` forwards with the mesh that it had when its daemon went away. So it retains only the addresses of that
 * time. A node that is down sends nothing, and retains none.
 *
 * The record is in memory. A new leader knows only the addresses that are in use when it begins.
 */

import { nodeStateOf } from "../../shared/cluster/nodes/node-state.ts";
import type { Node } from "../../shared/cluster/objects.ts";
import type { KeptSnapshot, ObjectsByKind } from "../store/store.ts";
import { type Addresses, addressesOf, type Holder } from "./object-addresses.ts";

/** A service by its name, because its clients also belong to a new service of that name. Users' containers are one owner. */
export type Owner = `service ${string}` | "containers" | "nodes";

export interface Retention {
  readonly owner: Owner;
  readonly nodeIDs: ReadonlySet<string>;
}

/** The IPv4 addresses of a network, as numbers. Some may still be in use. */
export type RetainedAddresses = ReadonlyMap<number, readonly Retention[]>;

const OWNERS: { readonly [K in Holder]: (object: ObjectsByKind[K]) => Owner } = {
  service: ({ spec }) => `service ${spec.name}`,
  task: ({ serviceAnnotations }) => `service ${serviceAnnotations.name}`,
  attachment: () => "containers",
};

export class AbsentNodes {
  /** The cluster at the time when each node became absent. */
  #known = new Map<string, KeptSnapshot>();

  follow(now: KeptSnapshot): void {
    const absent = now.list("node").filter(forwardsByOldMesh);
    this.#known = new Map(absent.map(({ id }) => [id, this.#known.get(id) ?? now]));
  }

  /** By network. It reads only the objects that have changed during an absence. */
  retainedIn(now: KeptSnapshot): ReadonlyMap<string, RetainedAddresses> {
    const networks = new Map<string, Map<number, readonly Retention[]>>();
    for (const [known, absent] of Map.groupBy(this.#known, ([, snapshot]) => snapshot)) {
      const nodeIDs = new Set(absent.map(([nodeID]) => nodeID));
      for (const kind of ["service", "task", "attachment"] as const) {
        for (const { owner, addresses } of formerHolders(kind, now, known)) {
          for (const [networkID, address] of addresses) {
            const retained = networks.get(networkID) ?? new Map<number, readonly Retention[]>();
            retained.set(address, [...(retained.get(address) ?? []), { owner, nodeIDs }]);
            networks.set(networkID, retained);
          }
        }
      }
    }
    return networks;
  }
}

function formerHolders<K extends Holder>(
  kind: K,
  now: KeptSnapshot,
  known: KeptSnapshot,
): readonly { readonly owner: Owner; readonly addresses: Addresses }[] {
  return now.changesSince(kind, known).flatMap(({ old }) => {
    try {
      return old ? [{ owner: OWNERS[kind](old), addresses: addressesOf[kind](old) }] : [];
    } catch {
      // `Usage` reports an object that cannot be read. It counts as using nothing.
      return [];
    }
  });
}

function forwardsByOldMesh(node: Node): boolean {
  // A damaged node has no status.
  const kind = node.status && nodeStateOf(node).kind;
  return kind === "reconnecting" || kind === "daemon away";
}
