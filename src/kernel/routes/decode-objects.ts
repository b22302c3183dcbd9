/** Decodes the bodies of rtnetlink's messages. Listings and events have the same ones. Pure. */

import { defined } from "../../base/data/defined.ts";
import { addressOfBytes, isOfIPv6 } from "../../base/net/ip-address.ts";
import { aligned, find, type Span } from "../netlink/message.ts";
import { readU16, readU32 } from "../system/byte-order.ts";
import { AF_INET6 } from "../system/sockets.ts";
import type {
  ForwardingEntry,
  HostRoute,
  Link,
  LinkAddress,
  ListedAddress,
  ListedRule,
  Neighbour,
  PortFlags,
  Route,
  RunningLink,
  Vxlan,
} from "./network-objects.ts";
import * as rt from "./rtnetlink.ts";

/** Names by the kernel's index. */
export type LinkNames = Pick<ReadonlyMap<number, string>, "get">;

/** The exits of a route or of a next hop object: links by their indexes, or other next hop objects. */
export interface Exits {
  readonly indexes: readonly number[];
  readonly nextHopIDs: readonly number[];
}

/** The size of struct rtnexthop and of struct nexthop_grp. */
const HOP_BYTES = 8;
const ARPHRD_ETHER = 1;
const IFA_F = { secondary: 0x01, deprecated: 0x20, tentative: 0x40, permanent: 0x80 };
const NETCONFA_IFINDEX = 1;
/** The indexes −1 and −2, without sign. */
const NETCONF_GROUPS: LinkNames = new Map([
  [0xffffffff, "all"],
  [0xfffffffe, "default"],
]);

export function familyOf(bytes: Buffer, body: Span): number {
  return bytes.readUInt8(body.at);
}

export function indexAndName(bytes: Buffer, body: Span): [index: number, name: string] {
  const name = textIn(bytes, find(bytes, attributesOf("link", body), rt.IFLA_IFNAME));
  return [readU32(bytes, body.at + 4), name ?? ""];
}

export function decodeLink(bytes: Buffer, body: Span, names: LinkNames): Link {
  const attributes = attributesOf("link", body);
  const [index, name] = indexAndName(bytes, body);
  const info = find(bytes, attributes, rt.IFLA_LINKINFO);
  const kind = textIn(bytes, find(bytes, info, rt.IFLA_INFO_KIND));
  const isPort = textIn(bytes, find(bytes, info, rt.IFLA_INFO_SLAVE_KIND)) === "bridge";
  return {
    index,
    name,
    kind,
    isEthernet: readU16(bytes, body.at + 2) === ARPHRD_ETHER,
    up: (readU32(bytes, body.at + 8) & rt.IFF_UP) !== 0,
    mtu: numberIn(bytes, find(bytes, attributes, rt.IFLA_MTU)),
    mac: macIn(bytes, find(bytes, attributes, rt.IFLA_ADDRESS)) ?? "",
    master: names.get(numberIn(bytes, find(bytes, attributes, rt.IFLA_MASTER))),
    crossesNamespaces: find(bytes, attributes, rt.IFLA_LINK_NETNSID) !== undefined,
    vxlan: kind === "vxlan" ? vxlanIn(bytes, find(bytes, info, rt.IFLA_INFO_DATA)) : undefined,
    port: isPort ? portIn(bytes, find(bytes, info, rt.IFLA_INFO_SLAVE_DATA)) : undefined,
  };
}

/** Undefined unless the link is up and has a carrier. */
export function decodeRunningLink(
  bytes: Buffer,
  body: Span,
): Omit<RunningLink, "addresses"> | undefined {
  const flags = readU32(bytes, body.at + 8);
  if ((~flags & (rt.IFF_UP | rt.IFF_RUNNING)) !== 0) return undefined;
  const [index, name] = indexAndName(bytes, body);
  return {
    index,
    name,
    mac: macIn(bytes, find(bytes, attributesOf("link", body), rt.IFLA_ADDRESS)) ?? "",
    isEthernet: readU16(bytes, body.at + 2) === ARPHRD_ETHER,
    isLoopback: (flags & rt.IFF_LOOPBACK) !== 0,
  };
}

