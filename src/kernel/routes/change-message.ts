/**
 * Translates the frequent lines of `ip -batch` and `bridge -batch` into the rtnetlink messages that these tools would
 * send. From linux/rtnetlink.h, if_link.h, if_addr.h and neighbour.h. Pure.
 */
import { addressBytes } from "../../base/net/ip-address.ts";
import { attribute, hostU32, NLM_F_ACK, request, writeU16, writeU32 } from "../netlink/message.ts";
import { AF_INET, AF_INET6 } from "../system/sockets.ts";
import {
  AF_BRIDGE,
  IFA_ADDRESS,
  IFA_LOCAL,
  IFF_UP,
  NDA_DST,
  NDA_LLADDR,
  NTF_SELF,
  NUD_NOARP,
  NUD_PERMANENT,
  RT_TABLE_MAIN,
  RTA_DST,
  RTA_GATEWAY,
  RTA_OIF,
  RTA_TABLE,
} from "./rtnetlink.ts";

/** Builds the message for a sequence number. */
export type Change = (sequence: number) => Buffer;
/** The kernel's index of a link. 0 if it does not exist. */
export type IndexOf = (link: string) => number;

const NLM_F_REPLACE = 0x100;
const NLM_F_EXCL = 0x200;
const NLM_F_CREATE = 0x400;
/** Netlink flags for each verb. */
const FLAGS_OF: Readonly<Record<string, number>> = {
  add: NLM_F_CREATE | NLM_F_EXCL,
  replace: NLM_F_CREATE | NLM_F_REPLACE,
  set: 0,
  delete: 0,
};

/** Message types for adding. The type for deleting is the next number. */
const RTM_NEWLINK = 16;
const RTM_NEWADDR = 20;
const RTM_NEWROUTE = 24;
const RTM_NEWNEIGH = 28;

const IFA_F_NODAD = 2;
const RTN_UNICAST = 1;
const RTNH_F_ONLINK = 4;
const NTF_MASTER = 4;
const SCOPES: Readonly<Record<string, number>> = { global: 0, link: 253 };
/** A deletion without a scope matches routes of any scope. */
const ANY_SCOPE = 255;

/** Words of a line with a value, and words without. */
const NAMED = ["dev", "via", "table", "proto", "scope", "lladdr", "dst", "nud"];
const ALONE = ["up", "onlink", "nodad", "self", "master", "permanent", "static"];

interface Line {
  readonly verb: string;
  readonly subject: string;
  readonly named: ReadonlyMap<string, string>;
  readonly alone: ReadonlySet<string>;
  readonly index: number;
}

interface Message {
  /** RTM_NEW… */
  readonly type: number;
  readonly body: readonly Buffer[];
}

const MESSAGES: Readonly<Record<string, (line: Line) => Message | undefined>> = {
  link: linkMessage,
  address: addressMessage,
  route: routeMessage,
  neighbour: neighbourMessage,
  fdb: entryMessage,
};

/** Undefined for a line that only the tool can execute. "no link" if the line's link does not exist. */
export function changeOf(text: string, indexOf: IndexOf): Change | "no link" | undefined {
  const [object = "", verb = "", subject = "", ...rest] = text.split(" ");
  const flags = FLAGS_OF[verb];
  const words = wordsOf(rest);
  if (flags === undefined || words === undefined) return undefined;
  const index = indexOf(object === "link" ? subject : (words.named.get("dev") ?? ""));
  if (index === 0) return "no link";
  const message = MESSAGES[object]?.({ verb, subject, ...words, index });
  if (message === undefined) return undefined;
  const type = message.type + (verb === "delete" ? 1 : 0);
  return (sequence) => request(type, flags | NLM_F_ACK, sequence, message.body);
}

function wordsOf(words: readonly string[]): Pick<Line, "named" | "alone"> | undefined {
  const named = new Map<string, string>();
  const alone = new Set<string>();
  for (let at = 0; at < words.length; at++) {
    const word = words[at] ?? "";
    if (ALONE.includes(word)) alone.add(word);
    else if (NAMED.includes(word)) named.set(word, words[++at] ?? "");
    else return undefined;
  }
  return { named, alone };
}

