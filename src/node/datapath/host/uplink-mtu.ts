/** The MTU that the tunnels may use: the smallest one of the routes to the peers. */
import { addressBytes, isOfIPv6 } from "../../../base/net/ip-address.ts";
import {
  type FoundRoute,
  findRoutes,
  type RouteQuestion,
} from "../../../kernel/routes/find-routes.ts";
import type { NetworkEvent } from "../../../kernel/routes/network-events.ts";
import type { Link } from "../../../kernel/routes/network-objects.ts";
import { readSysctl } from "../../../kernel/system/sysctl.ts";
import { MTU_ETHERNET } from "../../../shared/cluster/networks/network-constants.ts";
import { LINK } from "../../../shared/mesh/kernel-names.ts";
import { leadsNowhere, type NetworkReading } from "./read-network.ts";

/** The kernel's smallest MTU of a path (`net.ipv4.route.min_pmtu`). On a narrower route, the tunnel's packets are fragmented. */
const ROUTE_MTU_MIN = 552;

type HostLinks = Pick<NetworkReading, "owners" | "outer">;

export interface UplinkKernel {
  readonly findRoutes: typeof findRoutes;
  readonly readSysctl: typeof readSysctl;
}

export class UplinkMTU {
  readonly #kernel: UplinkKernel;
  /** By the peer's address. A peer keeps its MTU while it has no route, so that its reboot changes nothing here. */
  #byPeer: ReadonlyMap<string, number> = new Map();
  /** The last measurement. `links`: those of the routes. `peers`: their addresses as bits. */
  #last:
    | { question: RouteQuestion; links: ReadonlySet<string>; peers: readonly string[] }
    | undefined;

  constructor(kernel: UplinkKernel = { findRoutes, readSysctl }) {
    this.#kernel = kernel;
  }

  /** Undefined if no link has the source address. */
  measure(question: RouteQuestion, { owners, outer }: HostLinks): number | undefined {
    const owner = owners.get(question.source);
    if (owner === undefined) return undefined;
    const mtus = this.#lookUp(question);
    // The peers' packets arrive on this link. And while a VPN starts, the peers may still have the default route.
    if (owner.leadsNowhere !== true) return Math.min(owner.mtu, ...mtus);
    if (mtus.length > 0) return Math.min(...mtus);
    // The first peer will probably be behind one of these.
    const others = [...owners.values()].filter((one) => outer.has(one.link) && !one.leadsNowhere);
    return others.length === 0 ? MTU_ETHERNET : Math.min(...others.map(({ mtu }) => mtu));
  }

  /** The same for the last question, if one of the events may have changed the answer. Otherwise undefined. */
  measureAfter(events: readonly NetworkEvent[], host: HostLinks): number | undefined {
    if (this.#last === undefined) return undefined;
    const { question, links, peers } = this.#last;
    const mayMatter = (event: NetworkEvent) => {
      if (event.kind === "link") return links.has(event.link.name);
      if (event.kind !== "route") return event.kind === "rule";
      // A router has a million other routes, which change all the time.
      const prefix = bitsOf(event.route.destination);
      return peers.some((peer) => peer.startsWith(prefix));
    };
    return events.some(mayMatter) ? this.measure(question, host) : undefined;
  }

  /** The MTU of each peer that has or had a route. */
  #lookUp(question: RouteQuestion): readonly number[] {
    const { source, destinations } = question;
    const routes = this.#kernel.findRoutes(question);
    const links = [...routes.values()].flatMap((route) => route.links);
    const linkMTUs = new Map(
      Array.from(new Set(links.filter(leadsToPeers)), (link) => [link, this.#mtuOf(link, source)]),
    );
    this.#byPeer = new Map(
      destinations.flatMap((peer) => {
        const mtu = routeMTU(routes.get(peer), linkMTUs) ?? this.#byPeer.get(peer);
        return mtu === undefined ? [] : [[peer, mtu]];
      }),
    );
    const names = new Set(links.map(({ name }) => name));
    this.#last = { question, links: names, peers: destinations.map(bitsOf) };
    return [...this.#byPeer.values()];
  }

  /** A router advertisement can lower a link's MTU for IPv6 only. */
  #mtuOf({ name, mtu }: Link, source: string): number {
    if (!isOfIPv6(source)) return mtu;
    return Math.min(mtu, Number(this.#kernel.readSysctl(`net/ipv6/conf/${name}/mtu`) ?? mtu));
  }
}

/** The tunnel's own MTU must not count, or it would shrink with each measurement. */
function leadsToPeers(link: Link): boolean {
  return link.name !== LINK && !leadsNowhere(link);
}

/** Undefined if the route leads to no other host. */
function routeMTU(route: FoundRoute | undefined, linkMTUs: ReadonlyMap<Link, number>) {
  const mtus = route?.links.flatMap((link) => linkMTUs.get(link) ?? []) ?? [];
  if (mtus.length === 0) return undefined;
  return Math.min(Math.max(route?.mtu ?? Infinity, ROUTE_MTU_MIN), ...mtus);
}

/** The prefix of an address or of a route's destination, as "0" and "1". It is empty for a default route. */
function bitsOf(destination: string): string {
  const [address = "", length = Infinity] = destination.split("/");
  const bytes = Array.from(addressBytes(address) ?? [], (byte) =>
    byte.toString(2).padStart(8, "0"),
  );
  return bytes.join("").slice(0, Number(length));
}
