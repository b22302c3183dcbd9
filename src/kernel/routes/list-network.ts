/** Lists the objects of a network namespace. `namespace` is its file, and absent for that of this process. */

import { setImmediate } from "node:timers/promises";
import type { Span } from "../netlink/message.ts";
import { AF_BRIDGE, AF_UNSPEC } from "../system/sockets.ts";
import {
  decodeAddress,
  decodeEntry,
  decodeLink,
  decodeNeighbour,
  decodeRoute,
  decodeRule,
  indexAndName,
  type LinkNames,
  protocolOfRoute,
} from "./decode-objects.ts";
import type { AddressedLink, Neighbour, NetworkListing, Route } from "./network-objects.ts";
import { type ObjectName } from "./rtnetlink.ts";
import { type Entry, IP_FAMILIES, RtnetlinkSocket, TRIES } from "./rtnetlink-socket.ts";

/** `protocol`: the number of the routes to list. */
export async function listNetwork(protocol: number, namespace?: string): Promise<NetworkListing> {
  using socket = new RtnetlinkSocket(namespace);
  const { links, names } = await linksOf(socket);
  const neighbours = await list(socket, "neighbour", [AF_UNSPEC], names, decodeNeighbour);
  return {
    links,
    routes: await routesOf(socket, names, protocol),
    rules: await list(socket, "rule", IP_FAMILIES, names, decodeRule),
    neighbours: neighbours.filter(({ isPermanent }) => isPermanent),
    fdb: await list(socket, "neighbour", [AF_BRIDGE], names, decodeEntry),
  };
}

export async function listLinks(namespace?: string): Promise<readonly AddressedLink[]> {
  using socket = new RtnetlinkSocket(namespace);
  return (await linksOf(socket)).links;
}

/** The routes of all protocols and tables. */
export async function listRoutes(namespace?: string): Promise<readonly Route[]> {
  using socket = new RtnetlinkSocket(namespace);
  return await routesOf(socket, (await linksOf(socket)).names, undefined);
}

/** The neighbours that the kernel has resolved by itself, or is resolving. */
export async function listLearnedNeighbours(namespace?: string): Promise<readonly Neighbour[]> {
  using socket = new RtnetlinkSocket(namespace);
  const { names } = await linksOf(socket);
  const neighbours = await list(socket, "neighbour", [AF_UNSPEC], names, decodeNeighbour);
  return neighbours.filter(({ isPermanent }) => !isPermanent);
}

async function linksOf(socket: RtnetlinkSocket) {
  // A link may come before its master, so all names are needed first.
  const entries = await list<Entry>(socket, "link", [AF_UNSPEC], new Map(), (bytes, body) => [
    bytes,
    body,
  ]);
  const names: LinkNames = new Map(entries.map((entry) => indexAndName(...entry)));
  const addresses = Map.groupBy(
    await list(socket, "address", IP_FAMILIES, names, decodeAddress),
    ({ device }) => device,
  );
  const links = entries.map((entry): AddressedLink => {
    const link = decodeLink(...entry, names);
    return { ...link, addresses: addresses.get(link.name)?.map(({ address }) => address) ?? [] };
  });
  return { links, names };
}

/** Routes of other protocols are not decoded, because a router has a million. */
function routesOf(socket: RtnetlinkSocket, names: LinkNames, protocol: number | undefined) {
  return list(socket, "route", IP_FAMILIES, names, (bytes, body) =>
    protocol === undefined || protocolOfRoute(bytes, body) === protocol
      ? decodeRoute(bytes, body, names)
      : undefined,
  );
}

/** Leaves out entries for which `decode` returns undefined. */
async function list<T>(
  socket: RtnetlinkSocket,
  object: ObjectName,
  families: readonly number[],
  names: LinkNames,
  decode: (bytes: Buffer, body: Span, names: LinkNames) => T | undefined,
): Promise<readonly T[]> {
  for (let tries = 1; ; tries++) {
    const found: T[] = [];
    let isWhole = true;
    for (const family of families) {
      for (const { entries, isInterrupted } of socket.list(object, family)) {
        isWhole &&= !isInterrupted;
        const decoded = entries.map((entry) => decode(...entry, names));
        found.push(...decoded.filter((one) => one !== undefined));
        // Other work can run between the parts of a long list.
        await setImmediate();
      }
    }
    if (isWhole || tries === TRIES) return found;
  }
}
