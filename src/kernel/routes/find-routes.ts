/** Asks the kernel which routes UDP packets take, in this process' network namespace. No packet is sent. */

import { assert } from "../../base/assert.ts";
import { addressBytes, isOfIPv6 } from "../../base/net/ip-address.ts";
import { attribute, hostU32, u8 } from "../netlink/message.ts";
import { writeU32 } from "../system/byte-order.ts";
import { AF_INET, AF_INET6, IPPROTO_UDP } from "../system/sockets.ts";
import { decodeLink, decodeNextHop, decodeRouteExits, type Exits } from "./decode-objects.ts";
import type { Link } from "./network-objects.ts";
import * as rt from "./rtnetlink.ts";
import { RtnetlinkSocket } from "./rtnetlink-socket.ts";

/** The routing rules may select a table by each of these. */
export interface RouteQuestion {
  readonly source: string;
  readonly destinations: readonly string[];
  readonly port: number;
}

export interface FoundRoute {
  /** The route's own MTU, as `ip route` sets it. Never one that the kernel has learned from ICMP. */
  readonly mtu: number | undefined;
  /** The links of all next hops, without their masters. */
  readonly links: readonly Link[];
}

/** Asks for the table's entry. The usual answer has one next hop only, and the cached MTU of the path. */
const RTM_F_FIB_MATCH = 0x2000;

/** By destination. Those without a route to another host are left out. */
export function findRoutes(question: RouteQuestion): ReadonlyMap<string, FoundRoute> {
  using socket = new RtnetlinkSocket(undefined);
  const known = new Map<number, readonly Link[]>();
  const linkOf = (index: number) => {
    if (!known.has(index)) known.set(index, findLink(socket, index));
    return known.get(index) ?? [];
  };
  const found = new Map<string, FoundRoute>();
  for (const destination of question.destinations) {
    const entry = socket.get("route", routeRequest(question, destination));
    const route = entry && decodeRouteExits(...entry);
    if (route === undefined) continue;
    found.set(destination, { mtu: route.mtu, links: indexesOf(socket, route).flatMap(linkOf) });
  }
  return found;
}

/** With `net.ipv4.nexthop_compat_mode=0`, a route has only the ID of its next hop, which may be a group of others. */
function indexesOf(socket: RtnetlinkSocket, { indexes, nextHopIDs }: Exits): readonly number[] {
  if (indexes.length > 0) return indexes;
  return nextHopIDs.flatMap((id) => {
    const structure = Buffer.alloc(rt.OBJECTS.nexthop.structureBytes);
    const entry = socket.get("nexthop", [structure, hostU32(rt.NHA_ID, id)]);
    return entry === undefined ? [] : indexesOf(socket, decodeNextHop(...entry));
  });
}

/** Empty if the link is gone. */
function findLink(socket: RtnetlinkSocket, index: number): readonly Link[] {
  const structure = Buffer.alloc(rt.OBJECTS.link.structureBytes);
  writeU32(structure, index, 4);
  const entry = socket.get("link", [structure]);
  return entry === undefined ? [] : [decodeLink(...entry, new Map())];
}

function routeRequest({ source, port }: RouteQuestion, destination: string): readonly Buffer[] {
  const [from, to] = [addressBytes(source), addressBytes(destination)];
  assert(from !== undefined && to !== undefined, `${source} or ${destination} is no address`);
  // struct rtmsg.
  const structure = Buffer.alloc(rt.OBJECTS.route.structureBytes);
  structure.set([isOfIPv6(destination) ? AF_INET6 : AF_INET, to.length * 8, from.length * 8]);
  writeU32(structure, RTM_F_FIB_MATCH, 8);
  return [
    structure,
    attribute(rt.RTA_DST, to),
    attribute(rt.RTA_SRC, from),
    u8(rt.RTA_IP_PROTO, IPPROTO_UDP),
    attribute(rt.RTA_DPORT, Buffer.from([port >> 8, port & 0xff])),
  ];
}
