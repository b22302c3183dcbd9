/** Computes the maps of `frames.c` from the desired links, and encodes them in host byte order. Pure. */
import { addressBytes, isOfIPv6 } from "../../../base/net/ip-address.ts";
import { vniOfLink } from "../../../shared/mesh/overlay-links.ts";
import type { OverlayState, TunnelLink } from "./overlay-state.ts";
import { wordsOf } from "./overlay-state.ts";

/** Keys and values as hexadecimal digits. */
export interface FastEntries {
  readonly ports: ReadonlyMap<string, string>;
  readonly exits: ReadonlyMap<string, string>;
  readonly links: ReadonlyMap<string, string>;
}

export const NO_ENTRIES: FastEntries = { ports: new Map(), exits: new Map(), links: new Map() };

/** Each network's entries, by its bridge. */
export type FastNetworks = ReadonlyMap<string, FastEntries>;

const NO_ADDRESS = "00:00:00:00:00:00";
const NO_HOST = "00000000";

/** `indexes`: of existing links, by name. */
export function fastNetworks(
  { bridges, ports, entries, tunnels, remotes }: OverlayState,
  indexes: ReadonlyMap<string, number>,
): FastNetworks {
  const networks = new Map(
    [...bridges.keys()].map((bridge) => [
      bridge,
      {
        ports: new Map<string, string>(),
        exits: new Map<string, string>(),
        links: new Map<string, string>(),
      },
    ]),
  );
  const add = (name: string, address: string) => {
    const [bridge = "", index] = [ports.get(name)?.bridge, indexes.get(name)];
    const [network, vni] = [networks.get(bridge), vniOfLink(bridge)];
    if (network === undefined || vni === undefined || index === undefined) return undefined;
    const isTunnel = tunnels.has(name);
    const own = isTunnel ? NO_ADDRESS : address;
    network.ports.set(word(index), `${word(vni)}${digits(own)}${isTunnel ? "01" : "00"}00`);
    network.links.set(word(index), word(index));
    return { bridge, exits: network.exits, vni, index };
  };
  // A tunnel without addresses has no entry on the bridge, but its frames arrive all the same.
  for (const name of tunnels.keys()) add(name, NO_ADDRESS);
  for (const [key, name] of entries) {
    const [bridge, address] = wordsOf(key);
    const found = add(name, address);
    if (found?.bridge !== bridge) continue;
    const tunnel = tunnels.get(name);
    const host = tunnel && isPlain(tunnel) ? remotes.get(`${name} ${address}`) : undefined;
    found.exits.set(
      `${word(found.vni)}${digits(address)}0000`,
      `${word(found.index)}${half(tunnel?.mtu ?? 0)}0000${hostBytes(host)}`,
    );
  }
  return networks;
}

/** This node's end of the tunnels (struct underlay). Undefined if no program may add or remove their headers. */
export function ownEnd(
  { tunnels }: OverlayState,
  [first, last]: readonly [first: number, last: number],
): Buffer | undefined {
  const tunnel = [...tunnels.values()].find(isPlain);
  if (tunnel === undefined) return undefined;
  const port = Buffer.alloc(2);
  port.writeUInt16BE(tunnel.port);
  const rest = `${port.toString("hex")}${half(first)}${half(last - first)}0000`;
  return Buffer.from(`${hostBytes(tunnel.local)}${rest}`, "hex");
}

/** Whether its packets leave the host over IPv4, and by no other network namespace. */
function isPlain({ encrypted, local }: TunnelLink): boolean {
  return encrypted !== true && !isOfIPv6(local);
}

function hostBytes(address: string | undefined): string {
  return (address === undefined ? undefined : addressBytes(address))?.toString("hex") ?? NO_HOST;
}

function digits(address: string): string {
  return address.replaceAll(":", "");
}

function word(value: number): string {
  return Buffer.from(new Uint32Array([value]).buffer).toString("hex");
}

function half(value: number): string {
  return Buffer.from(new Uint16Array([value]).buffer).toString("hex");
}
