/** One overlay network as node 1 gets it from a manager. Each of its containers on this node is a service's only task. */

import type { MeshView } from "../../src/node/datapath/desired/mesh-view.ts";
import type { EndpointState, MeshService } from "../../src/shared/mesh/mesh.ts";
import { macOf } from "../../src/shared/mesh/overlay-links.ts";
import { type LocalContainer, localContainer, networksView } from "../networks/view.ts";

const SUBNET = "10.0.0.0/16";
/** The number of the service that starts and stops. It is higher than that of any neighbour. */
export const CHANGING = 999;

export interface NeighboursInit {
  readonly neighbours: number;
  /** Node 1's address on the LAN. */
  readonly underlayAddress: string;
}

export function neighboursOf(count: number): readonly LocalContainer[] {
  const { vni } = localContainer(0);
  return Array.from({ length: count }, (_, at) => {
    const address = taskAddressOf(at);
    return { ...localContainer(at), vni, address, mac: macOf(address) };
  });
}

export function neighboursView({ neighbours, underlayAddress }: NeighboursInit): MeshView {
  const bare = networksView({ networks: 1, underlayAddress });
  const containers = neighboursOf(neighbours);
  const services = containers.map((_, at) => serviceOf(at, 1, ["live"]));
  return {
    ...bare,
    networks: bare.networks.map((network) => ({ ...network, subnets: [SUBNET], services })),
    overlayLinks: containers.map(({ vni, address, link, sandbox }) => {
      return { vni, address, link, sandbox };
    }),
  };
}

/** The view with one more service. Its task is on another node, and absent without a state. */
export function withService(view: MeshView, state?: EndpointState): MeshView {
  const service = serviceOf(CHANGING, 2, state === undefined ? [] : [state]);
  const networks = view.networks.map((one) => ({ ...one, services: [...one.services, service] }));
  return { ...view, networks };
}

function serviceOf(at: number, nodeIndex: number, states: readonly EndpointState[]): MeshService {
  const [name, address] = [`service${at}`, taskAddressOf(at)];
  return {
    serviceID: name,
    serviceName: name,
    ports: [],
    virtualIPs: [virtualIPOf(at)],
    endpoints: states.map((state) => ({ taskID: name, taskName: name, address, nodeIndex, state })),
  };
}

export function virtualIPOf(service: number): string {
  return addressOf(2 * service);
}

export function taskAddressOf(service: number): string {
  return addressOf(2 * service + 1);
}

function addressOf(number: number): string {
  return `10.0.${1 + (number >> 8)}.${number & 0xff}`;
}
