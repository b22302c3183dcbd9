/** A digest of objects. It has each object's ID and version, so its cost does not depend on the objects' size. */
import { crc32 } from "node:zlib";
import type { InParts } from "../../base/in-parts.ts";
import type { StoredObject } from "../store/driver.ts";
import { KINDS, type Revision, type Snapshot } from "../store/store.ts";

/** The event loop is free after so many objects. */
const OBJECTS_PER_PART = 5_000;

export interface StoreDigest {
  readonly revision: Revision;
  /** The sum of the objects' checksums, which does not depend on their order. */
  readonly sum: number;
}

/** Managers of different versions compare these. Another formula needs another call between managers. */
export function checksumOf({ kind, object }: StoredObject): number {
  return crc32(`${kind}/${object.id}/${object.version.index}/${object.updatedAt}`);
}

export function* sumOf(snapshot: Snapshot): InParts<number> {
  let sum = 0;
  let count = 0;
  for (const kind of KINDS) {
    for (const object of snapshot.list(kind)) {
      sum += checksumOf({ kind, object } as StoredObject);
      if (++count % OBJECTS_PER_PART === 0) yield;
    }
  }
  return sum;
}
