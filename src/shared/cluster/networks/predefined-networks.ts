/** Networks that every Docker Engine has. A service can name them, and the store does not have them. */
import type { Endpoint, PortConfig, TaskSpec } from "../objects.ts";

/** `host` replaces the container's own network. Containers are always in `bridge`. */
export const PREDEFINED_NETWORKS = ["bridge", "host"] as const;

export function isPredefined(target: string): boolean {
  return PREDEFINED_NETWORKS.some((name) => name === target);
}

/** Whether the tasks use the host's network. */
export function isOnHostNetwork(spec: TaskSpec): boolean {
  return (spec.networks ?? []).some(({ target }) => target === "host");
}

/**
 * The ports of a service's or task's endpoint. None are allocated on the host's network. A task there answers at its target
 * ports, whatever published numbers its spec has.
 */
export function publishedPorts(
  { spec, ports }: Endpoint,
  taskSpec: TaskSpec,
): readonly PortConfig[] {
  if (!isOnHostNetwork(taskSpec)) return ports;
  const byTarget = new Map<string, PortConfig>();
  for (const port of spec.ports) {
    const { protocol, targetPort } = port;
    const published = { ...port, publishMode: "host", publishedPort: targetPort } as const;
    byTarget.set(`${protocol}/${targetPort}`, published);
  }
  return [...byTarget.values()];
}
