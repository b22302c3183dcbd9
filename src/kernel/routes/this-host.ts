/**
 * Reads the addresses and routes of the calling thread's network namespace. Needs no privilege. Each call blocks, and its
 * time grows with the host's containers, so no API request may make one as a matter of course.
 */
import type { Span } from "../netlink/message.ts";
import { libc } from "../system/libc.ts";
import { AF_INET6, AF_UNSPEC } from "../system/sockets.ts";
import {
  decodeHostRoute,
  decodeListedAddress,
  decodeRunningLink,
  type LinkNames,
} from "./decode-objects.ts";
import type { HostRoute, ListedAddress, RunningLink } from "./network-objects.ts";
import type { ObjectName } from "./rtnetlink.ts";
import { IP_FAMILIES, RtnetlinkSocket, TRIES } from "./rtnetlink-socket.ts";

export const thisHost = {
  /** The addresses of all links, also of those that are down. */
  addresses(only?: "IPv6"): readonly ListedAddress[] {
    const families = only === undefined ? IP_FAMILIES : [AF_INET6];
    return list("address", families, namesOnDemand(), decodeListedAddress).filter(
      ({ device }) => device !== "",
    );
  },

  /** The running links that have an address, in the kernel's order. */
  links(): readonly RunningLink[] {
    const links = list("link", [AF_UNSPEC], new Map(), decodeRunningLink);
    const names = new Map(links.map(({ index, name }) => [index, name]));
    const listed = list("address", IP_FAMILIES, names, decodeListedAddress);
    const byLink = Map.groupBy(listed, ({ device }) => device);
    return links.flatMap((link) => {
      const addresses = byLink.get(link.name);
      return addresses === undefined ? [] : [{ ...link, addresses }];
    });
  },

  /** The IPv4 routes of the main table, and the IPv6 routes of all tables but the local one. */
  routes(): readonly HostRoute[] {
    return list("route", IP_FAMILIES, namesOnDemand(), decodeHostRoute);
  },
};

/** Asks for single names, because a list of all links costs more. A link that is gone has no name. */
function namesOnDemand(): LinkNames {
  const names = new Map<number, string | undefined>();
  return {
    get(index) {
      if (!names.has(index)) names.set(index, libc().if_indextoname(index));
      return names.get(index);
    },
  };
}

/** Leaves out entries for which `decode` returns undefined. */
function list<T>(
  object: ObjectName,
  families: readonly number[],
  names: LinkNames,
  decode: (bytes: Buffer, body: Span, names: LinkNames) => T | undefined,
): readonly T[] {
  using socket = new RtnetlinkSocket(undefined);
  for (let tries = 1; ; tries++) {
    const found: T[] = [];
    let isWhole = true;
    for (const family of families) {
      for (const { entries, isInterrupted } of socket.list(object, family)) {
        isWhole &&= !isInterrupted;
        found.push(...entries.flatMap((entry) => decode(...entry, names) ?? []));
      }
    }
    if (isWhole || tries === TRIES) return found;
  }
}
