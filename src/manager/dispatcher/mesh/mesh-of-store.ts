/**
 * Derives the mesh from the store. Pure and incremental, so that a change of one service costs the same among ten and ten
 * thousand.
 */

import { isIP } from "node:net";
import { isDeepStrictEqual } from "node:util";
import { defined } from "../../../base/data/defined.ts";
import { byFamily } from "../../../base/net/ip-address.ts";
import { reachableAddress } from "../../../shared/cluster/networks/cidr6.ts";
import { MTU_OPTION } from "../../../shared/cluster/networks/network-constants.ts";
import { isLocal } from "../../../shared/cluster/networks/network-properties.ts";
import { nodeStateOf, servesNothing } from "../../../shared/cluster/nodes/node-state.ts";
import type { Network, Node } from "../../../shared/cluster/objects.ts";
import { stackOf } from "../../../shared/cluster/services/start-order.ts";
import {
  INGRESS,
  type MeshNode,
  type MeshService,
  type NetworkConfig,
  NO_INGRESS,
} from "../../../shared/mesh/mesh.ts";
import { EMPTY_MESH, type MeshTable, type NetworkTable } from "../../../shared/mesh/mesh-table.ts";
import { hasEncryption } from "../../store/queries/encryption.ts";
import { findCluster, findIngressNetwork } from "../../store/queries/finders.ts";
import { dataPathAddrOf, dataPathFamily } from "../../store/queries/underlay.ts";
import type { Snapshot } from "../../store/store.ts";
import { guarded } from "../damaged-objects.ts";
import type { EndpointFacts } from "./endpoint-state.ts";
import type { MeshChange } from "./mesh-change.ts";
import { servicesWithZones } from "./service-balance.ts";
import { containersOfNetwork, serviceParts } from "./service-parts.ts";

/** The mesh of the whole cluster. */
export interface ClusterMesh extends MeshTable {
  /** The networks of each service. */
  readonly networksOf: ReadonlyMap<string, ReadonlySet<string>>;
}

export const NO_CLUSTER_MESH: ClusterMesh = { ...EMPTY_MESH, networksOf: new Map() };

/** The mesh for this snapshot. Returns `before` if nothing has changed. */
export function updateMesh(
  before: ClusterMesh,
  snapshot: Snapshot,
  facts: EndpointFacts,
  change: MeshChange,
): ClusterMesh {
  const { nodeIDs, networkIDs, serviceIDs } =
    change === "all" ? everythingIn(before, snapshot) : change;
  const { onDamage } = facts;
  const draft = new MeshDraft(before);
  const family = dataPathFamily(snapshot);
  for (const id of nodeIDs) {
    guarded(onDamage, `node ${id}`, undefined, () => {
      draft.nodes.set(id, meshNodeOf(snapshot.get("node", id), family));
    });
  }
  for (const id of networkIDs) {
    guarded(onDamage, `network ${snapshot.get("network", id)?.spec?.name ?? id}`, undefined, () => {
      draft.setNetwork(id, configOf(snapshot, id), containersOfNetwork(snapshot, id, facts));
    });
  }
  const withZones = nodeIDs.size > 0 ? servicesWithZones(snapshot) : [];
  for (const id of new Set([...serviceIDs, ...withZones])) {
    guarded(onDamage, `service ${snapshot.get("service", id)?.spec?.name ?? id}`, undefined, () => {
      draft.setService(id, serviceParts(snapshot, id, facts));
    });
  }
  const { networks } = draft;
  const [nodes, networksOf] = [draft.nodes.map, draft.networksOf.map];
  const isSame =
    nodes === before.nodes && networks === before.networks && networksOf === before.networksOf;
  if (isSame && before.revision !== 0) return before;
  // Endpoints that stop answering change the mesh without a transaction. Nodes must be able to confirm that change as well.
  const revision = Math.max(snapshot.revision, before.revision + 1);
  return { revision, nodes, networks, networksOf };
}

/** Marks everything as changed. That includes what was removed from the store, and services that still have tasks. */
function everythingIn(
  { nodes, networks, networksOf }: ClusterMesh,
  snapshot: Snapshot,
): Exclude<MeshChange, "all"> {
  const ids = (list: readonly { readonly id: string }[]) => list.map(({ id }) => id);
  const withTasks = snapshot.list("task").map(({ serviceID }) => serviceID);
  return {
    nodeIDs: new Set([...nodes.keys(), ...ids(snapshot.list("node"))]),
    networkIDs: new Set([...networks.keys(), ...ids(snapshot.list("network"))]),
    serviceIDs: new Set([...networksOf.keys(), ...ids(snapshot.list("service")), ...withTasks]),
  };
}

/** The next mesh. Unchanged parts stay identical. */
class MeshDraft {
  readonly nodes: MapDraft<MeshNode>;
  readonly networksOf: MapDraft<ReadonlySet<string>>;
  readonly #networks: MapDraft<NetworkTable>;
  /** The services, by network. */
  readonly #services = new Map<string, MapDraft<MeshService>>();

  constructor({ nodes, networks, networksOf }: ClusterMesh) {
    this.nodes = new MapDraft(nodes);
    this.networksOf = new MapDraft(networksOf);
    this.#networks = new MapDraft(networks);
  }

