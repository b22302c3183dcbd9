/** Allocates a service's endpoint: its ports and, in vip mode, a virtual IP in each of its networks. */

import { defined } from "../../base/data/defined.ts";
import { isOnHostNetwork } from "../../shared/cluster/networks/predefined-networks.ts";
import type {
  Endpoint,
  EndpointSpec,
  Network,
  Service,
  VirtualIP,
} from "../../shared/cluster/objects.ts";
import { httpRoutesOf } from "../../shared/cluster/routes/http-labels.ts";
import { haveSameTargets, targetsOfRoutes } from "../../shared/cluster/routes/route-targets.ts";
import { sameValue } from "../../shared/cluster/same-value.ts";
import { findIngressNetwork } from "../store/queries/finders.ts";
import { serviceNetworks } from "../store/queries/service-networks.ts";
import type { Snapshot } from "../store/store.ts";
import type { NetworkPools } from "./network-pools.ts";
import type { PortSpace } from "./ports.ts";
import { isIngress } from "./usage.ts";

export type EndpointResult =
  | { readonly kind: "endpoint"; readonly endpoint: Endpoint }
  /** `remainder` replaces the service's endpoint until it gets the wanted one. */
  | { readonly kind: "refused"; readonly reason: string; readonly remainder?: Endpoint };

export const NO_INGRESS_NETWORK =
  "service needs ingress network, but no ingress network is present";
/** Docker writes this text only to its log. */
const noFreeVIP = (network: Network) =>
  `could not find an available IP while allocating VIP in network ${network.spec.name}`;

/** Whether the service's endpoint already matches its spec. */
export function isEndpointCurrent(snapshot: Snapshot, service: Service): boolean {
  const { endpoint } = service;
  if (endpoint === undefined || !sameValue(endpoint.spec, endpointSpecOf(service))) return false;
  if (needsIngress(service) && findIngressNetwork(snapshot) === undefined) return false;
  if (!haveSameTargets(endpoint, targetsOfRoutes(httpRoutesOf(service.spec)))) return false;
  const wanted = virtualNetworks(snapshot, service).map(({ id }) => id);
  const has = [...new Set(endpoint.virtualIPs.map(({ networkID }) => networkID))];
  return sameValue(has, wanted);
}

export function allocateEndpoint(
  snapshot: Snapshot,
  service: Service,
  pools: NetworkPools,
  ports: PortSpace,
): EndpointResult {
  if (needsIngress(service) && findIngressNetwork(snapshot) === undefined) {
    return { kind: "refused", reason: NO_INGRESS_NETWORK };
  }
  const virtualIPs: VirtualIP[] = [];
  for (const network of virtualNetworks(snapshot, service)) {
    const given = virtualIPsIn(network, service, pools);
    if (given === undefined) {
      const retention = pools.of(network).retention(`service ${service.spec.name}`);
      return { kind: "refused", reason: retention ?? noFreeVIP(network) };
    }
    virtualIPs.push(...given);
  }
  const allocated = ports.allocate(service);
  if (allocated.kind === "refused")
    return { ...allocated, ...defined({ remainder: ports.withoutPassedPorts(service) }) };
  const spec = endpointSpecOf(service);
  const given = needsIngress(service) ? allocated.ports : [];
  const targets = targetsOfRoutes(httpRoutesOf(service.spec));
  return { kind: "endpoint", endpoint: { spec, ports: given, virtualIPs, ...targets } };
}

/**
 * Whether the service's tasks need an address in the ingress network. They do for a route, and for ports in both modes
 * unless they use their host's own network.
 */
export function needsIngress(service: Service): boolean {
  if (httpRoutesOf(service.spec).length > 0) return true;
  return endpointSpecOf(service).ports.length > 0 && !isOnHostNetwork(service.spec.taskTemplate);
}

function endpointSpecOf(service: Service): EndpointSpec {
  return service.spec.endpointSpec ?? { mode: "vip", ports: [] };
}

/** Each network once. The ingress network comes first if a port is published in it. */
function virtualNetworks(snapshot: Snapshot, service: Service): readonly Network[] {
  const spec = endpointSpecOf(service);
  if (spec.mode !== "vip") return [];
  const ingress = spec.ports.some(isIngress) ? findIngressNetwork(snapshot) : undefined;
  const own = serviceNetworks(snapshot, service.spec).map(({ network }) => network);
  return [...new Set(ingress === undefined ? own : [ingress, ...own])];
}

/** Keeps the service's virtual IPs, and allocates the missing ones. */
function virtualIPsIn(
  network: Network,
  service: Service,
  pools: NetworkPools,
): readonly VirtualIP[] | undefined {
  const old = (service.endpoint?.virtualIPs ?? []).filter(
    ({ networkID }) => networkID === network.id,
  );
  if (old.length > 0) return old;
  return pools
    .of(network)
    .take(`service ${service.spec.name}`)
    ?.map((addr) => ({ networkID: network.id, addr }));
}
