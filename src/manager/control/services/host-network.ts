/**
 * Services on the host's network. Docker accepts further networks and published ports for them, and then rejects their
 * tasks. Here the tasks run, and the options that cannot apply are replaced.
 */

import { defined } from "../../../base/data/defined.ts";
import {
  isOnHostNetwork,
  isPredefined,
} from "../../../shared/cluster/networks/predefined-networks.ts";
import type { PortConfig, ServiceSpec } from "../../../shared/cluster/objects.ts";

/** Copies `host` or `bridge` from the older field `Networks` to the task template, where all other modules look. */
export function withTaskNetworks(spec: ServiceSpec): ServiceSpec {
  const { taskTemplate, networks = [] } = spec;
  const isTaken = (taskTemplate.networks ?? []).length > 0;
  if (isTaken || !networks.some(({ target }) => isPredefined(target))) return spec;
  return { ...spec, taskTemplate: { ...taskTemplate, networks } };
}

/** Removes other networks, and replaces ingress ports by the ports at which the tasks listen on their hosts. */
export function withHostNetwork(spec: ServiceSpec): ServiceSpec {
  const { taskTemplate, endpointSpec } = spec;
  if (!isOnHostNetwork(taskTemplate)) return spec;
  const networks = (taskTemplate.networks ?? []).filter(({ target }) => target === "host");
  const ports = new Map<string, PortConfig>();
  for (const port of endpointSpec?.ports ?? []) {
    const onHost = isIngress(port) ? asHostPort(port) : port;
    ports.set(`${onHost.protocol}/${onHost.targetPort}/${onHost.publishedPort}`, onHost);
  }
  return {
    ...spec,
    taskTemplate: { ...taskTemplate, networks },
    ...defined({ endpointSpec: endpointSpec && { ...endpointSpec, ports: [...ports.values()] } }),
  };
}

/** Names what `withHostNetwork` replaces, for the CLI to print. */
export function hostNetworkWarnings({
  taskTemplate,
  endpointSpec,
}: ServiceSpec): readonly string[] {
  if (!isOnHostNetwork(taskTemplate)) return [];
  const others = (taskTemplate.networks ?? []).filter(({ target }) => target !== "host");
  const ports = (endpointSpec?.ports ?? []).filter(isIngress);
  return [
    ...others.map(({ target }) => `the tasks use the network host and cannot join ${target}`),
    ...ports.map(
      ({ targetPort, protocol }) =>
        `port ${targetPort}/${protocol} is answered only on the tasks' own hosts, because the service uses the network host`,
    ),
  ];
}

function isIngress({ publishMode }: PortConfig): boolean {
  return publishMode === "ingress";
}

function asHostPort(port: PortConfig): PortConfig {
  return { ...port, publishMode: "host", publishedPort: port.targetPort };
}