  get networks(): ReadonlyMap<string, NetworkTable> {
    const networks = this.#networks.map;
    const changed = [...this.#services].flatMap(([id, { map: services }]) => {
      const network = networks.get(id);
      const isChanged = network !== undefined && network.services !== services;
      return isChanged ? [[id, { ...network, services }] as const] : [];
    });
    return changed.length === 0 ? networks : new Map([...networks, ...changed]);
  }

  /** Sets a network. Without a configuration the network is removed. */
  setNetwork(
    id: string,
    config: NetworkConfig | undefined,
    containers: NetworkTable["containers"],
  ): void {
    const services = this.#networks.map.get(id)?.services ?? new Map<string, MeshService>();
    this.#networks.set(id, config && { config, services, containers });
  }

  /** Replaces the service in all networks. `parts` has the service for each network that it uses. */
  setService(id: string, parts: ReadonlyMap<string, MeshService>): void {
    const before = this.networksOf.map.get(id) ?? [];
    for (const networkID of new Set([...before, ...parts.keys()])) {
      const known = this.#services.get(networkID);
      const draft = known ?? new MapDraft(this.#networks.map.get(networkID)?.services ?? new Map());
      draft.set(id, parts.get(networkID));
      this.#services.set(networkID, draft);
    }
    this.networksOf.set(id, parts.size === 0 ? undefined : new Set(parts.keys()));
  }
}

/** Copies a map at its first change. */
class MapDraft<V> {
  #map: ReadonlyMap<string, V>;
  #copy: Map<string, V> | undefined;

  constructor(map: ReadonlyMap<string, V>) {
    this.#map = map;
  }

  get map(): ReadonlyMap<string, V> {
    return this.#map;
  }

  /** Sets a key, and keeps an equal value. `undefined` removes the key. */
  set(key: string, value: V | undefined): void {
    if (isDeepStrictEqual(this.#map.get(key), value)) return;
    this.#copy ??= new Map(this.#map);
    if (value === undefined) this.#copy.delete(key);
    else this.#copy.set(key, value);
    this.#map = this.#copy;
  }
}

/** A network's configuration. Undefined if the network does not exist. The ingress network has an entry in any case. */
function configOf(snapshot: Snapshot, id: string): NetworkConfig | undefined {
  if (id === INGRESS) return ingressConfigOf(snapshot);
  const network = snapshot.get("network", id);
  if (network === undefined || network.spec.ingress || isLocal(network)) return undefined;
  const { spec, ipam, vni } = network;
  return {
    kind: "overlay",
    networkID: id,
    name: spec.name,
    vni,
    internal: spec.internal,
    subnets: ipam.config.map(({ subnet }) => subnet),
    ...defined({ mtu: mtuOf(network), encrypted: isEncrypted(network), stack: stackOf(spec) }),
  };
}

function isEncrypted(network: Network): true | undefined {
  return hasEncryption(network) || undefined;
}

function ingressConfigOf(snapshot: Snapshot): NetworkConfig {
  const network = findIngressNetwork(snapshot);
  const subnets = byFamily(network?.ipam.config.map(({ subnet }) => subnet) ?? []);
  const cluster = findCluster(snapshot);
  if (network === undefined || subnets.ipv4.length === 0 || cluster === undefined) {
    return NO_INGRESS;
  }
  const { dataPathPort, proxy } = cluster;
  return {
    kind: "ingress",
    networkID: INGRESS,
    name: network.spec.name,
    vni: network.vni,
    dataPathPort,
    subnets: [...subnets.ipv4.slice(0, 1), ...subnets.ipv6.slice(0, 1)],
    ...defined({ proxy, mtu: mtuOf(network), encrypted: isEncrypted(network) }),
  };
}

/** The MTU from the network's driver options. Undefined if it is absent or invalid. */
function mtuOf({ spec }: Network): number | undefined {
  const mtu = Number(spec.driverOptions[MTU_OPTION]);
  return Number.isSafeInteger(mtu) && mtu > 0 ? mtu : undefined;
}

/**
 * A node's entry in the mesh. A node that is down stays in the mesh, since it returns with its address and may be a client
 * meanwhile. A node that left does not.
 */
function meshNodeOf(node: Node | undefined, family: 4 | 6 | undefined): MeshNode | undefined {
  if (node?.index === undefined || node.ingressAddress === undefined) return undefined;
  const { addr: underlayAddress } = node.status;
  const tunnelAddress = dataPathAddrOf(node.status);
  // All tunnels have one IP family. A single address of the other family would invalidate every node's rules.
  const isOfFamily = isIP(tunnelAddress) === (family ?? isIP(tunnelAddress));
  const areAddresses = [underlayAddress, tunnelAddress].every(
    (address) => reachableAddress(address) !== undefined,
  );
  const state = nodeStateOf(node);
  if (state.kind === "left" || !areAddresses || !isOfFamily) return undefined;
  const isDown = servesNothing(state);
  const { addresses = [], publishDefault, interfaces, uplinkMTU } = node.description ?? {};
  return {
    nodeID: node.id,
    index: node.index,
    underlayAddress,
    overlayAddress: node.ingressAddress,
    addresses,
    ...defined({
      tunnelAddress: tunnelAddress === underlayAddress ? undefined : tunnelAddress,
      publishDefault,
      interfaces,
      uplinkMTU,
      down: isDown ? (true as const) : undefined,
      drained: node.spec.availability === "drain" ? (true as const) : undefined,
    }),
  };
}
