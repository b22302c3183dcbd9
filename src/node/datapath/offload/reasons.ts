/** The reasons for which a packet leaves the programs of flow offload, and their counts. */

import type { ReasonCount } from "../../../base/metrics/meters.ts";
import type { Programs } from "../../../kernel/bpf/programs.ts";
import { readU32, readU64 } from "../../../kernel/system/byte-order.ts";
import { REASONS } from "../../../shared/mesh/offload-reasons.ts";

const NAMES = Object.keys(REASONS);
const KEY_BYTES = 4;
const COUNT_BYTES = 8;

/** Reads the map `reasons`, which has a count for each processor. */
export function readReasons(
  kernel: Programs,
  map: number,
  path: "ports" | "overlays",
): readonly ReasonCount[] {
  const sizes = { key: KEY_BYTES, value: kernel.processors * COUNT_BYTES };
  return kernel.entries(map, sizes).map(([key, value]) => {
    let packets = 0;
    for (let at = 0; at < value.length; at += COUNT_BYTES) packets += readU64(value, at);
    return { path, reason: NAMES[readU32(key, 0)] ?? "", packets };
  });
}
