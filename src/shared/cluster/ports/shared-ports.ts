/**
 * Decides whether two services may publish the same port. They may if `weft.publish.address` and their floating addresses
 * keep them apart on every node. Pure.
 */
import { onceForEach } from "../../../base/data/memo.ts";
import { addressBytes } from "../../../base/net/ip-address.ts";
import { isLinkName } from "../../../base/net/link-name.ts";
import { EVERY_ADDRESS } from "../labels/address-values.ts";
import { LABELS } from "../labels/label-table.ts";
import type { Labels } from "../objects.ts";
import { publishAccess } from "./publish-labels.ts";

/** Services at one port. The kernel's rules have six bits for a service's number, and the API refuses further ones. */
export const SHARERS_MAX = 64;

/** The addresses at which a service answers a port. */
export interface PortAddresses {
  readonly boundTo?: readonly string[] | undefined;
  readonly floating?: readonly string[];
}

export function portAddresses(labels: Labels, publishedPort: number): PortAddresses {
  const { boundTo } = publishAccess(labels, publishedPort);
  return { boundTo, floating: LABELS.floating.of(labels) };
}

/** A node's default and an interface stand for other addresses on each node, so they may overlap with any. */
export function namesItsAddresses({ boundTo }: PortAddresses): boolean {
  return boundTo !== undefined && !boundTo.includes(EVERY_ADDRESS) && !boundTo.some(isLinkName);
}

export function areApart(a: PortAddresses, b: PortAddresses): boolean {
  return namesItsAddresses(a) && namesItsAddresses(b) && commonAddresses(a, b) === undefined;
}

/** An address or network that both have. Only for those that name their addresses. */
export function commonAddresses(a: PortAddresses, b: PortAddresses): string | undefined {
  for (const ours of [a.boundTo, a.floating]) {
    for (const theirs of [b.boundTo, b.floating]) {
      const common = ours && theirs && firstCommon(rangesOf(ours), rangesOf(theirs));
      if (common !== undefined) return common;
    }
  }
  return undefined;
}

interface Range {
  readonly network: string;
  readonly first: bigint;
  readonly last: bigint;
}

/** Sorted. One label may be valid for thousands of ports. */
const rangesOf = onceForEach((networks: readonly string[]) =>
  networks.map(rangeOf).sort((a, b) => (a.first < b.first ? -1 : 1)),
);

/** The address's length is its highest digit, so that the two families never meet. */
function rangeOf(network: string): Range {
  const [address = "", prefixLength] = network.split("/");
  const bytes = addressBytes(address) ?? Buffer.alloc(4);
  const hostBits = prefixLength === undefined ? 0 : bytes.length * 8 - Number(prefixLength);
  const first = BigInt(`0x${bytes.length}${bytes.toString("hex")}`);
  return { network, first, last: first + (1n << BigInt(hostBits)) - 1n };
}

/** Networks overlap only if one is within the other. Returns the inner one. */
function firstCommon(ours: readonly Range[], theirs: readonly Range[]): string | undefined {
  for (let [i, j] = [0, 0]; ;) {
    const [a, b] = [ours[i], theirs[j]];
    if (a === undefined || b === undefined) return undefined;
    if (a.last < b.first) i += 1;
    else if (b.last < a.first) j += 1;
    else return (a.last - a.first < b.last - b.first ? a : b).network;
  }
}
