/**
 * Decodes rtnetlink's links, addresses, routes, rules and neighbours into objects with the fields of `ip -json` and
 * `bridge -json`, so that one decoder reads both. Only used fields are filled. From linux/rtnetlink.h, if_link.h,
 * if_addr.h, neighbour.h and fib_rules.h. Pure.
 */
import { addressOfBytes, isOfIPv6 } from "../../base/net/ip-address.ts";
import type { Route } from "../../node/datapath/desired/network-state.ts";
import { ROUTE_PROTOCOL } from "../../shared/mesh/kernel-names.ts";
import {
  find,
  hostU32,
  type Message,
  NLM_F_DUMP,
  readU16,
  readU32,
  request,
  type Span,
} from "../netlink/message.ts";
import { AF_INET, AF_INET6 } from "../system/sockets.ts";
import type { JsonObject } from "../system/tool-json.ts";

/** Message type and structure size of each list. */
const LISTS = {
  links: { type: 18, structureBytes: 16 },
  addresses: { type: 22, structureBytes: 8 },
  routes: { type: 26, structureBytes: 12 },
  neighbours: { type: 30, structureBytes: 12 },
  rules: { type: 34, structureBytes: 12 },
} as const;
type ListName = keyof typeof LISTS;

const AF_UNSPEC = 0;
export const AF_BRIDGE = 7;
const ARPHRD_ETHER = 1;
export const IFF_UP = 1;
const IFLA_ADDRESS = 1;
const IFLA_IFNAME = 3;
const IFLA_MTU = 4;
const IFLA_MASTER = 10;
const IFLA_LINKINFO = 18;
const IFLA_EXT_MASK = 29;
const IFLA_LINK_NETNSID = 37;
/** Leaves out the counters, which are half of a link's message. */
const RTEXT_FILTER_SKIP_STATS = 1 << 3;
const IFLA_INFO_KIND = 1;
const IFLA_INFO_DATA = 2;
const IFLA_INFO_SLAVE_KIND = 4;
const IFLA_INFO_SLAVE_DATA = 5;
const IFLA_VXLAN_ID = 1;
const IFLA_VXLAN_LOCAL = 4;
const IFLA_VXLAN_LEARNING = 7;
const IFLA_VXLAN_PROXY = 11;
const IFLA_VXLAN_PORT = 15;
const IFLA_VXLAN_LOCAL6 = 17;
const IFLA_BRPORT_LEARNING = 8;
const IFLA_BRPORT_UNICAST_FLOOD = 9;
export const IFA_ADDRESS = 1;
export const IFA_LOCAL = 2;
export const RTA_DST = 1;
export const RTA_OIF = 4;
export const RTA_GATEWAY = 5;
const RTA_METRICS = 8;
export const RTA_TABLE = 15;
const RTAX_MTU = 2;
export const RT_TABLE_MAIN = 254;
const FIB_RULE_INVERT = 2;
const FRA_SRC = 2;
const FRA_PRIORITY = 6;
const FRA_FWMARK = 10;
const FRA_TABLE = 15;
const FRA_FWMASK = 16;
const FRA_PROTOCOL = 21;
export const NDA_DST = 1;
export const NDA_LLADDR = 2;
const NDA_MASTER = 9;
export const NUD_NOARP = 0x40;
export const NUD_PERMANENT = 0x80;
export const NTF_SELF = 1 << 1;

/** A request for a list, and the decoder of its messages. Undefined results are left out. */
export interface Listing<Entry = JsonObject> {
  readonly question: (sequence: number) => Buffer;
  readonly decode: (bytes: Buffer, message: Message) => Entry | undefined;
}

/** Names by the kernel's index. */
export type LinkNames = ReadonlyMap<number, string>;