/** For a link's message of the family AF_BRIDGE. Undefined for the bridge itself. */
export function decodePortFlags(bytes: Buffer, body: Span): PortFlags | undefined {
  const flags = find(bytes, attributesOf("link", body), rt.IFLA_PROTINFO);
  return flags && portIn(bytes, flags);
}

/** Whether the event reports that the link was turned off. The event of a new link marks all flags as changed. */
export function wentDown(bytes: Buffer, body: Span): boolean {
  const [flags, changed] = [readU32(bytes, body.at + 8), readU32(bytes, body.at + 12)];
  return (~flags & changed & rt.IFF_UP) !== 0 && changed !== 0xffffffff;
}

export function decodeAddress(bytes: Buffer, body: Span, names: LinkNames): LinkAddress {
  const attributes = attributesOf("address", body);
  const local = find(bytes, attributes, rt.IFA_LOCAL) ?? find(bytes, attributes, rt.IFA_ADDRESS);
  return {
    device: deviceOf(bytes, body, names),
    address: `${addressIn(bytes, local)}/${bytes[body.at + 1]}`,
  };
}

export function decodeListedAddress(bytes: Buffer, body: Span, names: LinkNames): ListedAddress {
  const own = decodeAddress(bytes, body, names);
  const attributes = attributesOf("address", body);
  const peer = addressIn(bytes, find(bytes, attributes, rt.IFA_ADDRESS));
  const flags = bytes.readUInt8(body.at + 2);
  const scope = (["link", "host"] as const).find(
    (name) => rt.ADDRESS_SCOPES[name] === bytes.readUInt8(body.at + 3),
  );
  return {
    ...own,
    ...defined({ peer: own.address.startsWith(`${peer}/`) ? undefined : peer, scope }),
    isSecondary: (flags & IFA_F.secondary) !== 0,
    isDeprecated: (flags & IFA_F.deprecated) !== 0,
    isTentative: (flags & IFA_F.tentative) !== 0,
    isPermanent: (flags & IFA_F.permanent) !== 0,
    label: textIn(bytes, find(bytes, attributes, rt.IFA_LABEL)) ?? own.device,
  };
}

/** The number by which the route's maker recognizes it. */
export function protocolOfRoute(bytes: Buffer, body: Span): number {
  return bytes.readUInt8(body.at + 5);
}

export function decodeRoute(bytes: Buffer, body: Span, names: LinkNames): Route {
  const attributes = attributesOf("route", body);
  const table = tableOf(numberIn(bytes, find(bytes, attributes, rt.RTA_TABLE)));
  const destination = destinationOf(bytes, body);
  const device = names.get(numberIn(bytes, find(bytes, attributes, rt.RTA_OIF))) ?? "";
  const via = addressIn(bytes, find(bytes, attributes, rt.RTA_GATEWAY));
  if (via === undefined) return { table, destination, device };
  const mtu = routeMTUIn(bytes, attributes);
  return mtu === undefined
    ? { table, destination, device, via }
    : { table, destination, device, via, mtu };
}

/** Undefined for the routes to the host's own addresses, for IPv4 outside the main table, and for cached path MTUs. */
export function decodeHostRoute(
  bytes: Buffer,
  body: Span,
  names: LinkNames,
): HostRoute | undefined {
  const isIPv6 = familyOf(bytes, body) === AF_INET6;
  const table = bytes[body.at + 4];
  if (isIPv6 ? table === rt.RT_TABLE_LOCAL : table !== rt.RT_TABLE_MAIN) return undefined;
  if ((readU32(bytes, body.at + 8) & rt.RTM_F_CLONED) !== 0) return undefined;
  const network = addressIn(bytes, find(bytes, attributesOf("route", body), rt.RTA_DST));
  const exits = decodeRouteExits(bytes, body);
  return {
    network: network ?? (isIPv6 ? "::" : "0.0.0.0"),
    prefixLength: bytes.readUInt8(body.at + 1),
    isUnicast: exits !== undefined,
    devices: exits?.indexes.flatMap((index) => names.get(index) ?? []) ?? [],
  };
}

