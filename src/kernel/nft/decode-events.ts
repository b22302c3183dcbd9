/** Decodes what nftables' events are about (linux/netfilter/nf_tables.h). It skips their content. Pure. */

import { find, type Message, messagesIn, type Span } from "../netlink/message.ts";
import { NFNL_SUBSYS_NFTABLES } from "./nfnetlink.ts";

export type NftEvent =
  | NftChange
  /** The last event of a transaction, with the kernel's number for it. */
  | { readonly kind: "generation"; readonly generation: number };

export type NftChange = {
  /** With its family, as "inet weft". */
  readonly table: string;
} & (
  | { readonly kind: "table"; readonly isDeleted: boolean }
  /** A chain, or one of its rules. */
  | { readonly kind: "chain"; readonly chain: string }
  /** A set, its elements, a stateful object or a flowtable. */
  | { readonly kind: "object" }
);

const NFT_MSG_NEWTABLE = 0;
const NFT_MSG_NEWGEN = 15;
/** struct nfgenmsg, which begins with the family. */
const GENERIC_BYTES = 4;
/** The first attribute of every object is the name of its table. */
const NFTA_TABLE = 1;
const NFTA_CHAIN_NAME = 3;
const NFTA_RULE_CHAIN = 2;
const NFTA_GEN_ID = 1;

/** The types NFT_MSG_NEW, DEL and DESTROY of each object. Linux 6.3 has added DESTROY, and reports deletions with it too. */
const TYPES = {
  table: [0, 2, 26],
  chain: [3, 5, 27],
  rule: [6, 8, 28],
  set: [9, 11, 29],
  element: [12, 14, 30],
  stateful: [18, 20, 31],
  flowtable: [22, 24, 32],
};
const OBJECTS: ReadonlyMap<number, string> = new Map(
  Object.entries(TYPES).flatMap(([object, types]) => types.map((type) => [type, object])),
);

/** By NFPROTO number. */
const FAMILIES: ReadonlyMap<number | undefined, string> = new Map([
  [1, "inet"],
  [2, "ip"],
  [3, "arp"],
  [5, "netdev"],
  [7, "bridge"],
  [10, "ip6"],
]);

/** Leaves out messages that are unknown or incomplete. */
export function* nftEventsIn(bytes: Buffer): Generator<NftEvent> {
  for (const message of messagesIn(bytes)) {
    const event = eventOf(bytes, message);
    if (event !== undefined) yield event;
  }
}

function eventOf(bytes: Buffer, message: Message): NftEvent | undefined {
  if (message.type >> 8 !== NFNL_SUBSYS_NFTABLES) return undefined;
  const type = message.type & 0xff;
  const attributes = { at: message.body.at + GENERIC_BYTES, end: message.body.end };
  if (type === NFT_MSG_NEWGEN) return generationIn(bytes, attributes);
  const object = OBJECTS.get(type);
  const family = FAMILIES.get(bytes[message.body.at]);
  const name = nameIn(bytes, attributes, NFTA_TABLE);
  if (object === undefined || family === undefined || name === undefined) return undefined;
  const table = `${family} ${name}`;
  if (object === "table") return { kind: "table", table, isDeleted: type !== NFT_MSG_NEWTABLE };
  if (object !== "chain" && object !== "rule") return { kind: "object", table };
  const chain = nameIn(bytes, attributes, object === "chain" ? NFTA_CHAIN_NAME : NFTA_RULE_CHAIN);
  return chain === undefined ? undefined : { kind: "chain", table, chain };
}

function generationIn(bytes: Buffer, attributes: Span): NftEvent | undefined {
  const value = find(bytes, attributes, NFTA_GEN_ID);
  if (value === undefined || value.end - value.at !== 4) return undefined;
  return { kind: "generation", generation: bytes.readUInt32BE(value.at) };
}

/** Removes the final zero. */
function nameIn(bytes: Buffer, attributes: Span, type: number): string | undefined {
  const value = find(bytes, attributes, type);
  return value && bytes.toString("utf8", value.at, value.end - 1);
}
