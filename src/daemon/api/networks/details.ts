/** The hosts, services, tasks and addresses of a network, for `network inspect`. Every manager answers the same. */

import { byFamily, withoutPrefixLength } from "../../../base/net/ip-address.ts";
import { addressRange } from "../../../manager/allocator/address-pool.ts";
import { auxiliaryAddresses } from "../../../manager/allocator/network-pools.ts";
import { serviceNetworks } from "../../../manager/store/queries/service-networks.ts";
import { dataPathAddrOf } from "../../../manager/store/queries/underlay.ts";
import type { Snapshot } from "../../../manager/store/store.ts";
import { addressNumber } from "../../../shared/cluster/networks/cidr.ts";
import type { Attachment, Network, Node, Service, Task } from "../../../shared/cluster/objects.ts";
import { hasEnded } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { taskName } from "../../../shared/cluster/tasks/task-names.ts";
import { endpointsOf } from "../../../shared/mesh/mesh.ts";
import type { MemberBackend, NetworkPeer } from "../request/backend.ts";

/** Docker's `Peers`. Absent if there are none. */
export function encodePeers(peers: readonly NetworkPeer[]) {
  if (peers.length === 0) return {};
  return { Peers: peers.map(({ hostname, address }) => ({ Name: hostname, IP: address })) };
}

/** The nodes with containers in the network, as managers know them. All nodes are in the ingress network. */
export function peersInStore(snapshot: Snapshot, network: Network): readonly NetworkPeer[] {
  const members = network.spec.ingress
    ? snapshot.list("node").map(({ id }) => id)
    : [
        ...snapshot.list("task").filter((task) => addressIn(task, network) !== undefined),
        ...attachmentsIn(snapshot, network),
      ].map(({ nodeID }) => nodeID);
  return [...new Set(members)].flatMap((nodeID) => {
    const node = nodeID === undefined ? undefined : snapshot.get("node", nodeID);
    return node === undefined
      ? []
      : [{ hostname: node.description?.hostname ?? node.id, address: node.status.addr }];
  });
}

/** The same from a worker's mesh. A node that does not gossip is shown with its ID. */
export function peersInMesh(
  member: MemberBackend | undefined,
  { id, spec }: Network,
): readonly NetworkPeer[] {
  const mesh = member?.agent.facts.now.mesh;
  if (member === undefined || mesh === undefined) return [];
  const network = mesh.networks.find(({ networkID }) => networkID === id);
  const indices = new Set(network && endpointsOf(network).map(({ nodeIndex }) => nodeIndex));
  const hostnames = new Map(member.gossip().members.map((one) => [one.nodeID, one.hostname]));
  return mesh.nodes
    .filter(({ index }) => spec.ingress || indices.has(index))
    .map(({ nodeID, underlayAddress: address }) => ({
      hostname: hostnames.get(nodeID) ?? nodeID,
      address,
    }));
}

/** Docker's `Services`. An absent address is "", since newer clients parse each one. */
export function networkServices(snapshot: Snapshot, network: Network) {
  const attached = attachmentsIn(snapshot, network);
  return Object.fromEntries(
    snapshot
      .list("service")
      .filter((service) => isIn(snapshot, service, network))
      .map((service) => [service.spec.name, encodeService(snapshot, service, network)])
      .concat(attached.length === 0 ? [] : [["", encodeAttached(snapshot, attached)]]),
  );
}

