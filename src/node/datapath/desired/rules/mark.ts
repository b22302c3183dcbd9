/**
 * The bits of the packet mark that Weft uses: fourteen for the index of the node that a reply returns through, and a
 * flag for the routing rule. Tailscale and Calico use some of the same bits, so mark-chains.ts hides them from their rules.
 * The other bits stay unchanged.
 */
import { InvalidParameterError } from "../../../../base/errors.ts";
import { NODE_INDEX_BITS, NODE_INDEX_MAX } from "../../../../shared/mesh/mesh.ts";

/** The index has bits 16 to 29, and the flag bit 30. */
const DEFAULT_MARK_SHIFT = 16;
const MARK_SHIFT_MAX = 32 - NODE_INDEX_BITS - 1;

export interface MarkLayout {
  readonly shift: number;
  /** All bits of Weft. */
  readonly mask: number;
  readonly indexMask: number;
  readonly flag: number;
  /** All other bits. */
  readonly others: number;
}

export function markLayout(shift: number = DEFAULT_MARK_SHIFT): MarkLayout {
  if (!Number.isInteger(shift) || shift < 0 || shift > MARK_SHIFT_MAX) {
    throw new InvalidParameterError(
      `invalid mark shift ${shift}: must be from 0 to ${MARK_SHIFT_MAX}`,
    );
  }
  const indexMask = (NODE_INDEX_MAX << shift) >>> 0;
  const flag = (1 << (shift + NODE_INDEX_BITS)) >>> 0;
  const mask = (indexMask | flag) >>> 0;
  return { shift, mask, indexMask, flag, others: ~mask >>> 0 };
}

/** The mark of a reply that returns through this node. */
export function replyMark(layout: MarkLayout, index: number): number {
  return (layout.flag | (index << layout.shift)) >>> 0;
}

/** In the spelling of the rules. */
export function hex(bits: number): string {
  return `0x${bits.toString(16).padStart(8, "0")}`;
}