export const LINKS: Listing = {
  question: (sequence) =>
    ask("links", AF_UNSPEC, sequence, [hostU32(IFLA_EXT_MASK, RTEXT_FILTER_SKIP_STATS)]),
  decode(bytes, { body }) {
    const attributes = attributesOf("links", body);
    const info = find(bytes, attributes, IFLA_LINKINFO);
    const isEthernet = readU16(bytes, body.at + 2) === ARPHRD_ETHER;
    return {
      ifindex: readU32(bytes, body.at + 4),
      ifname: textIn(bytes, find(bytes, attributes, IFLA_IFNAME)),
      link_type: isEthernet ? "ether" : "",
      flags: (readU32(bytes, body.at + 8) & IFF_UP) === 0 ? [] : ["UP"],
      mtu: numberIn(bytes, find(bytes, attributes, IFLA_MTU)),
      address: macIn(bytes, find(bytes, attributes, IFLA_ADDRESS)),
      master: numberIn(bytes, find(bytes, attributes, IFLA_MASTER)),
      link_netnsid: numberIn(bytes, find(bytes, attributes, IFLA_LINK_NETNSID)),
      linkinfo: {
        info_kind: textIn(bytes, find(bytes, info, IFLA_INFO_KIND)),
        ...(isKind(bytes, info, IFLA_INFO_KIND, "vxlan")
          ? { info_data: tunnelIn(bytes, find(bytes, info, IFLA_INFO_DATA)) }
          : {}),
        ...(isKind(bytes, info, IFLA_INFO_SLAVE_KIND, "bridge")
          ? { info_slave_data: portIn(bytes, find(bytes, info, IFLA_INFO_SLAVE_DATA)) }
          : {}),
      },
    };
  },
};

export const ADDRESSES: Listing = {
  question: (sequence) => ask("addresses", AF_UNSPEC, sequence),
  decode(bytes, { body }) {
    const attributes = attributesOf("addresses", body);
    const local = find(bytes, attributes, IFA_LOCAL) ?? find(bytes, attributes, IFA_ADDRESS);
    return {
      ifindex: readU32(bytes, body.at + 4),
      local: addressIn(bytes, local),
      prefixlen: bytes[body.at + 1],
    };
  },
};

/**
 * Weft's routes in all tables. There is one for each endpoint, so they are decoded without a step between, and the few
 * next hops are shared.
 */
export function routesOf(
  family: typeof AF_INET | typeof AF_INET6,
  names: LinkNames,
): Listing<Route> {
  const hops = new Map<string, string>();
  const shared = (hop: string) => {
    const known = hops.get(hop);
    if (known === undefined) hops.set(hop, hop);
    return known ?? hop;
  };
  return {
    question: (sequence) => ask("routes", family, sequence),
    decode(bytes, { body }) {
      // Without IPv6, the kernel answers with the routes of other families.
      if (bytes[body.at] !== family || bytes[body.at + 5] !== ROUTE_PROTOCOL) return undefined;
      const attributes = attributesOf("routes", body);
      const number = numberIn(bytes, find(bytes, attributes, RTA_TABLE)) ?? bytes[body.at + 4];
      const table = number === RT_TABLE_MAIN ? "main" : `${number}`;
      const to = find(bytes, attributes, RTA_DST);
      const destination =
        to === undefined && family === AF_INET6
          ? "::/0"
          : networkIn(bytes, to, bytes[body.at + 1] ?? 0);
      const device = names.get(numberIn(bytes, find(bytes, attributes, RTA_OIF)) ?? 0) ?? "";
      const via = addressIn(bytes, find(bytes, attributes, RTA_GATEWAY));
      if (via === undefined) return { table, destination, device };
      const route = { table, destination, device, via: shared(via) };
      const mtu = numberIn(bytes, find(bytes, find(bytes, attributes, RTA_METRICS), RTAX_MTU));
      return mtu === undefined ? route : { ...route, mtu };
    },
  };
}

export function rulesOf(family: typeof AF_INET | typeof AF_INET6): Listing {
  return {
    question: (sequence) => ask("rules", family, sequence),
    decode(bytes, { body }) {
      if (bytes[body.at] !== family) return undefined;
      const attributes = attributesOf("rules", body);
      const number = (type: number) => numberIn(bytes, find(bytes, attributes, type));
      const protocol = find(bytes, attributes, FRA_PROTOCOL);
      return {
        priority: number(FRA_PRIORITY) ?? 0,
        ...((readU32(bytes, body.at + 8) & FIB_RULE_INVERT) === 0 ? {} : { not: null }),
        src: addressIn(bytes, find(bytes, attributes, FRA_SRC)) ?? "all",
        srclen: bytes[body.at + 2],
        fwmark: `${number(FRA_FWMARK) ?? 0}`,
        fwmask: `${number(FRA_FWMASK) ?? 0}`,
        table: `${number(FRA_TABLE) ?? bytes[body.at + 4]}`,
        protocol: `${protocol && bytes[protocol.at]}`,
      };
    },
  };
}

