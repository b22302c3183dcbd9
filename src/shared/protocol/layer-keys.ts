/**
 * Short names for the layers that a node has, so that a sender can leave them out. An Engine reuses a layer only on top of
 * the same lower layers, so a key covers those too.
 */
import { hash } from "node:crypto";

/** 60 bits. A false match only fails one attempt. */
const KEY_LENGTH = 10;
/** A request names so many layers at most. They fit into the 16 KiB that Node.js allows for headers. */
export const LAYER_KEYS_MAX = 1_200;

/** `diffIDs` are the digests of an image's uncompressed layers, the lowest first. */
export function layerKeysOf(diffIDs: readonly string[]): readonly string[] {
  let chain = "";
  return diffIDs.map((diffID) => {
    chain = hash("sha256", `${chain} ${diffID}`, "base64url");
    return chain.slice(0, KEY_LENGTH);
  });
}

/** The number of the image's lowest layers that a node with these keys has. */
export function sharedLayers(diffIDs: readonly string[], keys: readonly string[]): number {
  const held = new Set(keys);
  return layerKeysOf(diffIDs).findLastIndex((key) => held.has(key)) + 1;
}
