/** The cluster's networks that a service uses. */

import type { Snapshot } from "../../manager/store/store.ts";
import type {
  LocalNetwork,
  Network,
  NetworkAttachmentConfig,
  ServiceSpec,
  Task,
} from "./objects.ts";
import { isPredefined } from "./predefined-networks.ts";

const OVERLAY_DRIVER = "overlay";

/** A network of a service, with its options. */
export interface ServiceNetwork {
  readonly network: Network;
  readonly config: NetworkAttachmentConfig;
}

type NetworksOfService = Pick<ServiceSpec, "taskTemplate" | "networks">;

/** The service's overlay networks in its order, without those that were removed. */
export function serviceNetworks(
  snapshot: Snapshot,
  spec: NetworksOfService,
): readonly ServiceNetwork[] {
  return usersNetworks(snapshot, spec).filter(({ network }) => !isLocal(network));
}

/** The service's networks that each node makes by itself, such as those of macvlan. */
export function localNetworks(
  snapshot: Snapshot,
  spec: NetworksOfService,
): readonly LocalNetwork[] {
  const used = usersNetworks(snapshot, spec).map(({ network }) => network);
  return [...new Set(used.filter(isLocal))].map(localNetworkOf);
}

/** What a node needs to make the network. */
export function localNetworkOf({ id, spec }: Network): LocalNetwork {
  const { attachable: _, ingress: __, ...settings } = spec;
  return { id, ...settings };
}

/**
 * Whether the task publishes ports in host mode only. Weft forwards those through the ingress network. Docker does not,
 * so users do not see that network there.
 */
export function hidesIngress({ endpoint }: Pick<Task, "endpoint">): boolean {
  const ports = endpoint?.ports ?? [];
  return ports.length > 0 && ports.every(({ publishMode }) => publishMode === "host");
}

/** Whether the driver connects only the containers of one host. */
export function isLocal({ spec }: Network): boolean {
  return spec.driver !== OVERLAY_DRIVER;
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

export function networkConfigsOf(spec: NetworksOfService): readonly NetworkAttachmentConfig[] {
  const own = spec.taskTemplate.networks ?? [];
  return own.length > 0 ? own : (spec.networks ?? []);
}

function networkNamed(snapshot: Snapshot, target: string): Network | undefined {
  return (
    snapshot.get("network", target) ??
    snapshot.list("network").find(({ spec: { name } }) => name === target)
  );
}