/** Docker's `Status`. An IPv6 address is allocated with an IPv4 address, so both subnets have the same numbers. */
export function networkStatus(snapshot: Snapshot, network: Network) {
  const { ipv4, ipv6 } = byFamily(network.ipam.config, ({ subnet }) => subnet);
  const allocated = allocatedAddresses(snapshot, network).map(addressNumber);
  const taken = [...allocated, ...auxiliaryAddresses(ipv4, ipv6)];
  const numbers = ipv4.map((config) => {
    const { first, last, lowest, highest, gateway } = addressRange(config);
    const used = [...new Set([gateway, ...taken])];
    const usedIn = (from: number, to: number) => used.filter((n) => n >= from && n <= to).length;
    return {
      // Docker counts the network's and the broadcast address too.
      IPsInUse: usedIn(lowest, highest) + 2,
      DynamicIPsAvailable: last - first + 1 - usedIn(first, last),
    };
  });
  const subnets = [
    ...ipv4.map(({ subnet }, at) => [subnet, numbers[at]] as const),
    ...ipv6.map(({ subnet }) => [subnet, numbers[0]] as const),
  ];
  return { IPAM: { Subnets: Object.fromEntries(subnets) } };
}

/** The IPv4 addresses of the network's nodes, services, tasks and containers. */
function allocatedAddresses(snapshot: Snapshot, network: Network): readonly string[] {
  const virtualIPs = snapshot.list("service").flatMap(({ endpoint }) => endpoint?.virtualIPs ?? []);
  return [
    ...(network.spec.ingress ? snapshot.list("node") : []).map((node) => node.ingressAddress),
    ...virtualIPs.filter(({ networkID }) => networkID === network.id).map(({ addr }) => addr),
    ...snapshot.list("task").map((task) => addressIn(task, network)),
    ...attachmentsIn(snapshot, network).map(({ addresses }) => addresses[0]),
  ].filter((address) => address !== undefined);
}

function attachmentsIn(snapshot: Snapshot, network: Network): readonly Attachment[] {
  return snapshot.list("attachment").filter(({ networkID }) => networkID === network.id);
}

/** Docker lists users' own containers as tasks of a service without a name. */
function encodeAttached(snapshot: Snapshot, attached: readonly Attachment[]) {
  const Tasks = attached.map(({ containerName, addresses, nodeID }) => ({
    Name: containerName,
    EndpointID: "",
    EndpointIP: withoutPrefixLength(addresses[0] ?? ""),
    Info: { "Host IP": hostIPOf(snapshot.get("node", nodeID)) },
  }));
  return { VIP: "", Ports: [], LocalLBIndex: 0, Tasks };
}

function encodeService(snapshot: Snapshot, service: Service, network: Network) {
  const virtualIP = service.endpoint?.virtualIPs.find(({ networkID }) => networkID === network.id);
  const ports = network.spec.ingress ? (service.endpoint?.ports ?? []) : [];
  return {
    VIP: withoutPrefixLength(virtualIP?.addr ?? ""),
    Ports: ports.map(
      ({ targetPort, publishedPort = 0 }) => `Target: ${targetPort}, Publish: ${publishedPort}`,
    ),
    LocalLBIndex: 0,
    Tasks: snapshot.tasksOfService(service.id).flatMap((task) => {
      const address = addressIn(task, network);
      const host = task.nodeID === undefined ? undefined : snapshot.get("node", task.nodeID);
      return address === undefined
        ? []
        : [
            {
              Name: taskName(task),
              EndpointID: "",
              EndpointIP: address,
              Info: { "Host IP": hostIPOf(host) },
            },
          ];
    }),
  };
}

/** The address to which the network's packets are sent. */
function hostIPOf(node: Node | undefined): string {
  return node === undefined ? "" : dataPathAddrOf(node.status);
}

function isIn(snapshot: Snapshot, service: Service, network: Network): boolean {
  if (network.spec.ingress) {
    return (service.endpoint?.ports ?? []).some(({ publishMode }) => publishMode === "ingress");
  }
  return serviceNetworks(snapshot, service.spec).some((each) => each.network.id === network.id);
}

function addressIn(task: Task, network: Network): string | undefined {
  if (hasEnded(task)) return undefined;
  const attachment = task.networksAttachments.find((each) => each.network.id === network.id);
  return attachment?.addresses[0] === undefined
    ? undefined
    : withoutPrefixLength(attachment.addresses[0]);
}
