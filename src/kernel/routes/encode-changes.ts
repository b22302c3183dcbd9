/** Encodes changes as rtnetlink's requests. Pure. */

import { assert, unreachable } from "../../base/assert.ts";
import { addressBytes, isOfIPv6 } from "../../base/net/ip-address.ts";
import { macBytes } from "../../base/net/mac-address.ts";
import {
  attribute,
  hostU32,
  NLM_F_ACK,
  NLM_F_CREATE,
  NLM_F_EXCL,
  NLM_F_REPLACE,
  nested,
  request,
  u8,
} from "../netlink/message.ts";
import { writeU16, writeU32 } from "../system/byte-order.ts";
import { AF_BRIDGE, AF_INET, AF_INET6 } from "../system/sockets.ts";
import type {
  AddressChange,
  EntryChange,
  LinkAddition,
  LinkProperties,
  LinkType,
  LocalRouteChange,
  NeighbourChange,
  NetlinkChange,
  RouteMatch,
} from "./network-change.ts";
import { LOCAL_TABLE, NO_TABLE, type RoutingRule } from "./network-objects.ts";
import * as rt from "./rtnetlink.ts";

/** The kernel's index of a link. Throws if the link does not exist. */
export type IndexOf = (link: string) => number;

const IFA_F_NODAD = 2;
const IFA_CACHEINFO = 6;
/** In a deletion, it matches routes of any scope. */
const RT_SCOPE_NOWHERE = 255;
const RTN_LOCAL = 2;
const RTA_PREFSRC = 7;
const RTA_EXPIRES = 23;
const RTNH_F_ONLINK = 4;
const FR_ACT_TO_TBL = 1;
const FR_ACT_GOTO = 2;
const FR_ACT_NOP = 3;
const NTF_SELF = 2;
const NTF_MASTER = 4;

/** The structure and the attributes of a request about an object. */
type Body = readonly [object: rt.ObjectName, ...parts: Buffer[]];

/** The kernel acknowledges the sequence number. */
export function changeRequest(change: NetlinkChange, indexOf: IndexOf, sequence: number): Buffer {
  return requestOf(change.kind, bodyOf(change, indexOf), sequence);
}

/** Adds the link in the network namespace of the descriptor. It sends and receives in that of the request's socket. */
export function additionRequest(link: LinkAddition, namespace: number, sequence: number): Buffer {
  return requestOf(link.kind, [...newLink(link), hostU32(rt.IFLA_NET_NS_FD, namespace)], sequence);
}

function requestOf(kind: NetlinkChange["kind"], [object, ...parts]: Body, sequence: number) {
  const type = rt.OBJECTS[object].type + (kind.endsWith(".delete") ? rt.RTM_DEL : 0);
  return request(type, flagsOf(kind) | NLM_F_ACK, sequence, parts);
}

function flagsOf(kind: NetlinkChange["kind"]): number {
  if (kind.endsWith(".add")) return NLM_F_CREATE | NLM_F_EXCL;
  return kind.endsWith(".replace") ? NLM_F_CREATE | NLM_F_REPLACE : 0;
}

function bodyOf(change: NetlinkChange, indexOf: IndexOf): Body {
  switch (change.kind) {
    case "link.add":
      return newLink(change);
    case "link.set":
      return [
        "link",
        linkStructure(indexOf(change.name), change.up ? rt.IFF_UP : 0),
        ...linkProperties(change),
        ...ifDefined(change.master, (master) => hostU32(rt.IFLA_MASTER, indexOf(master))),
      ];
    case "link.delete":
      return ["link", linkStructure(indexOf(change.name))];
    case "vxlan.set":
      return ["link", linkStructure(indexOf(change.name)), linkInfo("vxlan", vxlanEnd(change))];
    case "port.set":
      return ["link", linkStructure(indexOf(change.name)), portInfo(change.learning, change.flood)];
    case "address.replace":
    case "address.delete":
      return addressBody(change, indexOf(change.device));
    case "local-route.replace":
    case "local-route.delete":
      return localRouteBody(change, indexOf);
    case "route.replace":
      return routeBody(change.route, [change.protocol, 0, rt.RTN_UNICAST], indexOf);
    case "route.delete":
      return routeBody(change.route, [change.protocol, RT_SCOPE_NOWHERE, 0], indexOf);
    case "rule.add":
      return [...ruleBody(change.rule), u8(rt.FRA_PROTOCOL, change.protocol)];
    case "rule.delete":
      return ruleBody(change.rule);
    case "neighbour.replace":
    case "neighbour.delete":
      return neighbourBody(change, indexOf(change.device));
    case "fdb.replace":
    case "fdb.delete":
      return entryBody(change, indexOf(change.device));
    default:
      return unreachable(change);
  }
}

