/**
 * Decides which lines of `nft monitor` and `ip monitor` concern Weft, and how urgent an audit is. Pure. A line too many
 * costs one audit. A missed line delays the repair until the next regular audit.
 */
import { addressBytes, isWithin } from "../../../base/net/ip-address.ts";
import {
  LINK,
  NOWHERE,
  ROUTE_PROTOCOL,
  TABLE,
  TASK_GATEWAY6,
  TASK_LINK_PREFIX,
} from "../../../shared/mesh/kernel-names.ts";
import { BRIDGE_PREFIX, PORT_PREFIX, TUNNEL_PREFIX } from "../../../shared/mesh/overlay-links.ts";
import { REPLY_TABLES } from "../desired/reply-routes.ts";
import { OVERLAY_TABLE } from "../overlay/host-rules.ts";

/**
 * `lost`: a whole table is gone, and packets are misrouted. `changed`: a single object differs. `usual`: the line
 * probably belongs to the start of a container, but damage can look the same.
 */
export type Urgency = "lost" | "changed" | "usual";

/** The host's link that the tunnel uses. */
export interface Uplink {
  /** The link with the tunnel's address. Undefined if none has it. */
  readonly link: string | undefined;
  readonly address: string;
  /** Whether the node is behind NAT and waits for an address, which may appear on any link. */
  readonly isAnyLink?: boolean;
  /** Interfaces to which services limit their ports. */
  readonly published: ReadonlySet<string>;
  /** The subnets of the mesh, which Weft routes. */
  readonly subnets: readonly string[];
}

const TABLES = [TABLE, OVERLAY_TABLE];
const TABLE_IS_GONE: ReadonlySet<string> = new Set(TABLES.map((table) => `delete table ${table}`));
const OWN_TABLES = new RegExp(` (${TABLES.join("|")})( |$)`);
/** Chains and tables of other programs that contain Weft's rules, or have to accept its packets. */
const OTHERS =
  / ip6? filter (DOCKER-[\w-]+|WEFT-FORWARD|FORWARD|INPUT)\b|^(add|delete) table inet firewalld\b/;
/** The kernel's event buffer was full, and events are lost. */
const EVENTS_LOST = "# ERROR";

/** Undefined for lines that do not concern Weft. */
export function urgencyOfRules(line: string): Urgency | undefined {
  const text = line.trim();
  if (TABLE_IS_GONE.has(text)) return "lost";
  if (text.startsWith(EVENTS_LOST)) return "changed";
  if (text.startsWith("#")) return undefined;
  const isOurs = [OWN_TABLES, OTHERS].some((news) => news.test(text));
  return isOurs ? "changed" : undefined;
}

const OVERLAY_LINKS = `(?:${BRIDGE_PREFIX}|${TUNNEL_PREFIX}|${PORT_PREFIX})[0-9a-f]{6,}`;
const OWN_LINKS = new RegExp(`\\b(${LINK}|${TASK_LINK_PREFIX}[0-9a-z]+|${OVERLAY_LINKS})\\b`);
const OWN_NUMBERS = new RegExp(`\\b(proto|protocol) ${ROUTE_PROTOCOL}\\b`);
/**
 * Lines about a task's link in its normal life: creation, going up, the gateway's address, and the task as its own next
 * hop. So the start of a container causes no audit of its own.
 */
const TASK_LINK = `${TASK_LINK_PREFIX}[0-9a-z]+`;
const USUAL_OF_TASK_LINKS: readonly RegExp[] = [
  new RegExp(`^\\d+: ${TASK_LINK}@\\S+: <(\\S+,)?UP[,>]`),
  new RegExp(`^\\d+: ${TASK_LINK}@\\S+: .* qdisc noop `),
  new RegExp(`^\\d+: ${TASK_LINK} +inet6? `),
  new RegExp(`^(\\S+) via \\1 dev ${TASK_LINK} proto ${ROUTE_PROTOCOL}\\b`),
  new RegExp(`^[0-9a-f]\\S*:\\S+ dev ${TASK_LINK} proto ${ROUTE_PROTOCOL}\\b`),
  new RegExp(`^inet6? ${TASK_LINK} (forwarding |.*rp_filter loose)`),
];
/** The same for bridges of overlay networks and their ports. */
const PORT = `${PORT_PREFIX}[0-9a-f]{12}`;
const BRIDGE = `${BRIDGE_PREFIX}[0-9a-f]{6}`;
const USUAL_OF_OVERLAYS: readonly RegExp[] = [
  new RegExp(`^\\d+: ${PORT}@\\S+: <(\\S+,)?UP[,>].* master ${BRIDGE} `),
  new RegExp(`^\\d+: (${PORT}@\\S+|${BRIDGE}): .* qdisc noop `),
  new RegExp(`^\\d+: ${BRIDGE}: <(\\S+,)?UP[,>]`),
  new RegExp(`^dev ${PORT} lladdr `),
  // MAC addresses of the ports themselves. Those of containers begin with 02:42, like Docker's.
  new RegExp(`^(Deleted )?dev (${PORT}|${BRIDGE}) lladdr (?!02:42:)`),
  new RegExp(`^inet (${PORT}|${BRIDGE}) forwarding off `),
];

