/**
 * Asks the kernel for the elements of a set in a table of the family inet (linux/netfilter/nf_tables.h). For each part of
 * its answer, the kernel walks the set from the start. So the time grows with the square of the set's size.
 */

import { constants } from "node:os";
import { dumpAside } from "../netlink/dump.ts";
import { attribute, NLM_F_DUMP, request } from "../netlink/message.ts";
import { NETLINK_NETFILTER, openNetlinkSocket } from "../netlink/netlink-socket.ts";
import { CallError, libc } from "../system/libc.ts";
import {
  NFNL_SUBSYS_NFTABLES,
  NFPROTO_INET,
  NFT_MSG_GETSETELEM,
  NFTA_SET_ELEM_LIST_SET,
  NFTA_SET_ELEM_LIST_TABLE,
} from "./nfnetlink.ts";

/** Other programs may change rules during a list. */
const ATTEMPTS_MAX = 5;

/** The parts of the kernel's answer. A missing set has no elements. The system calls run on other threads. */
export async function dumpSet(table: string, set: string): Promise<readonly Buffer[]> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const parts = await dumpOnce(table, set);
    if (parts !== undefined) return parts;
  }
  throw new CallError(`set ${set} changes while it is read`, 0);
}

/** Undefined if the set was changed meanwhile. */
async function dumpOnce(table: string, set: string): Promise<readonly Buffer[] | undefined> {
  const fd = openNetlinkSocket(libc(), NETLINK_NETFILTER);
  try {
    const message = questionFor(table, set);
    const asked = { message, what: `the set ${set}`, emptyErrnos: [constants.errno.ENOENT] };
    const parts: Buffer[] = [];
    for await (const { bytes, isInterrupted } of dumpAside(fd, asked)) {
      if (isInterrupted) return undefined;
      // A copy, because a part may fill little of its buffer.
      parts.push(Buffer.from(bytes));
    }
    return parts;
  } finally {
    libc().close(fd);
  }
}

function questionFor(table: string, set: string): Buffer {
  const text = (kind: number, value: string) => attribute(kind, Buffer.from(`${value}\0`));
  return request((NFNL_SUBSYS_NFTABLES << 8) | NFT_MSG_GETSETELEM, NLM_F_DUMP, 1, [
    Buffer.from([NFPROTO_INET, 0, 0, 0]),
    text(NFTA_SET_ELEM_LIST_TABLE, table),
    text(NFTA_SET_ELEM_LIST_SET, set),
  ]);
}
