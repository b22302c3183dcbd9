/** A change of a network namespace's links, addresses, routes, rules, neighbours, forwarding entries or settings. */
import { getSystemErrorMessage } from "node:util";
import { SystemError } from "../../base/errors.ts";
import type { LinkAddress, Route, RoutingRule, Vxlan } from "./network-objects.ts";

export type NetworkChange = NetlinkChange | SettingChange;

export type NetlinkChange =
  | LinkAddition
  | (LinkProperties & { readonly kind: "link.set"; readonly master?: string; readonly up?: true })
  | { readonly kind: "link.delete"; readonly name: string }
  /** The kernel refuses another VNI than the present one. */
  | {
      readonly kind: "vxlan.set";
      readonly name: string;
      readonly vni: number;
      readonly local: string;
    }
  | {
      readonly kind: "port.set";
      readonly name: string;
      readonly learning: boolean;
      readonly flood?: boolean;
    }
  | AddressChange
  | LocalRouteChange
  | { readonly kind: "route.replace"; readonly route: Route; readonly protocol: number }
  /** Without a device, it deletes the route by any device. */
  | { readonly kind: "route.delete"; readonly route: RouteMatch; readonly protocol: number }
  | { readonly kind: "rule.add"; readonly rule: RoutingRule; readonly protocol: number }
  | { readonly kind: "rule.delete"; readonly rule: RoutingRule }
  | NeighbourChange
  | EntryChange;

export type RouteMatch = Omit<Route, "device"> & Partial<Route>;

export interface LinkProperties {
  readonly name: string;
  readonly mac?: string;
  readonly mtu?: number;
}

/** A new link is down. */
export interface LinkAddition extends LinkProperties {
  readonly kind: "link.add";
  readonly type: LinkType;
  /** Absent for the next free one. */
  readonly index?: number;
  /** For a tunnel: the file of another network namespace, in which it sends and receives. */
  readonly underlay?: string;
}

export type LinkType =
  /** Forwards multicast without a querier. */
  | { readonly kind: "bridge" }
  | { readonly kind: "veth"; readonly peer: LinkProperties }
  | (Vxlan & { readonly kind: "vxlan"; readonly ttl: number })
  | { readonly kind: "wireguard" };

/** An IPv6 address can be used at once, without duplicate address detection. */
export interface AddressChange extends LinkAddress {
  readonly kind: "address.replace" | "address.delete";
  readonly scope?: "link" | "host";
  /** The prefix length then belongs to the peer. */
  readonly peer?: string;
  /** The kernel removes the address after this time, and does not choose an IPv6 one as a source. For good when absent. */
  readonly lifetimeS?: number;
}

/** The route that delivers the packets for an IPv6 address to the host itself. A deletion matches the protocol. */
export interface LocalRouteChange {
  readonly kind: "local-route.replace" | "local-route.delete";
  readonly device: string;
  readonly address: string;
  readonly protocol: number;
  /** The source of the host's own packets to the address. */
  readonly source?: string;
  readonly lifetimeS?: number;
}

/** A new neighbour is permanent. A deletion needs no `mac`. */
export interface NeighbourChange {
  readonly kind: "neighbour.replace" | "neighbour.delete";
  readonly device: string;
  readonly address: string;
  readonly mac?: string;
}

/** With `to`, a permanent entry of a VXLAN device. Otherwise a static entry of the bridge whose port `device` is. */
export interface EntryChange {
  readonly kind: "fdb.replace" | "fdb.delete";
  readonly device: string;
  readonly mac: string;
  readonly to?: string;
}

export interface SettingChange {
  readonly kind: "sysctl.set";
  /** Below /proc/sys. */
  readonly path: string;
  readonly value: string;
  /** Whether the setting may be missing. */
  readonly isOptional?: boolean;
}

/** The kernel has refused a change. */
export class NetworkChangeError extends SystemError {
  readonly errno: number;

  /** `reason`: the kernel's own words, if it has any. */
  constructor(change: NetlinkChange, errno: number, reason = getSystemErrorMessage(-errno)) {
    const [object, verb] = change.kind.split(".");
    super(`cannot ${verb} ${object} ${subjectOf(change)}: ${reason} (errno ${errno})`);
    this.errno = errno;
  }
}

function subjectOf(change: NetlinkChange): string {
  if ("name" in change) return change.name;
  if ("route" in change) return `${change.route.destination} in table ${change.route.table}`;
  if ("rule" in change) return `from ${change.rule.from} to table ${change.rule.table}`;
  return `${"address" in change ? change.address : change.mac} on ${change.device}`;
}
