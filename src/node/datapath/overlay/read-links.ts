/** Decodes the overlay networks' links from the listings of `ip` and `bridge`. */

import type { HostListing } from "../../../kernel/routes/host-listing.ts";
import { detailsOf, hasWord, isUp, nameOf, vxlanOf } from "../../../kernel/routes/listing.ts";
import { readSysctls } from "../../../kernel/system/sysctl.ts";
import type { JsonObject } from "../../../kernel/system/tool-json.ts";
import { numberOf, stringOf } from "../../../kernel/system/tool-json.ts";
import { IPV6_MTU_MIN } from "../../../shared/mesh/ipv6.ts";
import {
  BRIDGE_PREFIX,
  bridgeSettings,
  type LinkSetting,
  PORT_PREFIX,
  TUNNEL_PREFIX,
  vniOfLink,
} from "../../../shared/mesh/overlay-links.ts";
import { disableIPv6 } from "../host/facts.ts";
import { tunnelSettings } from "./desired-links.ts";
import type { BridgePort, OverlayState, TunnelLink } from "./overlay-state.ts";

export function decodeLinks({ links, neighbours, fdb }: HostListing): OverlayState {
  const bridges = links.filter((link) => isNetworkLink(link, BRIDGE_PREFIX));
  const tunnels = links.filter((link) => isNetworkLink(link, TUNNEL_PREFIX));
  const ports = links.filter((link) => nameOf(link).startsWith(PORT_PREFIX));
  const settings = [
    ...bridges.map(nameOf).flatMap(bridgeSettings),
    ...tunnels.map(nameOf).flatMap(tunnelSettings),
  ];
  return {
    bridges: new Map(bridges.map((link) => [nameOf(link), isUp(link)])),
    tunnels: new Map(tunnels.map((link) => [nameOf(link), tunnelOf(link)])),
    ports: new Map(
      [...tunnels, ...ports].flatMap((link) => {
        const port = portOf(link);
        return port === undefined ? [] : [[nameOf(link), port] as const];
      }),
    ),
    entries: new Map(fdb.filter(isEntry).map((one) => [keyOf(one, "master"), nameOf(one)])),
    remotes: new Map(
      fdb.filter(isRemote).map((one) => [keyOf(one, "ifname"), stringOf(one, "dst") ?? ""]),
    ),
    neighbours: new Map(
      neighbours
        .filter((one) => isNetworkName(stringOf(one, "dev"), TUNNEL_PREFIX))
        .map((one) => [
          `${stringOf(one, "dev")} ${stringOf(one, "dst")}`,
          stringOf(one, "lladdr") ?? "",
        ]),
    ),
    sysctls: new Map([...withoutIPv6(ports), ...readSysctls(settings.map(([path]) => path))]),
  };
}

/** A bridge has the MTU of its smallest port. If a container's link leaves it without IPv6, it is as it should be. */
function withoutIPv6(ports: readonly JsonObject[]): readonly LinkSetting[] {
  return ports
    .filter((port) => (numberOf(port, "mtu") ?? IPV6_MTU_MIN) < IPV6_MTU_MIN)
    .flatMap((port) => stringOf(port, "master") ?? [])
    .map((bridge) => [disableIPv6(bridge), "1"]);
}

function isNetworkLink(link: JsonObject, prefix: string): boolean {
  return isNetworkName(nameOf(link), prefix);
}

function isNetworkName(name: string | undefined, prefix: string): boolean {
  return name?.startsWith(prefix) === true && vniOfLink(name) !== undefined;
}

function tunnelOf(link: JsonObject): TunnelLink {
  return { ...vxlanOf(link), proxy: detailsOf(link, "info_data")["proxy"] === true };
}

/** Undefined if the link is no port. */
function portOf(link: JsonObject): BridgePort | undefined {
  const bridge = stringOf(link, "master");
  if (bridge === undefined) return undefined;
  const { learning, flood } = detailsOf(link, "info_slave_data");
  return { bridge, learning: learning !== false, flood: flood !== false, up: isUp(link) };
}

/** Excludes the entries that the kernel makes for the ports' own addresses. */
function isEntry(entry: JsonObject): boolean {
  return (
    stringOf(entry, "state") === "static" && isNetworkName(stringOf(entry, "master"), BRIDGE_PREFIX)
  );
}

function isRemote(entry: JsonObject): boolean {
  return hasWord(entry["flags"], "self") && isNetworkLink(entry, TUNNEL_PREFIX);
}

function keyOf(entry: JsonObject, device: "master" | "ifname"): string {
  return `${stringOf(entry, device)} ${stringOf(entry, "mac")}`;
}
