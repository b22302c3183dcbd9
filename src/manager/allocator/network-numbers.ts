/**
 * Allocates the VXLAN number and the subnets of an overlay network, from the user's request or from the cluster's
 * pools. Call it in the transaction that creates the network, so that they are still free.
 */

import { isIPv4, isIPv6 } from "node:net";
import { defined } from "../../base/data/defined.ts";
import { InvalidParameterError, messageOf } from "../../base/errors.ts";
import { byFamily, isOfIPv6 } from "../../base/net/ip-address.ts";
import {
  type Cidr,
  contains,
  formatAddress,
  formatCidr,
  overlaps,
  parseCidr,
  sizeOf,
} from "../../shared/cluster/networks/cidr.ts";
import {
  contains6,
  formatCidr6,
  ipv6At,
  overlaps6,
  parseCidr6,
} from "../../shared/cluster/networks/cidr6.ts";
import { INGRESS_VNI, VNI_MAX } from "../../shared/cluster/networks/network-constants.ts";
import { privateNetworksAround } from "../../shared/cluster/networks/private-networks.ts";
import { subnetsOverlap } from "../../shared/cluster/networks/subnet-overlap.ts";
import type { IPAMConfig, Labels } from "../../shared/cluster/objects.ts";
import { findCluster } from "../store/queries/finders.ts";
import type { Snapshot } from "../store/store.ts";

/** The smallest subnet with room for a virtual IP and a task beside the network, gateway and broadcast addresses. */
const PREFIX_LENGTH_MAX = 29;
/** The pool for networks with --ipv6 and no named subnet: `fd77:6566:7400:<number>::/64`. */
const IPV6_POOL = "fd77:6566:7400::/48";
const UNSPECIFIED = /^(0\.0\.0\.0|::)\//;

/** The user's request for a network's addresses. Every field may be empty. */
export interface SubnetsRequest {
  readonly config: readonly {
    readonly subnet?: string;
    readonly ipRange?: string;
    readonly gateway?: string;
    readonly auxAddresses?: Labels;
  }[];
  readonly ipv6Enabled: boolean;
  /** CIDRs of this host's routes, which subnets from the pools avoid. */
  readonly hostRoutes: readonly string[];
}

/**
 * A free VXLAN network identifier: one above the highest in use, from 4097 up. `last` is the last allocated one. It is
 * not reused at once, because containers of a removed network may still be stopping on some node, and must not reach a
 * new network.
 */
export function freeVNI(snapshot: Snapshot, last: number = INGRESS_VNI): number {
  const used = new Set(snapshot.list("network").map(({ vni }) => vni));
  const highest = Math.max(INGRESS_VNI, last, ...used);
  if (highest < VNI_MAX) return highest + 1;
  for (let vni = INGRESS_VNI + 1; vni <= VNI_MAX; vni++) if (!used.has(vni)) return vni;
  throw new InvalidParameterError("all VXLAN network identifiers are in use");
}

/** Checks the VXLAN network identifier that the user requested. */
export function claimVNI(snapshot: Snapshot, text: string): number {
  const vni = Number(text);
  if (!/^\d+$/.test(text) || vni <= INGRESS_VNI || vni > VNI_MAX) {
    throw new InvalidParameterError(
      `invalid vxlan id "${text}": expected one number from ${INGRESS_VNI + 1} to ${VNI_MAX}`,
    );
  }
  const holder = snapshot.list("network").find((network) => network.vni === vni);
  if (holder === undefined) return vni;
  throw new InvalidParameterError(`vxlan id ${vni} is in use by network ${holder.spec.name}`);
}

/**
 * The network's subnets, IPv4 first. Subnets from the pools never overlap other networks. Subnets that the user names
 * may.
 */
export function subnetsOf(snapshot: Snapshot, request: SubnetsRequest): readonly IPAMConfig[] {
  const named = request.config.filter(({ subnet }) => subnet !== undefined && subnet !== "");
  const taken = [...subnetsInUse(snapshot), ...request.hostRoutes];
  const families = byFamily(withPoolSubnets(snapshot, named, taken), ({ subnet = "" }) => subnet);
  const ipv6 = families.ipv6.map(namedIPv6);
  const ipv4 = families.ipv4.map(namedIPv4);
  checkDisjoint([...ipv4, ...ipv6]);
  const own = ipv4.length > 0 ? ipv4 : [poolSubnet(snapshot, taken)];
  if (!request.ipv6Enabled) return own;
  const beside = ipv6.length > 0 ? ipv6 : [poolSubnet6(taken)];
  checkRoom(own, beside);
  return [...own, ...beside];
}

