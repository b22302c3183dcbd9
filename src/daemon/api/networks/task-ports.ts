/**
 * Adds a task's ports to `docker ps` and `docker port`. The kernel forwards its published ports, so the Engine does not
 * know them. The Engine lists exposed ports only for containers in one of its own networks.
 */

import { type Json, recordOf } from "../../../base/data/decode.ts";
import type { PortConfig } from "../../../shared/cluster/objects.ts";
import type { ContainerRow } from "../../../shared/docker/engine-objects.ts";

export interface TaskPorts {
  /** In host mode. */
  readonly published: readonly PortConfig[];
  /** Such as "80/tcp". */
  readonly exposed: readonly string[];
}

/** The addresses of a published port. */
const HOST_ADDRESSES = ["0.0.0.0", "::"] as const;

/** Adds a task's ports to a container in the Engine's list. */
export function listedWithPorts(
  container: Json,
  row: ContainerRow,
  { published, exposed }: TaskPorts,
): Json {
  if (published.length + exposed.length === 0) return container;
  const bound = published.flatMap(({ targetPort: PrivatePort, publishedPort, protocol: Type }) =>
    HOST_ADDRESSES.map((IP) => ({ IP, PrivatePort, PublicPort: publishedPort, Type })),
  );
  const listed = new Set(
    [...row.Ports, ...bound].map((each) => `${each.PrivatePort}/${each.Type}`),
  );
  const others = exposed.filter((port) => !listed.has(port)).map((port) => port.split("/"));
  const unbound = others.map(([port, Type]) => ({ PrivatePort: Number(port), Type }));
  return { ...container, Ports: [...row.Ports.map(({ raw }) => raw), ...bound, ...unbound] };
}

/** Adds a task's ports to the Engine's description of a container. */
export function describedWithPorts(container: Json, { published, exposed }: TaskPorts): Json {
  if (published.length + exposed.length === 0) return container;
  const bound: Record<string, Json[]> = {};
  for (const { targetPort, publishedPort, protocol } of published) {
    const HostPort = String(publishedPort);
    const bindings = HOST_ADDRESSES.map((HostIp) => ({ HostIp, HostPort }));
    (bound[`${targetPort}/${protocol}`] ??= []).push(...bindings);
  }
  const settings = recordOf(container["NetworkSettings"]);
  const unbound = Object.fromEntries(exposed.map((port) => [port, null]));
  const Ports = { ...unbound, ...recordOf(settings["Ports"]), ...bound };
  return { ...container, NetworkSettings: { ...settings, Ports } };
}