/** Weft sets no neighbours on these links. */
const NEIGHBOUR_OF_TASK = new RegExp(
  `^(Deleted )?\\S+ dev ${TASK_LINK} (lladdr|router|proxy|[A-Z]+)\\b`,
);
/** The kernel removes the routes of a link that goes down, and reports only the link. */
const OF_NOWHERE = new RegExp(`^\\d+: ${NOWHERE}: `);

const USUAL = [...USUAL_OF_TASK_LINKS, ...USUAL_OF_OVERLAYS];

/** Entries that the kernel adds for each link and address. The gateway's address is Weft's only link-local one. */
const BY_THE_KERNEL = new RegExp(
  `\\bproto kernel\\b|\\bff0[0-9a-f]::|\\binet6 fe80::(?!${TASK_GATEWAY6.slice("fe80::".length)}/)`,
);
/** Flow offload pauses while the host has such a routing rule. */
const RULE_BY_MARK = /\bfwmark /;
/** Settings for all links: forwarding and reverse-path filtering. */
const FOR_ALL_LINKS = /^inet6? all (forwarding|.*rp_filter)/;

/** Undefined for lines that do not concern Weft. */
export function urgencyOfNetwork(line: string, uplink: Uplink | undefined): Urgency | undefined {
  if (FOR_ALL_LINKS.test(line) || REPLY_TABLES.test(line) || OF_NOWHERE.test(line))
    return "changed";
  if (BY_THE_KERNEL.test(line) || NEIGHBOUR_OF_TASK.test(line)) return undefined;
  if (RULE_BY_MARK.test(line)) return "changed";
  if (USUAL.some((usual) => usual.test(line))) return "usual";
  if (OWN_LINKS.test(line) || OWN_NUMBERS.test(line)) return "changed";
  if (uplink === undefined) return undefined;
  return isOfUplink(line, uplink) || isRouteIntoMesh(line, uplink) ? "changed" : undefined;
}

/** Whether the line is about a link or its addresses. */
export function isOfLink(line: string): boolean {
  return /^(?:Deleted )?\d+: /.test(line);
}

/**
 * Whether a line without urgency is about a neighbour that follows traffic, or a multicast address. Such lines come all
 * the time. The kernel reports the deletion of Weft's own neighbours in the same words.
 */
function isOfTraffic(line: string): boolean {
  return /^(Deleted )?ff0|\b(REACHABLE|STALE|DELAY|PROBE|INCOMPLETE|FAILED)\s*$/.test(line);
}

/** A route that replaces one of Weft's is reported without that one's deletion. */
function isRouteIntoMesh(line: string, { subnets }: Uplink): boolean {
  const destination = /^(?:[a-z]+ )?([0-9a-f.:]+)(?:\/\d+)? /.exec(line)?.[1] ?? "";
  if (addressBytes(destination) === undefined || isOfTraffic(line)) return false;
  return subnets.some((subnet) => isWithin(destination, subnet));
}

/** Matches "2: eth0: <FLAGS> mtu 1500 …" and "2: eth0 inet 192.168.99.100/24 …", but not neighbours. */
function isOfUplink(line: string, uplink: Uplink): boolean {
  const link = /^(?:Deleted )?\d+: ([^:@\s]+)/.exec(line)?.[1];
  if (link === undefined) return false;
  if (uplink.isAnyLink === true || uplink.published.has(link)) return true;
  return link === uplink.link || / inet6? (\S+)\//.exec(line)?.[1] === uplink.address;
}