/** Replaces each subnet such as `0.0.0.0/22` or `::/96` by one of that size from the pools, as Docker 29 does. */
function withPoolSubnets(
  snapshot: Snapshot,
  named: SubnetsRequest["config"],
  taken: readonly string[],
): SubnetsRequest["config"] {
  const own = named.flatMap(({ subnet = "" }) => (UNSPECIFIED.test(subnet) ? [] : [subnet]));
  return named.map((config) => {
    const { subnet: asked = "", ipRange, gateway, auxAddresses = {} } = config;
    if (!UNSPECIFIED.test(asked)) return config;
    if (ipRange || gateway || Object.keys(auxAddresses).length > 0) {
      throw new InvalidParameterError(
        `${asked} asks for a subnet from the pools: name a subnet to set a gateway, a range or auxiliary addresses`,
      );
    }
    const { subnet } = isOfIPv6(asked)
      ? poolSubnet6([...taken, ...own], parseCidr6(asked).prefixLength)
      : poolSubnet(snapshot, [...taken, ...own], parseNamed(asked).prefixLength);
    own.push(subnet);
    return { subnet };
  });
}

function namedIPv4(config: SubnetsRequest["config"][number]): IPAMConfig {
  const subnet = parseNamed(config.subnet ?? "");
  if (subnet.prefixLength > PREFIX_LENGTH_MAX) {
    throw new InvalidParameterError(
      `subnet ${formatCidr(subnet)} is too small for a service: use /${PREFIX_LENGTH_MAX} or larger`,
    );
  }
  const ipRange = config.ipRange || undefined;
  const gateway = config.gateway || undefined;
  if (ipRange !== undefined && !contains(subnet, parseCidr(ipRange))) {
    throw new InvalidParameterError(`no matching subnet for range ${ipRange}`);
  }
  const isInside = (address: string) => contains(subnet, parseCidr(`${address}/32`));
  if (gateway !== undefined && !isInside(gateway)) {
    throw new InvalidParameterError(`no matching subnet for gateway ${gateway}`);
  }
  return {
    subnet: formatCidr(subnet),
    ...defined({ ipRange: ipRange === undefined ? undefined : formatCidr(parseCidr(ipRange)) }),
    gateway: gateway ?? formatAddress(subnet.base + 1),
    ...auxiliary(config, (address) => isIPv4(address) && isInside(address)),
  };
}

/** The user's auxiliary addresses, all of which must be in the subnet. */
function auxiliary(
  { auxAddresses = {} }: SubnetsRequest["config"][number],
  isInside: (address: string) => boolean,
): Pick<IPAMConfig, "auxiliaryAddresses"> {
  const addresses = Object.values(auxAddresses);
  const outside = addresses.find((address) => !isInside(address));
  if (outside !== undefined) {
    throw new InvalidParameterError(`no matching subnet for aux-address ${outside}`);
  }
  return addresses.length === 0 ? {} : { auxiliaryAddresses: auxAddresses };
}

function parseNamed(text: string): Cidr {
  try {
    return parseCidr(text);
  } catch (error) {
    throw new InvalidParameterError(`Invalid subnet ${text} : ${messageOf(error)}`, {
      cause: error,
    });
  }
}

function namedIPv6(config: SubnetsRequest["config"][number]): IPAMConfig {
  const { subnet = "", gateway } = config;
  const cidr = parseCidr6(subnet);
  const text = formatCidr6(cidr);
  const isInside = (address: string) => contains6(cidr, parseCidr6(`${address}/128`));
  if (gateway && !isInside(gateway)) {
    throw new InvalidParameterError(`no matching subnet for gateway ${gateway}`);
  }
  return {
    subnet: text,
    gateway: gateway || ipv6At(text, 1),
    ...auxiliary(config, (address) => isIPv6(address) && isInside(address)),
  };
}

function checkDisjoint(subnets: readonly IPAMConfig[]): void {
  const hasClash = subnets.some((a, at) =>
    subnets.slice(at + 1).some((b) => subnetsOverlap(a.subnet, b.subnet)),
  );
  if (!hasClash) return;
  throw new InvalidParameterError("multiple overlapping subnet configuration is not supported");
}

