/** Finds the overlay networks' links in a listing, and reads their settings. */

import type { Link, NetworkListing } from "../../../kernel/routes/network-objects.ts";
import { readSysctls } from "../../../kernel/system/sysctl.ts";
import { IPV6_MTU_MIN } from "../../../shared/mesh/ipv6.ts";
import {
  BRIDGE_PREFIX,
  bridgeSettings,
  type LinkSetting,
  PORT_PREFIX,
  TUNNEL_PREFIX,
  vniOfLink,
} from "../../../shared/mesh/overlay-links.ts";
import { disableIPv6 } from "../desired/host-facts.ts";
import { tunnelOf } from "../desired/network-state.ts";
import { tunnelSettings } from "./desired-links.ts";
import type { BridgePort, OverlayState, TunnelLink } from "./overlay-state.ts";

export function decodeLinks({ links, neighbours, fdb }: NetworkListing): OverlayState {
  const bridges = links.filter(({ name }) => isNetworkLink(name, BRIDGE_PREFIX));
  const tunnels = links.filter(({ name }) => isNetworkLink(name, TUNNEL_PREFIX));
  const ports = links.filter(({ name }) => name.startsWith(PORT_PREFIX));
  const settings = [
    ...bridges.flatMap(({ name }) => bridgeSettings(name)),
    ...tunnels.flatMap(({ name }) => tunnelSettings(name)),
  ];
  const entries = fdb.filter((one) => one.isStatic && isNetworkLink(one.master, BRIDGE_PREFIX));
  const remotes = fdb.filter((one) => !one.master && isNetworkLink(one.device, TUNNEL_PREFIX));
  return {
    bridges: new Map(bridges.map(({ name, up }) => [name, up])),
    tunnels: new Map(tunnels.map((link) => [link.name, tunnelLink(link)])),
    ports: new Map([...tunnels, ...ports].flatMap(portOf)),
    entries: new Map(entries.map(({ master, mac, device }) => [`${master} ${mac}`, device])),
    remotes: new Map(remotes.map(({ device, mac, to }) => [`${device} ${mac}`, to ?? ""])),
    neighbours: new Map(
      neighbours
        .filter(({ device }) => isNetworkLink(device, TUNNEL_PREFIX))
        .map(({ device, address, mac }) => [`${device} ${address}`, mac ?? ""]),
    ),
    sysctls: new Map([...withoutIPv6(ports), ...readSysctls(settings.map(([path]) => path))]),
  };
}

/** A bridge has the MTU of its smallest port. If a container's link leaves it without IPv6, it is as it should be. */
function withoutIPv6(ports: readonly Link[]): readonly LinkSetting[] {
  return ports
    .filter(({ mtu }) => mtu < IPV6_MTU_MIN)
    .flatMap(({ master }) => master ?? [])
    .map((bridge) => [disableIPv6(bridge), "1"]);
}

function isNetworkLink(name: string | undefined, prefix: string): boolean {
  return name?.startsWith(prefix) === true && vniOfLink(name) !== undefined;
}

export function tunnelLink(link: Link): TunnelLink {
  return { ...tunnelOf(link), proxy: link.vxlan?.proxy === true };
}

/** Empty if the link is no port. */
export function portOf({ name, master, port, up }: Link): readonly [string, BridgePort][] {
  if (master === undefined) return [];
  const { learning = true, flood = true } = port ?? {};
  return [[name, { bridge: master, learning, flood, up }]];
}
