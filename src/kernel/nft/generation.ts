/**
 * The kernel numbers nftables' transactions in each network namespace (linux/netfilter/nf_tables.h). While the number is
 * the same, tables need not be read again. Reading the number takes a thousandth of the time.
 */
import { CallError } from "../system/libc.ts";
import type { Nft } from "./nft.ts";
import { askForNumber } from "./question.ts";

const NFT_MSG_NEWGEN = 15;
const NFT_MSG_GETGEN = 16;
const NFTA_GEN_ID = 1;

/** The number of the last transaction in the network namespace of this process. */
export function rulesetGeneration(): number {
  const answer = { type: NFT_MSG_NEWGEN, attribute: NFTA_GEN_ID };
  const generation = askForNumber({ type: NFT_MSG_GETGEN, answer });
  if (generation !== undefined) return generation;
  throw new CallError("the kernel does not number nftables' transactions", 0);
}

interface Reading<T> {
  readonly generation: number;
  readonly value: T;
}

/** The last reading of a part of the ruleset. */
export class LastReading<T> {
  readonly #known = new WeakMap<Nft, Reading<T>>();
  readonly #isKept: (value: T) => boolean;

  /** `isKept`: whether the value may stay in memory. */
  constructor(isKept: (value: T) => boolean = () => true) {
    this.#isKept = isKept;
  }

  /** Calls `read` only if nftables has changed since the last time. */
  async of(nft: Nft, read: () => Promise<T>): Promise<T> {
    // Asked first, so that a change during the reading is noticed the next time.
    const generation = nft.generation?.();
    if (generation === undefined) return await read();
    const known = this.#known.get(nft);
    if (known?.generation === generation) return known.value;
    const value = await read();
    if (this.#isKept(value)) this.#known.set(nft, { generation, value });
    else this.#known.delete(nft);
    return value;
  }
}
