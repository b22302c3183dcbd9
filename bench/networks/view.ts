/**
 * Many overlay networks as node 1 gets them from a manager. Each has one container on this node and the others
 * elsewhere.
 */

import type { MeshView } from "../../src/node/datapath/desired/mesh-view.ts";
import type { MeshEndpoint, OverlayNetwork } from "../../src/shared/mesh/mesh.ts";
import { macOf } from "../../src/shared/mesh/overlay-links.ts";
import { scaleView } from "../scale/view.ts";

export const ENDPOINTS_PER_NETWORK = 10;
const FIRST_VNI = 4_097;

export interface NetworksInit {
  readonly networks: number;
  /** Node 1's address on the LAN. */
  readonly underlayAddress: string;
}

/** The container of a network that runs on this node. */
export interface LocalContainer {
  readonly vni: number;
  readonly address: string;
  readonly mac: string;
  /** The host's end of its link, and its network namespace by name and by file. */
  readonly link: string;
  readonly namespace: string;
  readonly sandbox: string;
}

export function localContainer(at: number): LocalContainer {
  const address = addressOf(at, 0);
  const namespace = `bench${at}`;
  return {
    vni: FIRST_VNI + at,
    address,
    mac: macOf(address),
    namespace,
    link: `wo${at.toString(16).padStart(12, "0")}`,
    sandbox: `/run/netns/${namespace}`,
  };
}

export function networksView({ networks: count, underlayAddress }: NetworksInit): MeshView {
  const bare = scaleView({ services: 1, underlayAddress });
  const containers = Array.from({ length: count }, (_, at) => localContainer(at));
  return {
    ...bare,
    services: [],
    localLinks: [],
    reservedPorts: new Set<string>(),
    networks: containers.map((_, at) => networkOf(at)),
    overlayLinks: containers.map(({ vni, address, link, sandbox }) => {
      return { vni, address, link, sandbox };
    }),
  };
}

/**
 * The same view after one remote endpoint of one network started draining. All other objects are identical, not
 * copies.
 */
export function withDrainingIn(view: MeshView, network: number, revision: number): MeshView {
  const networks = view.networks.map((one, at) =>
    at === network
      ? {
          ...one,
          services: one.services.map((service) => ({
            ...service,
            endpoints: service.endpoints.map(drainSecond),
          })),
        }
      : one,
  );
  return { ...view, revision, networks };
}

function drainSecond(endpoint: MeshEndpoint, at: number): MeshEndpoint {
  return at === 1 ? { ...endpoint, state: "draining" } : endpoint;
}

function networkOf(at: number): OverlayNetwork {
  const name = `net${at}`;
  const endpoints = Array.from({ length: ENDPOINTS_PER_NETWORK }, (_, index): MeshEndpoint => {
    const taskID = `task-${at}-${index}`;
    const own = { taskID, taskName: taskID, address: addressOf(at, index) };
    return { ...own, nodeIndex: index === 0 ? 1 : 2 + (index % 2), state: "live" };
  });
  const service = { serviceID: name, serviceName: name, ports: [], endpoints };
  return {
    kind: "overlay",
    networkID: name,
    name,
    vni: FIRST_VNI + at,
    internal: false,
    containers: [],
    subnets: [`${prefixOf(at)}.0/24`],
    services: [{ ...service, virtualIPs: [`${prefixOf(at)}.2`] }],
  };
}

/** The first address belongs to the local container. */
function addressOf(network: number, index: number): string {
  return `${prefixOf(network)}.${10 + index}`;
}

function prefixOf(network: number): string {
  return `10.${network >> 8}.${network & 0xff}`;
}
