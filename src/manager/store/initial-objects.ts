/** The first objects of a new cluster: the cluster itself and the ingress network. */

import { randomBytes } from "node:crypto";
import { InvalidParameterError } from "../../base/errors.ts";
import type { ClusterID, NetworkID } from "../../base/ids.ts";
import { byFamily } from "../../base/net/ip-address.ts";
import {
  type Cidr,
  contains,
  formatAddress,
  formatCidr,
  overlaps,
  parseCidr,
  sizeOf,
} from "../../shared/cluster/networks/cidr.ts";
import { formatCidr6, ipv6At } from "../../shared/cluster/networks/cidr6.ts";
import { INGRESS_VNI } from "../../shared/cluster/networks/network-constants.ts";
import { subnetsOverlap } from "../../shared/cluster/networks/subnet-overlap.ts";
import type { Cluster, ClusterSpec, IPAMConfig, Network } from "../../shared/cluster/objects.ts";
import type { Draft } from "./store.ts";

const INGRESS_SUBNET = "10.255.0.0/16";
const INGRESS_PREFIX_LENGTH = 16;
const DATA_PATH_PORT = 4789;
/** The default prefix length of overlay subnets. */
export const SUBNET_SIZE = 24;
const DEFAULT_POOL = "10.0.0.0/8";

/** Whether the cluster was created without an address pool. */
export function isDefaultPool(pools: readonly string[]): boolean {
  return pools.length === 1 && pools[0] === DEFAULT_POOL;
}

/** Used if the host's routes cover the default pool and the user named none. */
const FALLBACK_POOLS = ["172.16.0.0/12", "192.168.0.0/16"];

export interface InitialObjectsRequest {
  readonly clusterID: ClusterID;
  readonly networkID: NetworkID;
  readonly spec: ClusterSpec;
  readonly rootCACertificate: string;
  readonly joinTokens: Cluster["joinTokens"];
  /** CIDRs. If empty, the default pool is used. */
  readonly defaultAddrPool: readonly string[];
  /** Prefix length of overlay subnets. 0 is the default. */
  readonly subnetSize: number;
  /** 0 for the default. */
  readonly dataPathPort: number;
  /** CIDRs of the host's routes, which the ingress network avoids. */
  readonly hostRoutes: readonly string[];
  /** The mesh's IPv6 prefix, a /64. Absent if the first host has no IPv6. */
  readonly ingressSubnet6?: string;
}

export interface InitialObjects {
  readonly cluster: Draft<Cluster>;
  readonly network: Draft<Network>;
}

export function initialObjects(request: InitialObjectsRequest): InitialObjects {
  const subnet = ingressSubnet(request.defaultAddrPool, request.hostRoutes);
  const { ingressSubnet6: subnet6 } = request;
  return {
    cluster: {
      id: request.clusterID,
      spec: request.spec,
      rootCACertificate: request.rootCACertificate,
      joinTokens: request.joinTokens,
      defaultAddrPool:
        request.defaultAddrPool.length > 0 ? request.defaultAddrPool : [DEFAULT_POOL],
      subnetSize: request.subnetSize || SUBNET_SIZE,
      dataPathPort: request.dataPathPort || DATA_PATH_PORT,
    },
    network: {
      id: request.networkID,
      spec: {
        name: "ingress",
        labels: {},
        driver: "overlay",
        driverOptions: {},
        internal: false,
        attachable: false,
        ingress: true,
        ipv6Enabled: subnet6 !== undefined,
      },
      ipam: {
        driver: "default",
        config: [
          { subnet: formatCidr(subnet), gateway: formatAddress(subnet.base + 1) },
          ...(subnet6 === undefined ? [] : [ipv6Config(subnet6)]),
        ],
      },
      vni: INGRESS_VNI,
    },
  };
}

/** A unique local prefix with 40 random bits (RFC 4193 §3.2), clear of the host's routes. */
export function uniqueLocalSubnet(hostRoutes: readonly string[] = []): string {
  const routes = byFamily(hostRoutes).ipv6;
  for (let tries = 0; tries < UNIQUE_TRIES_MAX; tries++) {
    const hex = randomBytes(UNIQUE_BYTES).toString("hex");
    const subnet = formatCidr6({ base: BigInt(`0xfd${hex}`) << 80n, prefixLength: 64 });
    if (!routes.some((route) => subnetsOverlap(route, subnet))) return subnet;
  }
  const wide = routes.filter((route) => subnetsOverlap(route, UNIQUE_LOCAL));
  throw new InvalidParameterError(
    `no IPv6 prefix for the ingress network: ${UNIQUE_LOCAL} overlaps with this host's routes ${wide.join(", ")}: make them narrower`,
  );
}

/** The range of unique local prefixes. */
const UNIQUE_LOCAL = "fd00::/8";
/** All attempts fail only if the host's routes cover almost the whole range. */
const UNIQUE_TRIES_MAX = 100;
const UNIQUE_BYTES = 5;

/** Adds an IPv6 subnet to the network. */
export function withSubnet6(network: Network, subnet6: string): Network {
  const { spec, ipam } = network;
  return {
    ...network,
    spec: { ...spec, ipv6Enabled: true },
    ipam: { ...ipam, config: [...ipam.config, ipv6Config(subnet6)] },
  };
}

function ipv6Config(subnet: string): IPAMConfig {
  return { subnet, gateway: ipv6At(subnet, 1) };
}

/** 10.255.0.0/16 if it is in the pool and clear of the host's routes. Otherwise the highest subnet that is. */
function ingressSubnet(pool: readonly string[], hostRoutes: readonly string[]): Cidr {
  // A default route covers every address, so it is ignored.
  const routes = byFamily(hostRoutes)
    .ipv4.map(parseCidr)
    .filter(({ prefixLength }) => prefixLength > 0);
  const pools = (pool.length > 0 ? pool : [DEFAULT_POOL, ...FALLBACK_POOLS]).map(parseCidr);
  for (const each of pools) {
    for (const candidate of candidatesOf(each)) {
      if (!routes.some((route) => overlaps(route, candidate))) return candidate;
    }
  }
  const taken = routes
    .filter((route) => pools.some((each) => overlaps(route, each)))
    .map(formatCidr);
  throw new InvalidParameterError(
    `no subnet for the ingress network: ${pools.map(formatCidr).join(", ")} overlaps with this host's route ${taken.join(", ")}: name a free pool with --default-addr-pool`,
  );
}

/** At most half of a pool, since users' networks need the rest. */
function* candidatesOf(pool: Cidr): Iterable<Cidr> {
  const preferred = parseCidr(INGRESS_SUBNET);
  const prefixLength = Math.max(INGRESS_PREFIX_LENGTH, pool.prefixLength + 1);
  if (prefixLength === INGRESS_PREFIX_LENGTH && contains(pool, preferred)) yield preferred;
  const step = sizeOf({ base: 0, prefixLength });
  for (let base = pool.base + sizeOf(pool) - step; base >= pool.base; base -= step) {
    yield { base, prefixLength };
  }
}
