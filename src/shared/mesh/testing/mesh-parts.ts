/** Networks of a mesh for tests. */
import {
  type IngressNetwork,
  ingressOf,
  type Mesh,
  type MeshEndpoint,
  type MeshService,
  type OverlayNetwork,
  overlaysOf,
} from "../mesh.ts";

/** An ingress network 10.0.0.0/24 without services. */
export function makeIngress(change: Partial<IngressNetwork> = {}): IngressNetwork {
  return {
    kind: "ingress",
    networkID: "ingress",
    name: "ingress",
    vni: 4_096,
    dataPathPort: 4_789,
    subnets: ["10.0.0.0/24"],
    services: [],
    containers: [],
    ...change,
  };
}

/** An overlay network "lan", 10.0.1.0/24, without members. */
export function makeOverlay(change: Partial<OverlayNetwork> = {}): OverlayNetwork {
  return {
    kind: "overlay",
    networkID: "lan-id",
    name: "lan",
    vni: 4_097,
    internal: false,
    subnets: ["10.0.1.0/24"],
    services: [],
    containers: [],
    ...change,
  };
}

/** A service "web" without ports and endpoints. */
export function makeMeshService(change: Partial<MeshService> = {}): MeshService {
  return { serviceID: "web", serviceName: "web", ports: [], endpoints: [], ...change };
}

export function makeMeshEndpoint(change: Partial<MeshEndpoint> = {}): MeshEndpoint {
  return { taskID: "t1", address: "10.0.0.9", nodeIndex: 1, state: "live", ...change };
}

/** The mesh with another ingress network. */
export function withIngress(mesh: Mesh, change: Partial<IngressNetwork>): Mesh {
  return { ...mesh, networks: [{ ...ingressOf(mesh), ...change }, ...overlaysOf(mesh)] };
}

/** The mesh with other services in its ingress network. */
export function mapServices(mesh: Mesh, change: (service: MeshService) => MeshService): Mesh {
  return withIngress(mesh, { services: ingressOf(mesh).services.map(change) });
}

/** The mesh with these overlay networks. */
export function withOverlays(mesh: Mesh, ...overlays: readonly OverlayNetwork[]): Mesh {
  return { ...mesh, networks: [ingressOf(mesh), ...overlays] };
}
