/**
 * Follows the node's advertised address when its interface gets another one. A floating address, as of keepalived, moves
 * between hosts and must not become the node's own. The kernel does not mark it, so two signs identify it. It has been
 * beside the node's address. Or it has a host's prefix (/32, /128) and the node's address has a network's.
 */

import { isDeepStrictEqual } from "node:util";
import type { Clock } from "../../base/clock.ts";
import { elsewhere, hostOf } from "../../base/net/host-port.ts";
import { thisHost } from "../../kernel/routes/this-host.ts";
import {
  type InterfaceAddress,
  type Interfaces,
  ownInterfaces,
} from "../../node/keeper/own-interfaces.ts";
import type { SavedState } from "../life/saved-state.ts";
import { addressesOf, addressNow, ownManagerAddr } from "./addresses.ts";
import { type IPv6Marks, marksOf } from "./passing-addresses.ts";

/** An address that is added this shortly before the node's own is removed replaces it. */
const OVERLAP_MS_MAX = 30_000;
/** The number of floating addresses that a node remembers. The oldest are forgotten. */
const FLOATING_MAX = 64;

export interface HostAddresses extends IPv6Marks {
  readonly interfaces: Interfaces;
}

function readHostAddresses(): HostAddresses {
  return { interfaces: ownInterfaces(), ...marksOf(thisHost.addresses("IPv6")) };
}

export class OwnAddress {
  readonly #clock: Pick<Clock, "monotonic">;
  readonly #read: () => HostAddresses;
  /** The time at which each floating address was added. Undefined before the first check. */
  #addedAt: Map<string, number> | undefined;

  constructor(clock: Pick<Clock, "monotonic">, read = readHostAddresses) {
    this.#clock = clock;
    this.#read = read;
  }

  /** The state for the host's present addresses. The same object if nothing has changed. */
  follow(state: SavedState): SavedState {
    const now = this.#clock.monotonic();
    const addedAt = this.#addedAt;
    const recent = [...(addedAt ?? [])].filter(([, at]) => now - at <= OVERLAP_MS_MAX);
    const next = followed(state, this.#read(), new Set(recent.map(([address]) => address)));
    const added = next.floatingAddrs?.filter((one) => state.floatingAddrs?.includes(one) !== true);
    const stamped = addedAt === undefined ? [] : (added ?? []).map((one) => [one, now] as const);
    this.#addedAt = new Map([...recent, ...stamped]);
    return isDeepStrictEqual(next, state) ? state : next;
  }
}

/** The address at which others reach this node now, if it advertises one. */
export function advertisedHost(state: SavedState): string {
  return hostOf(followed(state, readHostAddresses(), new Set()).advertiseAddr);
}

/** The state with this advertised address. A node that listens only at its address listens at the new one. */
export function movedTo(state: SavedState, host: string): SavedState {
  const moved = { ...state, advertiseAddr: elsewhere(state.advertiseAddr, host) };
  if (hostOf(state.listenAddr) !== hostOf(state.advertiseAddr)) return moved;
  const listenAddr = elsewhere(state.listenAddr, host);
  const managers = state.role === "manager" ? [ownManagerAddr(listenAddr)] : state.managers;
  return { ...moved, listenAddr, managers };
}

/** `recent` has the addresses that were added within OVERLAP_MS_MAX. */
function followed(state: SavedState, host: HostAddresses, recent: ReadonlySet<string>): SavedState {
  const { advertiseInterface: name, floatingAddrs = [], advertiseHasNetwork } = state;
  if (name === undefined) return state;
  const before = hostOf(state.advertiseAddr);
  const infos = host.interfaces[name] ?? [];
  const successorWithout = (floating: readonly string[]) => {
    const mayBeOwn = (info: InterfaceAddress) =>
      info.address === before ||
      (!floating.includes(info.address) && (advertiseHasNetwork !== true || hasNetwork(info)));
    const interfaces = { ...host.interfaces, [name]: infos.filter(mayBeOwn) };
    return addressNow(before, name, interfaces, host.passing);
  };
  const unknown = successorWithout(floatingAddrs);
  const address =
    unknown === before
      ? successorWithout(floatingAddrs.filter((one) => !recent.has(one)))
      : unknown;
  const own = infos.find((info) => info.address === address);
  if (own === undefined) return state;
  const beside = addressesOf(own.family, infos).filter((one) => !host.learned.has(one));
  const floating = [...new Set([...floatingAddrs, ...beside])].filter((one) => one !== address);
  return {
    ...movedTo(state, address),
    advertiseHasNetwork: hasNetwork(own),
    floatingAddrs: floating.slice(-Math.max(FLOATING_MAX, beside.length)),
  };
}

function hasNetwork({ family, cidr }: InterfaceAddress): boolean {
  return !cidr.endsWith(family === "IPv4" ? "/32" : "/128");
}