/** An address has the same offset in the IPv4 and in the IPv6 subnet. */
function checkRoom(ipv4: readonly IPAMConfig[], ipv6: readonly IPAMConfig[]): void {
  if (ipv4.length > 1) {
    throw new InvalidParameterError("a network with IPv6 can have only one IPv4 subnet");
  }
  const subnet = ipv4[0]?.subnet ?? "0.0.0.0/0";
  const small = ipv6.find(
    (each) =>
      2n ** BigInt(128 - parseCidr6(each.subnet).prefixLength) < BigInt(sizeOf(parseCidr(subnet))),
  );
  if (small === undefined) return;
  throw new InvalidParameterError(
    `subnet ${small.subnet} has fewer addresses than ${subnet}, and each task needs one in both`,
  );
}

/**
 * The next subnet of the cluster's pools that overlaps none of `subnets`. The private networks around the nodes are used
 * only if the pools have no other room, as when the user has set a part of that network aside. A pool's first subnet is
 * used last, since hosts and resolvers often use it.
 */
function poolSubnet(snapshot: Snapshot, subnets: readonly string[], length?: number): IPAMConfig {
  const cluster = findCluster(snapshot);
  const taken = byFamily(subnets).ipv4.map(parseCidr);
  const aroundNodes = privateNetworksAround(nodeAddresses(snapshot)).map(parseCidr);
  for (const avoided of [[...taken, ...aroundNodes], taken]) {
    for (const pool of (cluster?.defaultAddrPool ?? []).map(parseCidr)) {
      if (length !== undefined && length < pool.prefixLength) continue;
      const free = freeSubnet(pool, length ?? cluster?.subnetSize ?? pool.prefixLength, avoided);
      if (free !== undefined) {
        return { subnet: formatCidr(free), gateway: formatAddress(free.base + 1) };
      }
    }
  }
  const pools = cluster?.defaultAddrPool.join(", ");
  throw new InvalidParameterError(
    `could not find an available, non-overlapping IPv4 address pool among the defaults (${pools}) to assign to the network: remove networks, or name one with --subnet`,
  );
}

function nodeAddresses(snapshot: Snapshot): readonly string[] {
  return snapshot
    .list("node")
    .flatMap(({ status, description }) => [status.addr, ...(description?.addresses ?? [])]);
}

/** Skips a whole overlapping range at once, so a wide route costs one step and not one for each subnet. */
function freeSubnet(pool: Cidr, subnetSize: number, taken: readonly Cidr[]): Cidr | undefined {
  const prefixLength = Math.max(subnetSize, pool.prefixLength);
  const step = 2 ** (32 - prefixLength);
  const end = pool.base + sizeOf(pool);
  const search = (from: number, until: number): Cidr | undefined => {
    let base = from;
    while (base < until) {
      const candidate = { base, prefixLength };
      const hit = taken.find((each) => overlaps(each, candidate));
      if (hit === undefined) return candidate;
      base = Math.max(base + step, Math.ceil((hit.base + sizeOf(hit)) / step) * step);
    }
    return undefined;
  };
  return search(pool.base + step, end) ?? search(pool.base, pool.base + step);
}

/** The subnets of all networks, in both IP families. */
function subnetsInUse(snapshot: Snapshot): readonly string[] {
  return snapshot.list("network").flatMap(({ ipam }) => ipam.config.map(({ subnet }) => subnet));
}

/** A subnet that is smaller than a /64 begins where a /64 would. */
function poolSubnet6(subnets: readonly string[], prefixLength = 64): IPAMConfig {
  const taken = byFamily(subnets).ipv6.map(parseCidr6);
  const pool = parseCidr6(IPV6_POOL);
  const step = 1n << BigInt(128 - Math.min(prefixLength, 64));
  const end = pool.base + (1n << BigInt(128 - pool.prefixLength));
  for (let base = pool.base + step; base < end; base += step) {
    const candidate = { base, prefixLength };
    if (taken.some((each) => overlaps6(each, candidate))) continue;
    const subnet = formatCidr6(candidate);
    return { subnet, gateway: ipv6At(subnet, 1) };
  }
  throw new InvalidParameterError(
    `could not find an available, non-overlapping IPv6 address pool among the defaults (${IPV6_POOL}) to assign to the network: remove networks, or name one with --subnet`,
  );
}
