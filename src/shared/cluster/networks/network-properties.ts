/** Properties of networks, and of a service's use of them. */

import type {
  LocalNetwork,
  Network,
  NetworkAttachmentConfig,
  ServiceSpec,
  Task,
} from "../objects.ts";

const OVERLAY_DRIVER = "overlay";

export type NetworksOfService = Pick<ServiceSpec, "taskTemplate" | "networks">;

/** The settings that a node needs to make the network. */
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

export function networkConfigsOf(spec: NetworksOfService): readonly NetworkAttachmentConfig[] {
  const own = spec.taskTemplate.networks ?? [];
  return own.length > 0 ? own : (spec.networks ?? []);
}
