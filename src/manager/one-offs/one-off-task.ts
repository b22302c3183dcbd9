/** Makes the task of `weft run` from its service's spec. Pure. */

import { defined, present } from "../../base/data/defined.ts";
import { newID } from "../../base/ids.ts";
import { CONTAINER_PREFIX, LABELS } from "../../shared/cluster/labels/label-table.ts";
import { networkConfigsOf } from "../../shared/cluster/networks/network-properties.ts";
import type { Labels, Service, Task, TaskSpec } from "../../shared/cluster/objects.ts";

export interface OneOffRequest {
  readonly service: string;
  /** The command, which replaces the service's arguments. */
  readonly command: readonly string[];
  readonly entrypoint?: string;
  readonly env?: readonly string[];
  readonly user?: string;
  /** The size of the client's terminal. Absent without one. */
  readonly terminal?: { readonly rows: number; readonly columns: number };
}

/** The length of the service's name in the task's. With the suffix, that still fits into a label of DNS. */
const NAME_LENGTH_MAX = 50;

/**
 * The new task. Its node prepares it, and then waits for the order to start. So the client can attach before the first
 * output.
 */
export function oneOffTask(
  service: Service,
  request: OneOffRequest,
  { slot, now }: { readonly slot: number | undefined; readonly now: string },
): Task {
  const { name, labels } = service.spec;
  const id: Task["id"] = newID();
  return {
    id,
    version: { index: 0 },
    createdAt: now,
    updatedAt: now,
    serviceID: newID(),
    serviceAnnotations: {
      name: `${name.slice(0, NAME_LENGTH_MAX)}-run-${id.slice(0, 8)}`,
      labels: labelsWith(labels, LABELS.dockerSocket.name),
    },
    oneOff: {
      serviceID: service.id,
      serviceAnnotations: { name, labels },
      ...defined({ slot, terminal: request.terminal }),
    },
    spec: specOf(service, request),
    specVersion: service.specVersion,
    desiredState: "ready",
    status: { timestamp: now, state: "new", message: "created" },
    networksAttachments: [],
  };
}

function specOf({ spec }: Service, request: OneOffRequest): TaskSpec {
  const { containerSpec, resources = {}, placement = {}, ...template } = spec.taskTemplate;
  const { command, entrypoint, env = [], user, terminal } = request;
  // The replicas may have reserved most of the node with their data. A device is still reserved, because it is assigned so.
  const reservations = defined({ genericResources: resources.reservations?.genericResources });
  const { maxReplicas: _, ...places } = placement;
  // With the service's host name, that name would lead the command to its own task.
  const { hostname: _hostname, ...container } = containerSpec;
  return {
    ...template,
    containerSpec: {
      ...container,
      args: command,
      // A proxy such as Traefik finds its servers by the labels of containers.
      labels: labelsWith(containerSpec.labels ?? {}, CONTAINER_PREFIX),
      healthcheck: { test: ["NONE"] },
      openStdin: true,
      tty: terminal !== undefined,
      ...present({ env: withVariables(containerSpec.env ?? [], env) }),
      ...defined({ user, command: entrypoint === undefined ? undefined : [entrypoint] }),
    },
    resources: { ...resources, reservations },
    placement: places,
    restartPolicy: { condition: "none", maxAttempts: 0 },
    // The output may be a whole dump, which belongs neither on the node's disk nor on a log server.
    logDriver: { name: "none" },
    ...present({ networks: networkConfigsOf(spec).map(({ aliases: __, ...config }) => config) }),
  };
}

function labelsWith(labels: Labels, prefix: string): Labels {
  return Object.fromEntries(Object.entries(labels).filter(([key]) => key.startsWith(prefix)));
}

function withVariables(own: readonly string[], added: readonly string[]): readonly string[] {
  const byName = new Map([...own, ...added].map((text) => [text.split("=", 1)[0], text]));
  return [...byName.values()];
}
