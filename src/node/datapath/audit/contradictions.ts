/**
 * Decides whether an event of the network contradicts the applied state. The changes of the datapath and of the keeper
 * do not, so they cause no audit. A wrong "yes" costs one audit. A wrong "no" delays the repair until a regular audit.
 */
import { isDeepStrictEqual } from "node:util";
import { unreachable } from "../../../base/assert.ts";
import { isWithin, withoutPrefixLength } from "../../../base/net/ip-address.ts";
import type { NetworkEvent } from "../../../kernel/routes/network-events.ts";
import { RTPROT_KERNEL } from "../../../kernel/routes/network-objects.ts";
import {
  LINK,
  NOWHERE,
  ROUTE_PROTOCOL,
  TASK_GATEWAY,
  TASK_GATEWAY6,
  TASK_LINK_PREFIX,
} from "../../../shared/mesh/kernel-names.ts";
import type { MeshView } from "../desired/mesh-view.ts";
import { type NetworkState, ruleKey } from "../desired/network-state.ts";
import { type InterfaceAddresses } from "../desired/publish-interfaces.ts";
import { isEarlyRule, isOwnRule, isReplyTable } from "../desired/reply-routes.ts";
import { markRulesOf } from "../host/mark-rules.ts";
import { routingRule, vxlanLink } from "../host/read-network.ts";
import type { OverlayState } from "../overlay/overlay-state.ts";
import { portOf, tunnelLink } from "../overlay/read-links.ts";

export interface Applied {
  readonly view: MeshView;
  /** Without routes. The kernel tells which program has changed a route. */
  readonly network: Omit<NetworkState, "routes">;
  /** At least the networks that the events are about. */
  readonly overlays: OverlayState;
  readonly uplink: Uplink;
  /** The addresses that the rules have for the interfaces in `uplink.published`. */
  readonly interfaces?: InterfaceAddresses | undefined;
  /** The present value of a setting. Undefined if its link is gone. */
  readonly readSetting: (path: string) => string | undefined;
}

/** The host's links on which the desired state depends. */
export interface Uplink {
  /** The link with the tunnel's address. Undefined if none has it. */
  readonly link: string | undefined;
  readonly address: string;
  /** Whether the node is behind NAT and waits for an address, which may appear on any link. */
  readonly isAnyLink: boolean;
  /** Interfaces to which services limit their ports. */
  readonly published: ReadonlySet<string>;
}

type EventOf<Kind> = NetworkEvent & { readonly kind: Kind };

export function contradicts(event: NetworkEvent, applied: Applied): boolean {
  switch (event.kind) {
    case "link":
      return isUplink(event.link.name, applied) || isOtherLink(event, applied);
    case "port":
      return isOtherPort(event, applied);
    case "address":
      if (isFloating(event, applied)) return false;
      return isUplink(event.device, applied) || isOtherAddress(event, applied);
    case "route":
      return isOtherRoute(event, applied);
    case "rule":
      return isOtherRule(event, applied);
    case "neighbour":
      return isOtherNeighbour(event, applied);
    case "fdb":
      return isOtherEntry(event, applied);
    case "setting":
      return isOtherSetting(event, applied);
    default:
      return unreachable(event);
  }
}

/** The keeper renews such an address every few seconds, and the rules have it in advance. */
function isFloating(
  { device, address, isDeleted }: EventOf<"address">,
  { view, uplink, interfaces }: Applied,
): boolean {
  const bare = withoutPrefixLength(address);
  // The ports of other services are answered at all addresses of an interface that they name.
  const isRenewal = !isDeleted && interfaces?.get(device)?.includes(bare) === true;
  if (uplink.published.has(device) && !isRenewal) return false;
  return view.services.some(({ floating }) => floating?.includes(bare) === true);
}

function isUplink(name: string, { uplink }: Applied): boolean {
  return uplink.isAnyLink || name === uplink.link || uplink.published.has(name);
}

