/** Links, addresses, routes and other network state as data. Desired and actual state have the same form. */

import { present } from "../../../base/data/defined.ts";
import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import {
  type Link,
  NO_TABLE,
  type Route,
  type RoutingRule,
} from "../../../kernel/routes/network-objects.ts";

export interface VxlanLink {
  readonly vni: number;
  readonly port: number;
  readonly local: string;
  readonly learning: boolean;
  readonly mac: string;
  readonly mtu: number;
  readonly up: boolean;
  /** Whether its packets pass the namespace of encrypted tunnels. */
  readonly encrypted?: true;
}

/** The host's end of a task's veth pair. The keeper makes it. The datapath watches the properties that packets need. */
export interface TaskLink {
  readonly up: boolean;
  /** Whether the link has the task's gateway address. */
  readonly gateway: boolean;
  /** The same for IPv6. The address may also exist where it is not needed. */
  readonly gateway6: boolean;
}

/**
 * The maps' keys:
 *
 * - links and task links: name
 * - addresses: "DEVICE ADDRESS/32" or "/128"
 * - routes: `routeKey`
 * - rules: `ruleKey`
 * - neighbours: address
 * - fdb: MAC address
 * - sysctls: path below /proc/sys
 *
 * Neighbours and forwarding entries are those of Weft's own device.
 */
export interface NetworkState {
  readonly links: ReadonlyMap<string, VxlanLink>;
  readonly taskLinks: ReadonlyMap<string, TaskLink>;
  readonly addresses: ReadonlyMap<string, true>;
  readonly routes: ReadonlyMap<string, Route>;
  readonly rules: ReadonlyMap<string, RoutingRule>;
  readonly neighbours: ReadonlyMap<string, string>;
  readonly fdb: ReadonlyMap<string, string>;
  readonly sysctls: ReadonlyMap<string, string>;
}

export const EMPTY_NETWORK: NetworkState = {
  links: new Map(),
  taskLinks: new Map(),
  addresses: new Map(),
  routes: new Map(),
  rules: new Map(),
  neighbours: new Map(),
  fdb: new Map(),
  sysctls: new Map(),
};

/** A table has one rule for each address family. */
export function ruleKey({ table, from, priority }: RoutingRule): string {
  const name = table === NO_TABLE ? `priority ${priority}` : table;
  return isOfIPv6(from) ? `${name} ipv6` : name;
}

/** Endpoints have a route in the main table each. Their address is the key, and needs no copy. */
export function routeKey({ table, destination }: Route): string {
  return table === "main" ? destination : `${table} ${destination}`;
}

/** The properties that all of Weft's tunnels have. A link of another kind gets the VNI 0, so plans replace it. */
export function tunnelOf({ vxlan, mtu, crossesNamespaces }: Link): Omit<VxlanLink, "mac" | "up"> {
  const { vni = 0, port = 0, local = "", learning = true } = vxlan ?? {};
  // Only the packets of encrypted tunnels pass another network namespace.
  return { vni, port, local, learning, mtu, ...present({ encrypted: crossesNamespaces }) };
}
