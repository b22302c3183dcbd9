/**
 * Encodes changes of set elements and questions for single elements, in tables of the family inet
 * (linux/netfilter/nf_tables.h). The same bytes can go to many network namespaces. Pure.
 */
import { attribute, NLM_F_CREATE, nested, networkU32, request } from "../netlink/message.ts";
import { AF_UNSPEC } from "../system/sockets.ts";
import * as nf from "./nfnetlink.ts";
import type { NftTransaction } from "./transaction.ts";

/** A list of elements has at most 64 KiB. Larger transactions are left to libnftables. */
const ELEMENTS_MAX = 500;
const GOTO = "goto ";
const NFT_GOTO = -4 >>> 0;
/** A socket has one request at a time, so all have the same number. */
export const SEQUENCE = 1;

/** The kernel's form of one part of a key or value. Its length is a multiple of four. */
export type EncodePart = (text: string) => Buffer;

export interface ElementName {
  readonly table: string;
  readonly set: string;
  readonly key: string;
}

type Element = readonly [key: string, value: string];

/** Undefined unless the transaction changes only elements, and few of them. */
export function batchOf(transaction: NftTransaction, encode: EncodePart): Buffer | undefined {
  const messages: Buffer[] = [];
  let count = 0;
  for (const command of transaction) {
    if (command.kind !== "elements.add" && command.kind !== "elements.delete") return undefined;
    const [type, elements] =
      command.kind === "elements.add"
        ? [nf.NFT_MSG_NEWSETELEM, command.elements]
        : [nf.NFT_MSG_DELSETELEM, command.keys.map((key): Element => [key, ""])];
    count += elements.length;
    if (count > ELEMENTS_MAX) return undefined;
    messages.push(messageOf(type, command, elements, encode));
  }
  return Buffer.concat([edge(nf.NFNL_MSG_BATCH_BEGIN), ...messages, edge(nf.NFNL_MSG_BATCH_END)]);
}

/** The kernel answers with the element, or with ENOENT. */
export function lookupOf(element: ElementName, encode: EncodePart): Buffer {
  return messageOf(nf.NFT_MSG_GETSETELEM, element, [[element.key, ""]], encode);
}

function edge(type: number): Buffer {
  return request(type, 0, SEQUENCE, [Buffer.of(AF_UNSPEC, 0, 0, nf.NFNL_SUBSYS_NFTABLES)]);
}

function messageOf(
  type: number,
  { table, set }: Omit<ElementName, "key">,
  elements: readonly Element[],
  encode: EncodePart,
): Buffer {
  const list = elements.map(([key, value]) =>
    nested(nf.NFTA_LIST_ELEM, [
      nested(nf.NFTA_SET_ELEM_KEY, [dataOf(key, encode)]),
      ...(value === "" ? [] : [nested(nf.NFTA_SET_ELEM_DATA, [dataOf(value, encode)])]),
    ]),
  );
  const flags = type === nf.NFT_MSG_NEWSETELEM ? NLM_F_CREATE : 0;
  return request((nf.NFNL_SUBSYS_NFTABLES << 8) | type, flags, SEQUENCE, [
    Buffer.of(nf.NFPROTO_INET, 0, 0, 0),
    nameOf(nf.NFTA_SET_ELEM_LIST_TABLE, table.slice("inet ".length)),
    nameOf(nf.NFTA_SET_ELEM_LIST_SET, set),
    nested(nf.NFTA_SET_ELEM_LIST_ELEMENTS, list),
  ]);
}

function dataOf(text: string, encode: EncodePart): Buffer {
  if (!text.startsWith(GOTO))
    return attribute(nf.NFTA_DATA_VALUE, Buffer.concat(text.split(" . ").map(encode)));
  return nested(nf.NFTA_DATA_VERDICT, [
    networkU32(nf.NFTA_VERDICT_CODE, NFT_GOTO),
    nameOf(nf.NFTA_VERDICT_CHAIN, text.slice(GOTO.length)),
  ]);
}

function nameOf(type: number, name: string): Buffer {
  return attribute(type, Buffer.from(`${name}\0`));
}