function isOtherLink({ link, isDeleted, wentDown }: EventOf<"link">, applied: Applied): boolean {
  const { view, network, overlays } = applied;
  const { name } = link;
  const isLost = isDeleted || wentDown;
  // It has the route for removed tasks.
  if (name === NOWHERE) return true;
  if (name === LINK) return isLost || !isDeepStrictEqual(vxlanLink(link), network.links.get(name));
  if (network.taskLinks.has(name) || overlays.bridges.has(name)) return isLost;
  const [port, tunnel] = [overlays.ports.get(name), overlays.tunnels.get(name)];
  if (tunnel !== undefined && !isDeepStrictEqual(tunnelLink(link), tunnel)) return true;
  if (port !== undefined) return isLost || !isDeepStrictEqual(portOf(link), [[name, port]]);
  // The link was missing when the view was applied.
  return link.up && [...view.localLinks, ...view.overlayLinks].some((one) => one.link === name);
}

function isOtherPort({ device, flags }: EventOf<"port">, { overlays }: Applied): boolean {
  const port = overlays.ports.get(device);
  return port !== undefined && (port.learning !== flags.learning || port.flood !== flags.flood);
}

function isOtherAddress(event: EventOf<"address">, { network, uplink }: Applied): boolean {
  const { device, address, isDeleted } = event;
  const bare = withoutPrefixLength(address);
  if (bare === uplink.address) return true;
  if (device === LINK) {
    const isWanted = network.addresses.has(`${device} ${address}`);
    // The kernel adds a link-local address to every link.
    return isWanted === isDeleted && !address.startsWith("fe80:");
  }
  const link = network.taskLinks.get(device);
  if (link === undefined || !isDeleted) return false;
  return bare === TASK_GATEWAY || (bare === TASK_GATEWAY6 && link.gateway6);
}

/** Only for routes that another process or the kernel has changed. */
function isOtherRoute(event: EventOf<"route">, { view, network }: Applied): boolean {
  const { table, destination, device, via = destination } = event.route;
  if (event.protocol === RTPROT_KERNEL) return false;
  if (device.startsWith(TASK_LINK_PREFIX)) {
    if (!network.taskLinks.has(device)) return false;
    if (event.isDeleted) return true;
    // The keeper adds a task's routes with its link.
    const { address, address6 } = view.localLinks.find(({ link }) => link === device) ?? {};
    return via !== destination || (destination !== address && destination !== address6);
  }
  if (event.protocol === ROUTE_PROTOCOL || isReplyTable(table)) return true;
  if (destination === "default") return false;
  // A route that replaces one of Weft's is reported without that one's deletion.
  const subnets = view.subnet6 === undefined ? [view.subnet] : [view.subnet, view.subnet6];
  return subnets.some((subnet) => isWithin(withoutPrefixLength(destination), subnet));
}

function isOtherRule({ rule, isDeleted }: EventOf<"rule">, { network }: Applied): boolean {
  // Flow offload pauses while the host has a routing rule by mark.
  if (!isOwnRule(rule)) return markRulesOf([rule]).length > 0 || isEarlyRule(rule);
  return isDeepStrictEqual(routingRule(rule), network.rules.get(ruleKey(rule))) === isDeleted;
}

function isOtherNeighbour(event: EventOf<"neighbour">, { network, overlays }: Applied): boolean {
  const { device, address } = event;
  const found = event.isPermanent && !event.isDeleted ? event.mac : undefined;
  if (device === LINK) return found !== network.neighbours.get(address);
  return overlays.tunnels.has(device) && found !== overlays.neighbours.get(`${device} ${address}`);
}

function isOtherEntry(event: EventOf<"fdb">, { network, overlays }: Applied): boolean {
  const { device, mac, master, isDeleted } = event;
  if (master !== undefined) {
    const found = event.isStatic && !isDeleted ? device : undefined;
    const wanted = overlays.entries.get(`${master} ${mac}`);
    // The keeper adds an entry with each port, which the view may not have yet.
    return found !== wanted && (wanted !== undefined || overlays.ports.has(device));
  }
  const found = isDeleted ? undefined : event.to;
  if (device === LINK) return found !== network.fdb.get(mac);
  return overlays.tunnels.has(device) && found !== overlays.remotes.get(`${device} ${mac}`);
}

/** The host's facts depend on the settings for all links. */
function isOtherSetting({ device }: EventOf<"setting">, applied: Applied): boolean {
  if (device === "all") return true;
  return [...applied.network.sysctls, ...applied.overlays.sysctls].some(
    ([path, value]) =>
      path.includes(`/conf/${device}/`) && (applied.readSetting(path) ?? value) !== value,
  );
}
