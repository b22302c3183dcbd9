/** The cluster's networks that a service uses. */

import {
  isLocal,
  localNetworkOf,
  type NetworksOfService,
  networkConfigsOf,
} from "../../../shared/cluster/networks/network-properties.ts";
import { isPredefined } from "../../../shared/cluster/networks/predefined-networks.ts";
import type {
  LocalNetwork,
  Network,
  NetworkAttachmentConfig,
  Service,
} from "../../../shared/cluster/objects.ts";
import { httpRoutesOf } from "../../../shared/cluster/routes/http-labels.ts";
import type { Snapshot } from "../store.ts";

/** A network of a service, with its options. */
export interface ServiceNetwork {
  readonly network: Network;
  readonly config: NetworkAttachmentConfig;
}

/** The service's overlay networks in its order, without those that were removed. */
export function serviceNetworks(
  snapshot: Snapshot,
  spec: NetworksOfService,
): readonly ServiceNetwork[] {
  return usersNetworks(snapshot, spec).filter(({ network }) => !isLocal(network));
}

/** The tasks of every service with a published port or a route have an address there. */
export function usesIngress({ spec }: Service): boolean {
  return (spec.endpointSpec?.ports ?? []).length > 0 || httpRoutesOf(spec).length > 0;
}

/** The service's networks that each node makes by itself, such as those of macvlan. */
export function localNetworks(
  snapshot: Snapshot,
  spec: NetworksOfService,
): readonly LocalNetwork[] {
  const used = usersNetworks(snapshot, spec).map(({ network }) => network);
  return [...new Set(used.filter(isLocal))].map(localNetworkOf);
}

function usersNetworks(snapshot: Snapshot, spec: NetworksOfService): readonly ServiceNetwork[] {
  return networkConfigsOf(spec).flatMap((config) => {
    const network = networkNamed(snapshot, config.target);
    return network === undefined || network.spec.ingress ? [] : [{ network, config }];
  });
}

/** The name of a network that was removed, as after a rollback to an old spec. */
export function missingNetwork(snapshot: Snapshot, spec: NetworksOfService): string | undefined {
  return networkConfigsOf(spec)
    .map(({ target }) => target)
    .find((target) => !isPredefined(target) && networkNamed(snapshot, target) === undefined);
}

function networkNamed(snapshot: Snapshot, target: string): Network | undefined {
  return (
    snapshot.get("network", target) ??
    snapshot.list("network").find(({ spec: { name } }) => name === target)
  );
}
