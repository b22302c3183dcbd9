/**
 * The maximums of what users can store. They are above the needs of clusters, and everything below them can be
 * delivered to the nodes.
 */
import { InvalidParameterError } from "../../base/errors.ts";
import type { Labels, PortConfig } from "../../shared/cluster/objects.ts";
import { publishAccess } from "../../shared/cluster/ports/publish-labels.ts";
import type { Snapshot } from "../store/store.ts";

/**
 * The size of an object's JSON, without ports and without the data of secrets and configs. SwarmKit has the same
 * limit.
 */
export const DEFINITION_BYTES_MAX = 1.5 * 1024 * 1024;

/** The published ports of a service. Each task's definition contains them all. */
export const PORTS_MAX = 20_000;

/**
 * Pairs of a published port and a network that a service's labels allow. Each one is an element in every node's
 * kernel.
 */
export const ALLOWED_SOURCES_MAX = 200_000;

export const OBJECTS_MAX = {
  service: 50_000,
  network: 10_000,
  secret: 50_000,
  config: 50_000,
  volume: 10_000,
} as const;

/** Refuses a definition that is too large for a message to a node. */
export function checkDefinitionSize(what: string, definition: unknown): void {
  const size = Buffer.byteLength(JSON.stringify(definition));
  if (size <= DEFINITION_BYTES_MAX) return;
  throw new InvalidParameterError(
    `the definition of ${what} has ${size} bytes, the maximum is ${DEFINITION_BYTES_MAX}: move large values to configs`,
  );
}

export function checkPortCount(ports: readonly PortConfig[], labels: Labels): void {
  if (ports.length > PORTS_MAX) {
    throw new InvalidParameterError(
      `a service can publish ${PORTS_MAX} ports, not ${ports.length}: use the network "host" for larger ranges`,
    );
  }
  const sources = ports
    .map(({ publishedPort = 0 }) => publishAccess(labels, publishedPort).allowedSources ?? [])
    .reduce((sum, { length }) => sum + length, 0);
  if (sources <= ALLOWED_SOURCES_MAX) return;
  throw new InvalidParameterError(
    `the labels weft.publish.allow allow ${sources} pairs of a port and a network, the maximum is ${ALLOWED_SOURCES_MAX}: name fewer, wider networks`,
  );
}

/** Refuses a new object when the cluster has the maximum of its kind. */
export function checkObjectCount(snapshot: Snapshot, kind: keyof typeof OBJECTS_MAX): void {
  if (snapshot.list(kind).length < OBJECTS_MAX[kind]) return;
  throw new InvalidParameterError(
    `the cluster has ${OBJECTS_MAX[kind]} ${kind}s, which is the maximum: remove some first`,
  );
}
