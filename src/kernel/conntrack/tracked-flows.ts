/** Decodes conntrack's entries for reports and diagnoses. Pure. */

import { find, type Span, uintOf } from "../netlink/message.ts";
import type { Endpoint } from "../packets/raw-packet.ts";
import type { TransportProtocol } from "../system/sockets.ts";
import { IPPROTO_ICMP } from "../system/sockets.ts";
import * as ct from "./ctnetlink.ts";
import type { DecodeFlow } from "./listed-flows.ts";
import { isRetired } from "./udp-review.ts";

export type TrackedProtocol = TransportProtocol | "icmp";

/** ICMP has the port 0. */
export interface TrackedFlow {
  readonly client: Endpoint;
  readonly server: Endpoint;
  /** The source of replies: the server, or the target of DNAT. */
  readonly replyFrom: Endpoint;
  /** For TCP and SCTP, as the `conntrack` tool names it. */
  readonly state: string | undefined;
  readonly isAnswered: boolean;
  readonly isAssured: boolean;
  /** The rest of its timeout. */
  readonly leftS: number;
  /** Whether it began with an ICMP echo request. */
  readonly isPing: boolean;
}

const NUMBERS = { ...ct.PROTOCOL_NUMBERS, icmp: IPPROTO_ICMP };
const ICMP_ECHO = 8;
/** enum tcp_conntrack and enum sctp_conntrack. */
const TCP_STATES =
  "NONE SYN_SENT SYN_RECV ESTABLISHED FIN_WAIT CLOSE_WAIT LAST_ACK TIME_WAIT CLOSE SYN_SENT2".split(
    " ",
  );
const SCTP_STATES = [
  ..."NONE CLOSED COOKIE_WAIT COOKIE_ECHOED ESTABLISHED SHUTDOWN_SENT SHUTDOWN_RECD".split(" "),
  ..."SHUTDOWN_ACK_SENT HEARTBEAT_SENT HEARTBEAT_ACKED".split(" "),
];

/** Leaves out flows of other protocols, and retired entries. */
export function trackedFlowOf(protocols: readonly TrackedProtocol[]): DecodeFlow<TrackedFlow> {
  const wanted = protocols.map((protocol) => NUMBERS[protocol]);
  return (bytes, flow) => {
    const number = (within: Span | undefined, type: number) =>
      uintOf(bytes, find(bytes, within, type));
    const original = find(bytes, flow, ct.CTA_TUPLE_ORIG);
    const ports = find(bytes, original, ct.CTA_TUPLE_PROTO);
    if (!wanted.includes(number(ports, ct.CTA_PROTO_NUM)) || isRetired(bytes, flow)) return [];
    const status = number(flow, ct.CTA_STATUS);
    const reply = find(bytes, flow, ct.CTA_TUPLE_REPLY);
    return [
      {
        client: endpointOf(bytes, original, ct.IP_SOURCE, ct.CTA_PROTO_SRC_PORT),
        server: endpointOf(bytes, original, ct.IP_DESTINATION, ct.CTA_PROTO_DST_PORT),
        replyFrom: endpointOf(bytes, reply, ct.IP_SOURCE, ct.CTA_PROTO_SRC_PORT),
        state: stateOf(bytes, find(bytes, flow, ct.CTA_PROTOINFO)),
        isAnswered: (status & ct.IPS_SEEN_REPLY) !== 0,
        isAssured: (status & ct.IPS_ASSURED) !== 0,
        leftS: number(flow, ct.CTA_TIMEOUT),
        isPing: number(ports, ct.CTA_PROTO_ICMP_TYPE) === ICMP_ECHO,
      },
    ];
  };
}

function endpointOf(
  bytes: Buffer,
  tuple: Span | undefined,
  addressTypes: readonly [number, number],
  portType: number,
): Endpoint {
  return {
    address: ct.addressIn(bytes, find(bytes, tuple, ct.CTA_TUPLE_IP), addressTypes) ?? "",
    port: uintOf(bytes, find(bytes, find(bytes, tuple, ct.CTA_TUPLE_PROTO), portType)),
  };
}

function stateOf(bytes: Buffer, info: Span | undefined): string | undefined {
  const tcp = find(bytes, find(bytes, info, ct.CTA_PROTOINFO_TCP), ct.CTA_PROTOINFO_TCP_STATE);
  if (tcp !== undefined) return TCP_STATES[uintOf(bytes, tcp)];
  const sctp = find(bytes, find(bytes, info, ct.CTA_PROTOINFO_SCTP), ct.CTA_PROTOINFO_SCTP_STATE);
  return sctp && SCTP_STATES[uintOf(bytes, sctp)];
}