function newLink(link: LinkAddition): Body {
  return ["link", ...namedLink(link, link.index), linkInfo(link.type.kind, dataOf(link.type))];
}

function namedLink(link: LinkProperties, index = 0): Buffer[] {
  return [linkStructure(index), text(rt.IFLA_IFNAME, link.name), ...linkProperties(link)];
}

/** struct ifinfomsg. Flags that are not in `flags` stay as they are. */
function linkStructure(index: number, flags = 0): Buffer {
  const structure = Buffer.alloc(rt.OBJECTS.link.structureBytes);
  writeU32(structure, index, 4);
  writeU32(structure, flags, 8);
  writeU32(structure, flags, 12);
  return structure;
}

function linkProperties({ mac, mtu }: LinkProperties): Buffer[] {
  return [
    ...ifDefined(mac, (value) => attribute(rt.IFLA_ADDRESS, macBytes(value))),
    ...ifDefined(mtu, (value) => hostU32(rt.IFLA_MTU, value)),
  ];
}

function linkInfo(kind: string, data: readonly Buffer[]): Buffer {
  const details = data.length === 0 ? [] : [nested(rt.IFLA_INFO_DATA, data)];
  return nested(rt.IFLA_LINKINFO, [text(rt.IFLA_INFO_KIND, kind), ...details]);
}

function dataOf(type: LinkType): readonly Buffer[] {
  switch (type.kind) {
    case "bridge":
      return [u8(rt.IFLA_BR_MCAST_SNOOPING, 0)];
    case "veth":
      return [attribute(rt.VETH_INFO_PEER, Buffer.concat(namedLink(type.peer)))];
    case "vxlan":
      return [
        ...vxlanEnd(type),
        attribute(rt.IFLA_VXLAN_PORT, Buffer.from([type.port >> 8, type.port & 0xff])),
        u8(rt.IFLA_VXLAN_TTL, type.ttl),
        u8(rt.IFLA_VXLAN_LEARNING, Number(type.learning)),
        u8(rt.IFLA_VXLAN_PROXY, Number(type.proxy)),
      ];
    case "wireguard":
      return [];
    default:
      return unreachable(type);
  }
}

function vxlanEnd({ vni, local }: { readonly vni: number; readonly local: string }): Buffer[] {
  const type = isOfIPv6(local) ? rt.IFLA_VXLAN_LOCAL6 : rt.IFLA_VXLAN_LOCAL;
  return [hostU32(rt.IFLA_VXLAN_ID, vni), attribute(type, prefixOf(local).bytes)];
}

function portInfo(learning: boolean, flood: boolean | undefined): Buffer {
  const flags = [
    u8(rt.IFLA_BRPORT_LEARNING, Number(learning)),
    ...ifDefined(flood, (value) => u8(rt.IFLA_BRPORT_UNICAST_FLOOD, Number(value))),
  ];
  return nested(rt.IFLA_LINKINFO, [nested(rt.IFLA_INFO_SLAVE_DATA, flags)]);
}

/** struct ifaddrmsg. */
function addressBody({ address, peer, scope, lifetimeS }: AddressChange, index: number): Body {
  const { family, bytes, length } = prefixOf(address);
  const structure = Buffer.alloc(rt.OBJECTS.address.structureBytes);
  const flags = family === AF_INET6 ? IFA_F_NODAD : 0;
  structure.set([family, length, flags, scope === undefined ? 0 : rt.ADDRESS_SCOPES[scope]]);
  writeU32(structure, index, 4);
  return [
    "address",
    structure,
    attribute(rt.IFA_LOCAL, bytes),
    attribute(rt.IFA_ADDRESS, peer === undefined ? bytes : prefixOf(peer).bytes),
    ...ifDefined(lifetimeS, lifetime),
  ];
}

/** struct ifa_cacheinfo, with the preferred lifetime 0. */
function lifetime(validS: number): Buffer {
  const info = Buffer.alloc(16);
  writeU32(info, validS, 4);
  return attribute(IFA_CACHEINFO, info);
}

/**
 * struct rtmsg. A route without a next hop has the global scope too. With scope link, the host would use the link's own
 * address as source.
 */
function routeBody(
  { table, destination, device, via, mtu }: RouteMatch,
  traits: readonly [protocol: number, scope: number, type: number],
  indexOf: IndexOf,
): Body {
  const { family, bytes, length } = prefixOf(destination === "default" ? "0.0.0.0/0" : destination);
  const structure = Buffer.alloc(rt.OBJECTS.route.structureBytes);
  structure.set([family, length, 0, 0, 0, ...traits]);
  writeU32(structure, via === undefined ? 0 : RTNH_F_ONLINK, 8);
  const isNew = traits[2] === rt.RTN_UNICAST;
  return [
    "route",
    structure,
    hostU32(rt.RTA_TABLE, numberOfTable(table)),
    attribute(rt.RTA_DST, bytes),
    ...ifDefined(via, (hop) => attribute(rt.RTA_GATEWAY, prefixOf(hop).bytes)),
    ...ifDefined(device, (name) => hostU32(rt.RTA_OIF, indexOf(name))),
    ...ifDefined(isNew ? mtu : undefined, lockedMTU),
  ];
}

