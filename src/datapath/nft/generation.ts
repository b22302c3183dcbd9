/**
 * The kernel numbers nftables' transactions in each network namespace (linux/netfilter/nf_tables.h). While the number is
 * the same, tables need not be read again. Reading the number takes a thousandth of the time.
 */
import { CallError, libc } from "../../base/libc.ts";
import { MSG_DONTWAIT } from "../../base/sockets.ts";
import { find, messagesIn, request } from "../netlink/message.ts";
import { NETLINK_NETFILTER, openNetlinkSocket } from "../netlink/netlink-socket.ts";
import type { Nft } from "./nft.ts";

const NFNL_SUBSYS_NFTABLES = 10;
const NFT_MSG_NEWGEN = 15;
const NFT_MSG_GETGEN = 16;
const NFTA_GEN_ID = 1;
/** struct nfgenmsg. */
const GENERIC_BYTES = 4;
const ANSWER_BYTES = 1_024;

/** The number of the last transaction in the network namespace of this process. */
export function rulesetGeneration(): number {
  const library = libc();
  const fd = openNetlinkSocket(library, NETLINK_NETFILTER);
  try {
    const type = (NFNL_SUBSYS_NFTABLES << 8) | NFT_MSG_GETGEN;
    const sent = library.send(fd, request(type, 0, 1, [Buffer.alloc(GENERIC_BYTES)]), 0);
    if (sent < 0) throw new CallError("cannot ask for nftables' generation", sent);
    // The kernel has answered when `send` returns.
    const answer = Buffer.alloc(ANSWER_BYTES);
    const length = library.recv(fd, answer, MSG_DONTWAIT);
    if (length < 0) throw new CallError("cannot read nftables' generation", length);
    return generationIn(answer.subarray(0, length));
  } finally {
    library.close(fd);
  }
}

function generationIn(answer: Buffer): number {
  for (const { type, body } of messagesIn(answer)) {
    if (type !== ((NFNL_SUBSYS_NFTABLES << 8) | NFT_MSG_NEWGEN)) continue;
    const found = find(answer, { at: body.at + GENERIC_BYTES, end: body.end }, NFTA_GEN_ID);
    if (found !== undefined) return answer.readUInt32BE(found.at);
  }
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