/** Undefined unless the route is one to another host. */
export function decodeRouteExits(
  bytes: Buffer,
  body: Span,
): (Exits & { readonly mtu: number | undefined }) | undefined {
  if (bytes[body.at + 7] !== rt.RTN_UNICAST) return undefined;
  const attributes = attributesOf("route", body);
  const indexes = numbersIn(bytes, find(bytes, attributes, rt.RTA_OIF));
  const { at: first = 0, end = 0 } = find(bytes, attributes, rt.RTA_MULTIPATH) ?? {};
  // Each struct rtnexthop begins with its length, which includes its own attributes.
  for (
    let at = first;
    at + HOP_BYTES <= end;
    at += aligned(Math.max(readU16(bytes, at), HOP_BYTES))
  )
    indexes.push(readU32(bytes, at + 4));
  const nextHopIDs = numbersIn(bytes, find(bytes, attributes, rt.RTA_NH_ID));
  return { indexes, nextHopIDs, mtu: routeMTUIn(bytes, attributes) };
}

export function decodeNextHop(bytes: Buffer, body: Span): Exits {
  const attributes = attributesOf("nexthop", body);
  return {
    indexes: numbersIn(bytes, find(bytes, attributes, rt.NHA_OIF)),
    nextHopIDs: numbersIn(bytes, find(bytes, attributes, rt.NHA_GROUP), HOP_BYTES),
  };
}

export function decodeRule(bytes: Buffer, body: Span): ListedRule {
  const attributes = attributesOf("rule", body);
  const number = (type: number) => numberIn(bytes, find(bytes, attributes, type));
  const protocol = find(bytes, attributes, rt.FRA_PROTOCOL);
  const any = familyOf(bytes, body) === AF_INET6 ? "::" : "0.0.0.0";
  const isInverted = (readU32(bytes, body.at + 8) & rt.FIB_RULE_INVERT) !== 0;
  const othersGoTo = isInverted ? number(rt.FRA_GOTO) : 0;
  return {
    priority: number(rt.FRA_PRIORITY),
    from: `${addressIn(bytes, find(bytes, attributes, rt.FRA_SRC)) ?? any}/${bytes[body.at + 2]}`,
    mark: number(rt.FRA_FWMARK),
    mask: number(rt.FRA_FWMASK),
    table: tableOf(number(rt.FRA_TABLE)),
    protocol: protocol === undefined ? 0 : bytes.readUInt8(protocol.at),
    isInverted,
    ...defined({ othersGoTo: othersGoTo || undefined }),
  };
}

export function decodeNeighbour(bytes: Buffer, body: Span, names: LinkNames): Neighbour {
  const attributes = attributesOf("neighbour", body);
  return {
    device: deviceOf(bytes, body, names),
    address: addressIn(bytes, find(bytes, attributes, rt.NDA_DST)) ?? "",
    mac: macIn(bytes, find(bytes, attributes, rt.NDA_LLADDR)),
    isPermanent: (readU16(bytes, body.at + 8) & rt.NUD_PERMANENT) !== 0,
  };
}

/** The kernel sends forwarding entries as neighbours of the family AF_BRIDGE. */
export function decodeEntry(bytes: Buffer, body: Span, names: LinkNames): ForwardingEntry {
  const attributes = attributesOf("neighbour", body);
  return {
    device: deviceOf(bytes, body, names),
    mac: macIn(bytes, find(bytes, attributes, rt.NDA_LLADDR)) ?? "",
    to: addressIn(bytes, find(bytes, attributes, rt.NDA_DST)),
    master: names.get(numberIn(bytes, find(bytes, attributes, rt.NDA_MASTER))),
    isStatic: (readU16(bytes, body.at + 8) & (rt.NUD_PERMANENT | rt.NUD_NOARP)) === rt.NUD_NOARP,
  };
}

