/** Messages that list UDP entries for a review, and that carry out its verdicts. Pure. */

import { crc32 } from "node:zlib";
import { find, hostU32, NLM_F_DUMP, nested, type Span, u8, uintOf } from "../netlink/message.ts";
import { AF_INET, AF_INET6, IPPROTO_UDP } from "../system/sockets.ts";
import { RETIRED_ZONES, type UDPScope, type UDPVerdict } from "./conntrack.ts";
import * as ct from "./ctnetlink.ts";
import { BY_DESTINATION_PORT, BY_PROTOCOL, portAttribute, status } from "./ctnetlink-messages.ts";
import { type Entry, entryOf, insertionMessage, removalMessage } from "./entries.ts";

/** A retired entry ends after this time, whatever it carries. Resolvers wait no longer for an answer. */
const RETIRED_S = 5;

/** Makes a message with this sequence number. */
export type MessageOf = (sequence: number) => Buffer;

/** Lists that together contain the scope. The kernel walks its table once for each. */
export function listsOfScope(scope: UDPScope): readonly MessageOf[] {
  const filters =
    scope === "all"
      ? [addressedTo("original")]
      : [
          [...addressedTo("original"), ...status(ct.IPS_SRC_NAT, ct.IPS_SRC_NAT)],
          ...[...scope.ports].flatMap((port) => [
            addressedTo("original", port),
            addressedTo("reply", port),
          ]),
        ];
  return filters.flatMap((filter) =>
    [AF_INET, AF_INET6].map(
      (family): MessageOf =>
        (sequence) =>
          ct.message(ct.IPCTNL_MSG_CT_GET, NLM_F_DUMP, sequence, filter, family),
    ),
  );
}

/** Leaves out other protocols before their addresses are decoded. */
export function udpEntryOf(bytes: Buffer, flow: Span): Entry[] {
  const ports = find(bytes, find(bytes, flow, ct.CTA_TUPLE_ORIG), ct.CTA_TUPLE_PROTO);
  if (uintOf(bytes, find(bytes, ports, ct.CTA_PROTO_NUM)) !== IPPROTO_UDP) return [];
  return entryOf(bytes, flow);
}

/** Whether a listed entry is retired. */
export function isRetired(bytes: Buffer, flow: Span): boolean {
  const zone = find(bytes, find(bytes, flow, ct.CTA_TUPLE_ORIG), ct.CTA_TUPLE_ZONE);
  return uintOf(bytes, zone) >= RETIRED_ZONES;
}

/** They have to be sent in one call, because an answer that arrives between them finds no entry. */
export function messagesOfVerdict(entry: Entry, verdict: UDPVerdict): readonly MessageOf[] {
  const remove: MessageOf = (sequence) => removalMessage(entry, sequence);
  // A retired entry whose task serves again would force another port on the client's next flow.
  if (entry.zone >= RETIRED_ZONES) return verdict === "keep" ? [remove] : [];
  return { keep: [], retire: [remove, retiring(entry)], delete: [remove] }[verdict];
}

/** For an entry whose answer has begun a flow of its own between those messages. That flow would take the requests. */
export function messagesAfterClash(entry: Entry): readonly MessageOf[] {
  return [(sequence) => removalMessage({ ...entry, id: undefined }, sequence), retiring(entry)];
}

/** Equal for an entry in several lists. */
export function answersKey({ target, replyTo }: Entry): string {
  return `${target.address} ${target.port} ${replyTo.address} ${replyTo.port}`;
}

/** The zone depends on the task, because one flow may leave several tasks within seconds. */
function retiring(entry: Entry): MessageOf {
  const zone = RETIRED_ZONES + (crc32(answersKey(entry)) % RETIRED_ZONES);
  const life = { phase: "established", timeoutS: RETIRED_S, isTimeoutFixed: true } as const;
  return (sequence) => insertionMessage({ ...entry, zone, ...life }, sequence);
}

/** A filter for UDP entries whose direction has this destination port, or any. */
function addressedTo(direction: "original" | "reply", port?: number): readonly Buffer[] {
  const [tuple, flags] =
    direction === "original"
      ? [ct.CTA_TUPLE_ORIG, ct.CTA_FILTER_ORIG_FLAGS]
      : [ct.CTA_TUPLE_REPLY, ct.CTA_FILTER_REPLY_FLAGS];
  const ports = port === undefined ? [] : [portAttribute(port)];
  const compared = BY_PROTOCOL | (port === undefined ? 0 : BY_DESTINATION_PORT);
  return [
    nested(tuple, [nested(ct.CTA_TUPLE_PROTO, [u8(ct.CTA_PROTO_NUM, IPPROTO_UDP), ...ports])]),
    nested(ct.CTA_FILTER, [hostU32(flags, compared)]),
  ];
}
