/** Decides which conntrack entries of a container to delete when the endpoints of its virtual IPs change. Pure. */

import { byFamily } from "../../../base/net/ip-address.ts";
import { type Forget } from "../../../kernel/conntrack/conntrack.ts";
import type { Ruleset } from "../../../kernel/nft/ruleset.ts";
import { knownOf } from "./sandbox-rules.ts";
import type { VirtualIP } from "./virtual-ips.ts";

/** The known state of a container's kernel. */
export interface ActualRules {
  /** Undefined after reading back. */
  readonly virtualIPs: readonly VirtualIP[] | undefined;
  readonly rules: Ruleset;
  readonly endpoints: ReadonlyMap<string, "live" | "draining">;
}

export const NO_RULES: ActualRules = {
  virtualIPs: undefined,
  rules: new Map(),
  endpoints: new Map(),
};

/** All endpoints of the virtual IPs. */
export function endpointsOf(
  virtualIPs: readonly VirtualIP[],
): ReadonlyMap<string, "live" | "draining"> {
  const endpoints = new Map<string, "live" | "draining">();
  for (const { draining } of virtualIPs) for (const one of draining) endpoints.set(one, "draining");
  for (const { live } of virtualIPs) for (const one of live) endpoints.set(one, "live");
  return endpoints;
}

export interface ChangedFlows {
  /** Flows to a virtual IP that began before its rules, and half-open connections of a removed virtual IP. */
  readonly forget: readonly Forget[];
  readonly gone: readonly string[];
}

export function changedFlows(
  before: ActualRules,
  after: Omit<ActualRules, "virtualIPs">,
): ChangedFlows {
  const addresses = [...before.endpoints.keys()];
  const away = addresses.filter((address) => !after.endpoints.has(address));
  const kept = endpointsOfKept(before, after.rules);
  const gone = away.filter((address) => kept.has(address));
  const forget = away
    .filter((address) => !kept.has(address))
    .map((address): Forget => ({ kind: "half-open-to", address }));
  const known = new Set(knownOf(before.rules));
  for (const address of knownOf(after.rules)) {
    if (!known.has(address)) forget.push({ kind: "unforwarded-to", address });
  }
  // IPv4 comes first, so that a refused IPv6 deletion does not prevent it.
  const { ipv4, ipv6 } = byFamily(forget, (one) => ("address" in one ? one.address : ""));
  return { forget: [...ipv4, ...ipv6], gone };
}

/** The live endpoints of each virtual IP. */
export type LiveEndpoints = ReadonlyMap<string, ReadonlySet<string>>;

/**
 * The state for a review of the container's UDP flows, with the removed virtual IPs. Undefined if no flow can have lost its
 * reason. `reviewed`: the virtual IPs of the last change, if it is known. `before`: the rules that were found.
 */
export function udpReviewOf(
  reviewed: readonly VirtualIP[] | undefined,
  before: Ruleset,
  wanted: readonly VirtualIP[],
): LiveEndpoints | undefined {
  const removed = [...knownOf(before), ...(reviewed ?? []).map(({ address }) => address)];
  const now = new Map([
    ...removed.map((address) => [address, new Set<string>()] as const),
    ...wanted.map(({ address, live }) => [address, new Set(live)] as const),
  ]);
  const keepsFlows = reviewed?.every(({ address, live }) =>
    live.every((endpoint) => now.get(address)?.has(endpoint)),
  );
  return keepsFlows === true ? undefined : now;
}

/**
 * Earlier endpoints, without those of removed virtual IPs. The latter may still run, as after `--endpoint-mode dnsrr`
 * or while a removed service drains, so their connections continue.
 */
function endpointsOfKept(
  { rules, virtualIPs, endpoints }: ActualRules,
  now: Ruleset,
): ReadonlySet<string> {
  const known = new Set(knownOf(now));
  if (knownOf(rules).every((address) => known.has(address))) return new Set(endpoints.keys());
  const left = (virtualIPs ?? []).filter(({ address }) => known.has(address));
  return new Set(left.flatMap(({ live, draining }) => [...live, ...draining]));
}
