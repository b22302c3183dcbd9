/** The first fields of every object in Docker's JSON. */
import type { ObjectMeta } from "../../../shared/cluster/objects.ts";

export function encodeMeta(object: ObjectMeta & { readonly id: string }) {
  return {
    ID: object.id,
    Version: { Index: object.version.index },
    CreatedAt: object.createdAt,
    UpdatedAt: object.updatedAt,
  };
}

/** Encodes a job's iteration like a version. The first iteration is empty. */
export function encodeIteration(index: number) {
  return index === 0 ? {} : { Index: index };
}
