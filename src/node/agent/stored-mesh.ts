/**
 * The mesh in the agent's files. Their form is that of Weft 0.1.0, so that a node can go back to that version: the ingress
 * network is apart from the overlay networks, whose endpoints have a list of addresses.
 */
import { defined, present } from "../../base/data/defined.ts";
import { onceForEach } from "../../base/data/memo.ts";
import {
  INGRESS,
  type IngressConfig,
  ingressOf,
  type Mesh,
  type MeshEndpoint,
  type MeshNode,
  type MeshService,
  NO_INGRESS,
  type OverlayNetwork,
  overlaysOf,
} from "../../shared/mesh/mesh.ts";

interface StoredEndpoint extends Omit<MeshEndpoint, "address" | "addresses6" | "portTargets"> {
  readonly address?: string;
  readonly addresses?: readonly string[];
  readonly ledPorts?: readonly string[];
}

interface StoredService extends Omit<MeshService, "endpoints" | "ports"> {
  /** Absent in overlay networks. */
  readonly ports?: MeshService["ports"];
  readonly endpoints: readonly StoredEndpoint[];
}

export interface StoredMesh {
  readonly revision: number;
  readonly nodes: readonly MeshNode[];
  /** The ingress network. */
  readonly network?: Omit<IngressConfig, "subnets"> & {
    readonly subnet: string;
    readonly subnet6?: string;
  };
  readonly services: readonly StoredService[];
  readonly networks?: readonly (Omit<OverlayNetwork, "services" | "containers"> & {
    readonly services: readonly StoredService[];
    readonly containers: readonly StoredEndpoint[];
  })[];
}

export function meshOfStored({ revision, nodes, network, services, networks }: StoredMesh): Mesh {
  const { subnet, subnet6, ...config } = network ?? { ...NO_INGRESS, subnet: "" };
  const ingress: IngressConfig = {
    ...config,
    kind: "ingress",
    networkID: INGRESS,
    subnets: [subnet, subnet6 ?? ""].filter((one) => one !== ""),
  };
  const overlays = (networks ?? []).map(
    (overlay): OverlayNetwork => ({
      ...overlay,
      kind: "overlay",
      services: overlay.services.map(serviceOfStored),
      containers: overlay.containers.map(endpointOfStored),
    }),
  );
  const published = { services: services.map(serviceOfStored), containers: [] };
  return { revision, nodes, networks: [{ ...ingress, ...published }, ...overlays] };
}

function serviceOfStored(service: StoredService): MeshService {
  return { ports: [], ...service, endpoints: service.endpoints.map(endpointOfStored) };
}

function endpointOfStored(stored: StoredEndpoint): MeshEndpoint {
  const { addresses = [], ledPorts: portTargets, ...endpoint } = stored;
  const [address = "", ...addresses6] = addresses;
  return { address, ...endpoint, ...present({ addresses6, portTargets }) };
}

/** As JSON. A mesh may have ten thousand services of which one has changed, so the texts of the others are kept. */
export function storedMeshText(mesh: Mesh): string {
  const { subnets, services, name, vni, dataPathPort, mtu } = ingressOf(mesh);
  const [subnet, subnet6] = subnets;
  const network = subnet && { name, subnet, subnet6, vni, dataPathPort, mtu };
  const head = JSON.stringify({ revision: mesh.revision, ...defined({ network }) });
  const lists = Object.entries({
    nodes: mesh.nodes.map(nodeText),
    services: services.map(serviceText),
    networks: overlaysOf(mesh).map(overlayText),
  }).map(([list, texts]) => `"${list}":[${texts.join(",")}]`);
  return `${head.slice(0, -1)},${lists.join(",")}}`;
}

const nodeText = onceForEach((node: MeshNode) => JSON.stringify(node));

const serviceText = onceForEach((service: MeshService) => {
  const endpoints = service.endpoints.map(({ portTargets: ledPorts, ...endpoint }) => {
    return { ...endpoint, ledPorts };
  });
  return JSON.stringify({ ...service, endpoints });
});

const overlayText = onceForEach(({ kind: _kind, ...network }: OverlayNetwork) => {
  const stored = ({ address, addresses6 = [], ...endpoint }: MeshEndpoint) => {
    return { taskName: "", aliases: [], ...endpoint, addresses: [address, ...addresses6] };
  };
  const services = network.services.map(({ ports: _ports, ...service }) => {
    return { aliases: [], virtualIPs: [], ...service, endpoints: service.endpoints.map(stored) };
  });
  return JSON.stringify({ ...network, services, containers: network.containers.map(stored) });
});