/** Permanent neighbour entries. */
export function neighboursOf(names: LinkNames): Listing {
  return {
    question: (sequence) => ask("neighbours", AF_UNSPEC, sequence),
    decode(bytes, { body }) {
      if ((readU16(bytes, body.at + 8) & NUD_PERMANENT) === 0) return undefined;
      const attributes = attributesOf("neighbours", body);
      return {
        dst: addressIn(bytes, find(bytes, attributes, NDA_DST)),
        lladdr: macIn(bytes, find(bytes, attributes, NDA_LLADDR)),
        dev: names.get(readU32(bytes, body.at + 4)),
        state: ["PERMANENT"],
      };
    },
  };
}

export function forwardingOf(names: LinkNames): Listing {
  return {
    question: (sequence) => ask("neighbours", AF_BRIDGE, sequence),
    decode(bytes, { body }) {
      const attributes = attributesOf("neighbours", body);
      const state = readU16(bytes, body.at + 8);
      const isSelf = ((bytes[body.at + 10] ?? 0) & NTF_SELF) !== 0;
      return {
        mac: macIn(bytes, find(bytes, attributes, NDA_LLADDR)),
        ifname: names.get(readU32(bytes, body.at + 4)),
        dst: addressIn(bytes, find(bytes, attributes, NDA_DST)),
        master: names.get(numberIn(bytes, find(bytes, attributes, NDA_MASTER)) ?? 0),
        state:
          (state & NUD_PERMANENT) !== 0 ? "permanent" : (state & NUD_NOARP) !== 0 ? "static" : "",
        flags: isSelf ? ["self"] : [],
      };
    },
  };
}

function ask(
  list: ListName,
  family: number,
  sequence: number,
  attributes: readonly Buffer[] = [],
): Buffer {
  const { type, structureBytes } = LISTS[list];
  const structure = Buffer.alloc(structureBytes);
  structure[0] = family;
  return request(type, NLM_F_DUMP, sequence, [structure, ...attributes]);
}

function attributesOf(list: ListName, { at, end }: Span): Span {
  return { at: at + LISTS[list].structureBytes, end };
}

function isKind(bytes: Buffer, info: Span | undefined, type: number, kind: string): boolean {
  return textIn(bytes, find(bytes, info, type)) === kind;
}

function tunnelIn(bytes: Buffer, data: Span | undefined): JsonObject {
  const port = find(bytes, data, IFLA_VXLAN_PORT);
  return {
    id: numberIn(bytes, find(bytes, data, IFLA_VXLAN_ID)),
    // In network byte order.
    port: port && bytes.readUInt16BE(port.at),
    local: addressIn(bytes, find(bytes, data, IFLA_VXLAN_LOCAL)),
    local6: addressIn(bytes, find(bytes, data, IFLA_VXLAN_LOCAL6)),
    learning: flagIn(bytes, find(bytes, data, IFLA_VXLAN_LEARNING)),
    proxy: flagIn(bytes, find(bytes, data, IFLA_VXLAN_PROXY)),
  };
}

function portIn(bytes: Buffer, data: Span | undefined): JsonObject {
  return {
    learning: flagIn(bytes, find(bytes, data, IFLA_BRPORT_LEARNING)),
    flood: flagIn(bytes, find(bytes, data, IFLA_BRPORT_UNICAST_FLOOD)),
  };
}

function flagIn(bytes: Buffer, value: Span | undefined): boolean | undefined {
  return value && bytes[value.at] !== 0;
}

function numberIn(bytes: Buffer, value: Span | undefined): number | undefined {
  return value && readU32(bytes, value.at);
}

/** Removes the final zero. */
function textIn(bytes: Buffer, value: Span | undefined): string | undefined {
  return value && bytes.toString("utf8", value.at, value.end - 1);
}

function macIn(bytes: Buffer, value: Span | undefined): string | undefined {
  return value && bytes.toString("hex", value.at, value.end).replace(/..(?!$)/g, "$&:");
}

function addressIn(bytes: Buffer, value: Span | undefined): string | undefined {
  if (value === undefined) return undefined;
  const { at, end } = value;
  if (end - at === 4) return `${bytes[at]}.${bytes[at + 1]}.${bytes[at + 2]}.${bytes[at + 3]}`;
  return addressOfBytes(bytes.subarray(at, end));
}

/** In the format of `ip`, without the length for a single address. */
function networkIn(bytes: Buffer, value: Span | undefined, length: number): string {
  const address = addressIn(bytes, value);
  if (address === undefined) return "default";
  return length === (isOfIPv6(address) ? 128 : 32) ? address : `${address}/${length}`;
}
