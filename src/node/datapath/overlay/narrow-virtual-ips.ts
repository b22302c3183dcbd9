/**
 * Removes virtual IPs that are the same object in both lists. The plan between the narrow lists is the same as between
 * the whole ones, so a container gets no rules computed for its other services. Pure.
 */
import type { VirtualIP } from "./virtual-ips.ts";

export interface NarrowedVirtualIPs {
  readonly before: readonly VirtualIP[];
  readonly after: readonly VirtualIP[];
}

export function narrowVirtualIPs(
  before: readonly VirtualIP[],
  after: readonly VirtualIP[],
): NarrowedVirtualIPs {
  const changed = new Set(before).symmetricDifference(new Set(after));
  const addresses = new Set(
    [...changed].flatMap((one) => [one.address, ...one.live, ...one.draining]),
  );
  const isChanged = (address: string) => addresses.has(address);
  // A canary's chain and the log of waiting clients exist as long as any virtual IP needs them.
  const isKept = ({ address, live, draining, canaryPercent, awaited }: VirtualIP) =>
    isChanged(address) ||
    live.some(isChanged) ||
    draining.some(isChanged) ||
    canaryPercent !== undefined ||
    awaited === true;
  return { before: before.filter(isKept), after: after.filter(isKept) };
}
