/** Asks nftables in this process' network namespace for one number (linux/netfilter/nf_tables.h). */

import { find, messagesIn, request } from "../netlink/message.ts";
import { NETLINK_NETFILTER, openNetlinkSocket } from "../netlink/netlink-socket.ts";
import { CallError, libc } from "../system/libc.ts";
import { MSG_DONTWAIT } from "../system/sockets.ts";

const NFNL_SUBSYS_NFTABLES = 10;
/** struct nfgenmsg. */
const GENERIC_BYTES = 4;
const ANSWER_BYTES = 1_024;

interface Question {
  readonly type: number;
  readonly family?: number;
  readonly attributes?: readonly Buffer[];
  /** The message and its attribute that have the number. */
  readonly answer: { readonly type: number; readonly attribute: number };
}

/** Undefined if the kernel's answer lacks the number. */
export function askForNumber(question: Question): number | undefined {
  const answer = answerTo(question);
  for (const { type, body } of messagesIn(answer)) {
    if (type !== ((NFNL_SUBSYS_NFTABLES << 8) | question.answer.type)) continue;
    const attributes = { at: body.at + GENERIC_BYTES, end: body.end };
    const found = find(answer, attributes, question.answer.attribute);
    if (found !== undefined) return answer.readUInt32BE(found.at);
  }
  return undefined;
}

function answerTo({ type, family = 0, attributes = [] }: Question): Buffer {
  const library = libc();
  const fd = openNetlinkSocket(library, NETLINK_NETFILTER);
  try {
    const parts = [Buffer.from([family, 0, 0, 0]), ...attributes];
    const sent = library.send(fd, request((NFNL_SUBSYS_NFTABLES << 8) | type, 0, 1, parts), 0);
    if (sent < 0) throw new CallError("cannot ask nftables", sent);
    // The kernel has answered when `send` returns.
    const answer = Buffer.alloc(ANSWER_BYTES);
    const length = library.recv(fd, answer, MSG_DONTWAIT);
    if (length < 0) throw new CallError("cannot read nftables' answer", length);
    return answer.subarray(0, length);
  } finally {
    library.close(fd);
  }
}