function linkMessage({ verb, index, named, alone }: Line): Message | undefined {
  const isUp = verb === "set" && alone.has("up") && alone.size === 1;
  if (named.size > 0 || !(isUp || (verb === "delete" && alone.size === 0))) return undefined;
  const structure = Buffer.alloc(16);
  writeU32(structure, index, 4);
  if (isUp) {
    writeU32(structure, IFF_UP, 8);
    writeU32(structure, IFF_UP, 12);
  }
  return { type: RTM_NEWLINK, body: [structure] };
}

function addressMessage({ subject, index, named, alone }: Line): Message | undefined {
  const network = networkOf(subject);
  const scope = SCOPES[named.get("scope") ?? "global"];
  if (network === undefined || scope === undefined) return undefined;
  const flags = alone.has("nodad") ? IFA_F_NODAD : 0;
  const structure = Buffer.from([network.family, network.length, flags, scope, 0, 0, 0, 0]);
  writeU32(structure, index, 4);
  const { address } = network;
  return {
    type: RTM_NEWADDR,
    body: [structure, attribute(IFA_LOCAL, address), attribute(IFA_ADDRESS, address)],
  };
}

function routeMessage({ verb, subject, index, named, alone }: Line): Message | undefined {
  const via = named.has("via") ? networkOf(named.get("via") ?? "") : undefined;
  const network = subject === "default" ? via && { ...via, length: 0 } : networkOf(subject);
  const table = Number(named.get("table") ?? RT_TABLE_MAIN);
  const protocol = Number(named.get("proto"));
  const scope = SCOPES[named.get("scope") ?? "global"];
  if (network === undefined || scope === undefined || !(protocol > 0)) return undefined;
  if (named.has("via") !== (via !== undefined)) return undefined;
  const isGone = verb === "delete";
  const structure = Buffer.alloc(12);
  structure.set([network.family, network.length, 0, 0, table < 256 ? table : 0, protocol]);
  structure[6] = isGone && !named.has("scope") ? ANY_SCOPE : scope;
  structure[7] = isGone ? 0 : RTN_UNICAST;
  writeU32(structure, alone.has("onlink") ? RTNH_F_ONLINK : 0, 8);
  return {
    type: RTM_NEWROUTE,
    body: [
      structure,
      ...(network.length === 0 ? [] : [attribute(RTA_DST, network.address)]),
      ...(via === undefined ? [] : [attribute(RTA_GATEWAY, via.address)]),
      hostU32(RTA_OIF, index),
      hostU32(RTA_TABLE, table),
    ],
  };
}

function neighbourMessage({ subject, index, named }: Line): Message | undefined {
  const network = networkOf(subject);
  if (network === undefined || (named.get("nud") ?? "permanent") !== "permanent") return undefined;
  const mac = named.get("lladdr");
  return {
    type: RTM_NEWNEIGH,
    body: [
      neighbour(network.family, index, NUD_PERMANENT, 0),
      attribute(NDA_DST, network.address),
      ...(mac === undefined ? [] : [attribute(NDA_LLADDR, bytesOfMac(mac))]),
    ],
  };
}

/** An entry of a bridge, or of a tunnel with its remote address. */
function entryMessage({ subject, index, named, alone }: Line): Message | undefined {
  const to = named.has("dst") ? networkOf(named.get("dst") ?? "") : undefined;
  if (named.has("dst") !== (to !== undefined)) return undefined;
  const state = alone.has("static") ? NUD_NOARP : NUD_PERMANENT;
  const owner = alone.has("master") ? NTF_MASTER : NTF_SELF;
  return {
    type: RTM_NEWNEIGH,
    body: [
      neighbour(AF_BRIDGE, index, state, owner),
      attribute(NDA_LLADDR, bytesOfMac(subject)),
      ...(to === undefined ? [] : [attribute(NDA_DST, to.address)]),
    ],
  };
}

function neighbour(family: number, index: number, state: number, flags: number): Buffer {
  const structure = Buffer.alloc(12);
  structure[0] = family;
  writeU32(structure, index, 4);
  writeU16(structure, state, 8);
  structure[10] = flags;
  return structure;
}

function networkOf(text: string) {
  const [name = "", length] = text.split("/");
  const address = addressBytes(name);
  if (address === undefined) return undefined;
  const family = address.length === 4 ? AF_INET : AF_INET6;
  return { family, address, length: length === undefined ? address.length * 8 : Number(length) };
}

function bytesOfMac(mac: string): Buffer {
  return Buffer.from(mac.replaceAll(":", ""), "hex");
}