function localRouteBody(change: LocalRouteChange, indexOf: IndexOf): Body {
  const { device, address, protocol, source, lifetimeS } = change;
  const route = { table: LOCAL_TABLE, destination: address, device };
  return [
    ...routeBody(route, [protocol, rt.ADDRESS_SCOPES.host, RTN_LOCAL], indexOf),
    ...ifDefined(source, (own) => attribute(RTA_PREFSRC, prefixOf(own).bytes)),
    ...ifDefined(lifetimeS, (seconds) => hostU32(RTA_EXPIRES, seconds)),
  ];
}

/** Older kernels apply the MTU of an IPv6 route to forwarded packets only if it is locked. */
function lockedMTU(mtu: number): Buffer {
  const metrics = [hostU32(rt.RTAX_LOCK, 1 << rt.RTAX_MTU), hostU32(rt.RTAX_MTU, mtu)];
  return nested(rt.RTA_METRICS, metrics);
}

/** struct fib_rule_hdr. */
function ruleBody({ priority, from, mark, mask, table, othersGoTo }: RoutingRule): Body {
  const { family, bytes, length } = prefixOf(from);
  const structure = Buffer.alloc(rt.OBJECTS.rule.structureBytes);
  const withoutTable = othersGoTo === undefined ? FR_ACT_NOP : FR_ACT_GOTO;
  structure.set([family, 0, length, 0, 0, 0, 0, table === NO_TABLE ? withoutTable : FR_ACT_TO_TBL]);
  writeU32(structure, othersGoTo === undefined ? 0 : rt.FIB_RULE_INVERT, 8);
  return [
    "rule",
    structure,
    hostU32(rt.FRA_PRIORITY, priority),
    hostU32(rt.FRA_TABLE, numberOfTable(table)),
    ...ifDefined(othersGoTo, (target) => hostU32(rt.FRA_GOTO, target)),
    ...(length === 0 ? [] : [attribute(rt.FRA_SRC, bytes)]),
    ...(mask === 0 ? [] : [hostU32(rt.FRA_FWMARK, mark), hostU32(rt.FRA_FWMASK, mask)]),
  ];
}

function neighbourBody({ address, mac }: NeighbourChange, index: number): Body {
  const { family, bytes } = prefixOf(address);
  return [
    "neighbour",
    neighbourStructure(family, index, rt.NUD_PERMANENT, 0),
    attribute(rt.NDA_DST, bytes),
    ...ifDefined(mac, (value) => attribute(rt.NDA_LLADDR, macBytes(value))),
  ];
}

function entryBody({ mac, to }: EntryChange, index: number): Body {
  return [
    "neighbour",
    to === undefined
      ? neighbourStructure(AF_BRIDGE, index, rt.NUD_NOARP, NTF_MASTER)
      : neighbourStructure(AF_BRIDGE, index, rt.NUD_PERMANENT, NTF_SELF),
    attribute(rt.NDA_LLADDR, macBytes(mac)),
    ...ifDefined(to, (remote) => attribute(rt.NDA_DST, prefixOf(remote).bytes)),
  ];
}

/** struct ndmsg. */
function neighbourStructure(family: number, index: number, state: number, flags: number): Buffer {
  const structure = Buffer.alloc(rt.OBJECTS.neighbour.structureBytes);
  structure[0] = family;
  writeU32(structure, index, 4);
  writeU16(structure, state, 8);
  structure[10] = flags;
  return structure;
}

/** An address, with or without a prefix length. */
function prefixOf(cidr: string) {
  const [address = "", length] = cidr.split("/");
  const bytes = addressBytes(address);
  assert(bytes !== undefined, `${cidr} is no address`);
  const family = isOfIPv6(address) ? AF_INET6 : AF_INET;
  return { family, bytes, length: length === undefined ? bytes.length * 8 : Number(length) };
}

function numberOfTable(table: string): number {
  return table === "main" ? rt.RT_TABLE_MAIN : Number(table);
}

function text(type: number, value: string): Buffer {
  return attribute(type, Buffer.from(`${value}\0`));
}

function ifDefined<T>(value: T | undefined, encode: (value: T) => Buffer): Buffer[] {
  return value === undefined ? [] : [encode(value)];
}
