/**
 * Adds a task's ports to `docker ps` and `docker port`. The kernel forwards its published ports, so the Engine does not
 * know them. The Engine lists exposed ports only for containers in one of its own networks.
 */

import { type Json, listOf, recordOf, stringOf } from "../../../base/data/decode.ts";
import { TASK_LABEL } from "../../../shared/cluster/engine-labels.ts";
import type { PortConfig } from "../../../shared/cluster/objects.ts";

export interface TaskPorts {
  /** In host mode. */
  readonly published: readonly PortConfig[];
  /** Such as "80/tcp". */
  readonly exposed: readonly string[];
}

/** The addresses of a published port. */
const HOST_ADDRESSES = ["0.0.0.0", "::"] as const;

/** The ID of a container's task, from the Engine's list or description. Undefined for users' own containers. */
export function taskOf(container: unknown): string | undefined {
  const { Labels, Config } = recordOf(container);
  return stringOf(recordOf(Labels ?? recordOf(Config)["Labels"])[TASK_LABEL]);
}

/** Adds a task's ports to a container in the Engine's list. */
export function listedWithPorts(container: unknown, { published, exposed }: TaskPorts): unknown {
  if (published.length + exposed.length === 0) return container;
  const row = recordOf(container);
  const Ports = [
    ...listOf(row["Ports"]),
    ...published.flatMap(({ targetPort, publishedPort, protocol }) =>
      HOST_ADDRESSES.map((IP) => ({
        IP,
        PrivatePort: targetPort,
        PublicPort: publishedPort,
        Type: protocol,
      })),
    ),
  ];
  const listed = new Set(
    Ports.map(recordOf).map(({ PrivatePort, Type }) => `${String(PrivatePort)}/${String(Type)}`),
  );
  const others = exposed.filter((port) => !listed.has(port)).map((port) => port.split("/"));
  const rows = others.map(([port, Type]) => ({ PrivatePort: Number(port), Type }));
  return { ...row, Ports: [...Ports, ...rows] };
}

/** Adds a task's ports to the Engine's description of a container. */
export function describedWithPorts(container: unknown, { published, exposed }: TaskPorts): unknown {
  if (published.length + exposed.length === 0) return container;
  const bound: Record<string, Json[]> = {};
  for (const { targetPort, publishedPort, protocol } of published) {
    const HostPort = String(publishedPort);
    const bindings = HOST_ADDRESSES.map((HostIp) => ({ HostIp, HostPort }));
    (bound[`${targetPort}/${protocol}`] ??= []).push(...bindings);
  }
  const described = recordOf(container);
  const settings = recordOf(described["NetworkSettings"]);
  const unbound = Object.fromEntries(exposed.map((port) => [port, null]));
  const Ports = { ...unbound, ...recordOf(settings["Ports"]), ...bound };
  return { ...described, NetworkSettings: { ...settings, Ports } };
}
