/**
 * Puts a floating address on an interface so that no program gets it as its source. Linux gives a socket that connects to
 * a local address that same address, and the socket fails for good when the address leaves. The address' local route has
 * to name another source.
 */

import { constants } from "node:os";
import { delay, systemClock } from "../../base/clock.ts";
import { defined } from "../../base/data/defined.ts";
import { isOfIPv6, isWithin, withoutPrefixLength } from "../../base/net/ip-address.ts";
import { changeNetwork, removeFromNetwork } from "../../kernel/routes/change-network.ts";
import { type NetworkChange, NetworkChangeError } from "../../kernel/routes/network-change.ts";
import { type ListedAddress, RTPROT_KERNEL } from "../../kernel/routes/network-objects.ts";
import { thisHost } from "../../kernel/routes/this-host.ts";
import { HUNG_MS } from "../../shared/cluster/nodes/failure-times.ts";
import type { HeldAddress } from "./protocol.ts";

/** The keeper renews its addresses at this interval. */
export const RENEW_MS = 2_000;
/** The kernel removes an address that is not renewed for this time. So a hung host releases it for another node. */
export const LIFETIME_S = (RENEW_MS + HUNG_MS) / 1_000;
/** The kernel adds an IPv6 address' route a moment after the address. If it takes longer, the next renewal deletes it. */
const ROUTE_WAIT = { tries: 50, pauseMs: 2 };
const RTPROT = { kernel: RTPROT_KERNEL, static: 4 };

export type AddressOnLink = Pick<HeldAddress, "address" | "link">;

/** Adds the address, or renews its lifetime. */
export async function addAddress(held: AddressOnLink, lifetimeS = LIFETIME_S): Promise<void> {
  await (isOfIPv6(held.address) ? addIPv6(held, lifetimeS) : addIPv4(held, lifetimeS));
}

export async function removeAddress(held: AddressOnLink): Promise<void> {
  const { address, link: device } = held;
  await removeFromNetwork(addressesOn(held).copies.map(deletion));
  if (!isOfIPv6(address)) return;
  // The kernel leaves the prefix route of an address with a lifetime until that ends.
  const prefixRoute = { table: "main", destination: address, device };
  await removeFromNetwork([
    { kind: "local-route.delete", device, address, protocol: RTPROT.static },
    { kind: "route.delete", route: prefixRoute, protocol: RTPROT.kernel },
  ]);
}

export async function hasAddress(held: AddressOnLink): Promise<boolean> {
  return addressesOn(held).copies.length > 0;
}

/**
 * A secondary address' route has the primary address as its source, and expires with the address. An address outside of
 * the host's subnets becomes secondary by naming one of them as its peer.
 */
async function addIPv4(held: AddressOnLink, lifetimeS: number): Promise<void> {
  const { copies, own } = await withoutPromoted(held);
  const primaries = own.filter(({ isSecondary }) => !isSecondary);
  const inSubnet = primaries.find(({ address, peer }) => !peer && isWithin(held.address, address));
  const primary = inSubnet ?? primaries[0];
  const [ownAddress, length = 32] = primary?.address.split("/") ?? [];
  const wanted = {
    device: held.link,
    address: `${held.address}/${length}`,
    ...defined({
      peer: inSubnet === undefined ? (primary?.peer ?? ownAddress) : undefined,
      scope: primary?.scope,
    }),
  };
  await changeNetwork([{ kind: "address.replace", ...wanted, lifetimeS }]);
  // The host's own address may have had another prefix length or peer.
  const outdated = copies.filter(
    (one) => one.address !== wanted.address || one.peer !== wanted.peer,
  );
  await removeFromNetwork(outdated.map(deletion));
  // The primary address may have gone since the listing.
  await withoutPromoted(held);
}

/** When the host loses its own address, Linux may promote the floating one, which is then the source for the whole subnet. */
async function withoutPromoted(held: AddressOnLink) {
  const found = addressesOn(held);
  const promoted = found.copies.filter(
    ({ address, isSecondary }) => !isSecondary && !address.endsWith("/32"),
  );
  if (promoted.length === 0) return found;
  await removeFromNetwork(promoted.map(deletion));
  return addressesOn(held);
}

/** IPv6 has no secondary addresses, and no route can precede the kernel's. So one with the same lifetime replaces it. */
async function addIPv6(held: AddressOnLink, lifetimeS: number): Promise<void> {
  const { address, link: device } = held;
  const { copies, own } = addressesOn(held);
  const global = own.filter(({ scope }) => scope === undefined);
  // For IPv6, the flag "secondary" marks temporary addresses.
  const lasting = global.toSorted((a, b) => Number(a.isSecondary) - Number(b.isSecondary));
  const source = lasting.find((one) => isWithin(address, one.address)) ?? lasting[0];
  const route = { device, address, protocol: RTPROT.static, lifetimeS };
  await changeNetwork([
    { kind: "address.replace", device, address: `${address}/128`, lifetimeS },
    {
      kind: "local-route.replace",
      ...route,
      ...defined({ source: source && withoutPrefixLength(source.address) }),
    },
  ]);
  for (let left = copies.length === 0 ? ROUTE_WAIT.tries : 0; ; left--) {
    if ((await deleteKernelRoute(held)) || left === 0) return;
    await delay(systemClock, "floating route", ROUTE_WAIT.pauseMs);
  }
}

/** Resolves with whether there was one. */
async function deleteKernelRoute({ address, link: device }: AddressOnLink): Promise<boolean> {
  try {
    await changeNetwork([{ kind: "local-route.delete", device, address, protocol: RTPROT.kernel }]);
    return true;
  } catch (error) {
    if (error instanceof NetworkChangeError && error.errno === constants.errno.ESRCH) return false;
    throw error;
  }
}

/** `own` are the addresses of the same family that can be a source. Floating ones are never preferred. */
function addressesOn({ address, link }: AddressOnLink) {
  const all = thisHost
    .addresses()
    .filter((one) => one.device === link && isOfIPv6(one.address) === isOfIPv6(address));
  const isCopy = (one: ListedAddress) => withoutPrefixLength(one.address) === address;
  return {
    copies: all.filter(isCopy),
    own: all.filter((one) => !one.isDeprecated && !one.isTentative && !isCopy(one)),
  };
}

function deletion({ device, address, peer }: ListedAddress): NetworkChange {
  return { kind: "address.delete", device, address, ...defined({ peer }) };
}
