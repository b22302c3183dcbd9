/** The mesh with keys, and the difference between two versions of a network. Managers and nodes both keep it. Pure. */
import { isDeepStrictEqual } from "node:util";
import { onceForEach } from "../../base/data/memo.ts";
import { applyDelta, diffKeyed, isEmptyDelta, type KeyedDelta } from "./keyed-delta.ts";
import {
  INGRESS,
  type Mesh,
  type MeshEndpoint,
  type MeshNetwork,
  type MeshNode,
  type MeshService,
  type NetworkConfig,
  NO_INGRESS,
} from "./mesh.ts";

/** Never changed in place. */
export interface MeshTable {
  readonly revision: number;
  readonly nodes: ReadonlyMap<string, MeshNode>;
  /** By network ID. The ingress network has the key INGRESS, and is always there. */
  readonly networks: ReadonlyMap<string, NetworkTable>;
}

export interface NetworkTable {
  readonly config: NetworkConfig;
  readonly services: ReadonlyMap<string, MeshService>;
  /** Users' own containers, by attachment ID. */
  readonly containers: ReadonlyMap<string, MeshEndpoint>;
}

export const EMPTY_MESH: MeshTable = {
  revision: 0,
  nodes: new Map(),
  networks: new Map([[INGRESS, emptyNetwork(NO_INGRESS)]]),
};

export function ingressTable({ networks }: MeshTable): NetworkTable {
  return networks.get(INGRESS) ?? emptyNetwork(NO_INGRESS);
}

export function emptyNetwork(config: NetworkConfig): NetworkTable {
  return { config, services: new Map(), containers: new Map() };
}

export function meshOf({ revision, nodes, networks }: MeshTable): Mesh {
  return {
    revision,
    nodes: [...nodes.values()],
    networks: Array.from(networks.values(), networkOf),
  };
}

const networkOf = onceForEach(
  ({ config, services, containers }: NetworkTable): MeshNetwork => ({
    ...config,
    services: [...services.values()],
    containers: [...containers.values()],
  }),
);

/** The change of one network. */
export interface NetworkDelta {
  /** Absent if it did not change. */
  readonly config?: NetworkConfig;
  readonly services: KeyedDelta<MeshService>;
  readonly containers: KeyedDelta<MeshEndpoint>;
}

export const NO_CHANGE: NetworkDelta = {
  services: { put: [], remove: [] },
  containers: { put: [], remove: [] },
};

/** The change from `before` to `after`. Without `before` it is the whole network. */
export function diffNetwork(before: NetworkTable | undefined, after: NetworkTable): NetworkDelta {
  const { config, services, containers } = after;
  return {
    ...(isDeepStrictEqual(before?.config, config) ? {} : { config }),
    services: diffKeyed(before?.services ?? new Map(), services),
    containers: diffKeyed(before?.containers ?? new Map(), containers),
  };
}

export function isUnchanged({ config, services, containers }: NetworkDelta): boolean {
  return config === undefined && isEmptyDelta(services) && isEmptyDelta(containers);
}

/** Returns the same table if nothing has changed. Undefined for a change of an unknown network. */
export function applyNetwork(
  before: NetworkTable | undefined,
  delta: NetworkDelta,
): NetworkTable | undefined {
  const { config = before?.config, services, containers } = delta;
  if (config === undefined || isUnchanged(delta)) return before;
  return {
    config,
    services: applyDelta(before?.services ?? new Map(), services, ({ serviceID }) => serviceID),
    containers: applyDelta(before?.containers ?? new Map(), containers, ({ taskID }) => taskID),
  };
}
