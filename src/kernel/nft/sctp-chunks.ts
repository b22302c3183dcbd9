/** Matches SCTP packets by their first chunk. `sctp chunk` would find any chunk, but needs Linux 5.14 and nftables 1.0. */

/** RFC 9260 §3.2. */
export const CHUNK_TYPES = { init: 1, heartbeat: 4, abort: 6 } as const;
/** The byte after the common header. */
const FIRST_TYPE = "meta l4proto sctp @th,96,8";

type Chunk = keyof typeof CHUNK_TYPES;

export function beginsWith(chunk: Chunk): string {
  return `${FIRST_TYPE} == ${CHUNK_TYPES[chunk]}`;
}

export function beginsWithout(chunk: Chunk): string {
  return `${FIRST_TYPE} != ${CHUNK_TYPES[chunk]}`;
}