/** The directory in /proc/sys/net/ipv4/conf or ipv6/conf whose settings a message is about. */
export function deviceOfSettings(bytes: Buffer, body: Span, names: LinkNames): string {
  const index = numberIn(bytes, find(bytes, attributesOf("netconf", body), NETCONFA_IFINDEX));
  return NETCONF_GROUPS.get(index) ?? names.get(index) ?? "";
}

function attributesOf(object: rt.ObjectName, { at, end }: Span): Span {
  return { at: at + rt.OBJECTS[object].structureBytes, end };
}

function deviceOf(bytes: Buffer, body: Span, names: LinkNames): string {
  return names.get(readU32(bytes, body.at + 4)) ?? "";
}

function tableOf(number: number): string {
  return number === rt.RT_TABLE_MAIN ? "main" : `${number}`;
}

function destinationOf(bytes: Buffer, body: Span): string {
  const address = addressIn(bytes, find(bytes, attributesOf("route", body), rt.RTA_DST));
  if (address === undefined) return familyOf(bytes, body) === AF_INET6 ? "::/0" : "default";
  const length = bytes[body.at + 1];
  return length === (isOfIPv6(address) ? 128 : 32) ? address : `${address}/${length}`;
}

function routeMTUIn(bytes: Buffer, attributes: Span): number | undefined {
  const metrics = find(bytes, attributes, rt.RTA_METRICS);
  return numberIn(bytes, find(bytes, metrics, rt.RTAX_MTU)) || undefined;
}

function vxlanIn(bytes: Buffer, data: Span | undefined): Vxlan {
  const port = find(bytes, data, rt.IFLA_VXLAN_PORT);
  const local = find(bytes, data, rt.IFLA_VXLAN_LOCAL) ?? find(bytes, data, rt.IFLA_VXLAN_LOCAL6);
  return {
    vni: numberIn(bytes, find(bytes, data, rt.IFLA_VXLAN_ID)),
    port: port === undefined ? 0 : bytes.readUInt16BE(port.at),
    local: addressIn(bytes, local) ?? "",
    learning: flagIn(bytes, find(bytes, data, rt.IFLA_VXLAN_LEARNING)),
    proxy: flagIn(bytes, find(bytes, data, rt.IFLA_VXLAN_PROXY)),
  };
}

function portIn(bytes: Buffer, data: Span | undefined): PortFlags {
  return {
    learning: flagIn(bytes, find(bytes, data, rt.IFLA_BRPORT_LEARNING)),
    flood: flagIn(bytes, find(bytes, data, rt.IFLA_BRPORT_UNICAST_FLOOD)),
  };
}

function flagIn(bytes: Buffer, value: Span | undefined): boolean {
  return value !== undefined && bytes[value.at] !== 0;
}

/** 0 if it is missing. */
function numberIn(bytes: Buffer, value: Span | undefined): number {
  return value === undefined ? 0 : readU32(bytes, value.at);
}

/** The number at the start of each item in an array. Empty if it is missing. */
function numbersIn(bytes: Buffer, value: Span | undefined, itemBytes = 4): number[] {
  const { at = 0, end = 0 } = value ?? {};
  const length = Math.floor((end - at) / itemBytes);
  return Array.from({ length }, (_, index) => readU32(bytes, at + index * itemBytes));
}

/** Removes the final zero. */
function textIn(bytes: Buffer, value: Span | undefined): string | undefined {
  return value && bytes.toString("utf8", value.at, value.end - 1);
}

function macIn(bytes: Buffer, value: Span | undefined): string | undefined {
  return value && bytes.toString("hex", value.at, value.end).replace(/..(?!$)/g, "$&:");
}

function addressIn(bytes: Buffer, value: Span | undefined): string | undefined {
  return value && addressOfBytes(bytes.subarray(value.at, value.end));
}
