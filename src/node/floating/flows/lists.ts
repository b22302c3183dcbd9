/** Finds the flows of a floating address among conntrack's entries. Pure. */
import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import type { Entry, OpenPhase } from "../../../kernel/conntrack/entries.ts";
import { ipv6Of } from "../../../shared/mesh/ipv6.ts";
import { NOT_A_PROXY } from "../../../shared/mesh/kernel-names.ts";
import {
  ingressOf,
  type Mesh,
  type MeshEndpoint,
  type MeshService,
  targetPortOf,
} from "../../../shared/mesh/mesh.ts";
import { FLOWS_MAX, type Handover, type MovingFlow } from "./messages.ts";

export interface Target {
  readonly service: MeshService;
  readonly endpoint: MeshEndpoint;
}

/** The endpoints of the ingress network, by their address in the family of the floating address. */
export function targetsOf(mesh: Mesh, floating: string): ReadonlyMap<string, Target> {
  const targets = new Map<string, Target>();
  for (const service of ingressOf(mesh).services) {
    for (const endpoint of service.endpoints)
      targets.set(inFamily(mesh, endpoint.address, floating), { service, endpoint });
  }
  return targets;
}

/** The old holder's flows to endpoints through the address. Those of its own processes do not move. */
export function listOfHolder(
  entries: readonly Entry[],
  mesh: Mesh,
  { address, from }: Handover,
): MovingFlow[] {
  const targets = targetsOf(mesh, address);
  const own = new Set([
    address,
    ...(mesh.nodes.find(({ index }) => index === from)?.addresses ?? []),
  ]);
  const flows: MovingFlow[] = [];
  for (const entry of openEntries(entries, 0)) {
    const { id, protocol, phase, client, server, replyTo, target } = entry;
    if (server.address !== address || own.has(client.address)) continue;
    const { port } = server;
    const nodeIndex = targets.get(target.address)?.endpoint.nodeIndex;
    // A task's node keeps a changed port to itself. After the next holder's death, it has to know the client's own.
    const source = nodeIndex === from && replyTo.address === client.address ? client : replyTo;
    if (nodeIndex !== undefined) flows.push({ id, protocol, phase, client, port, source, target });
  }
  return limited(flows);
}

/**
 * The flows that a dead holder has forwarded to this node's tasks. Its zone shows neither the address nor the port that
 * the client has used. So all flows to a service with this address count, at its first port with that target.
 */
export function listOfZone(
  entries: readonly Entry[],
  mesh: Mesh,
  handover: Handover,
): MovingFlow[] {
  const { address, from } = handover;
  const targets = targetsOf(mesh, address);
  const holder = mesh.nodes.find(({ index }) => index === from);
  // The holder's own processes, and the clients that appear as the holder.
  const unknown = new Set(
    holder && [...holder.addresses, inFamily(mesh, holder.overlayAddress, address), NOT_A_PROXY],
  );
  const flows = openEntries(entries, from).flatMap((entry): MovingFlow[] => {
    const { id, protocol, phase, client, target } = entry;
    const found = targets.get(target.address);
    if (found?.service.floating?.includes(address) !== true || unknown.has(client.address))
      return [];
    const port = found.service.ports.find(
      (one) => one.protocol === protocol && targetPortOf(found.endpoint, one) === target.port,
    )?.publishedPort;
    return port === undefined
      ? []
      : [{ id, protocol, phase, client, port, source: client, target }];
  });
  return limited(flows);
}

/** The indexes of the nodes with a task of a service with this address. */
export function nodesBehind(mesh: Mesh, address: string): ReadonlySet<number> {
  const services = ingressOf(mesh).services.filter(({ floating }) => floating?.includes(address));
  return new Set(services.flatMap(({ endpoints }) => endpoints.map(({ nodeIndex }) => nodeIndex)));
}

function openEntries(entries: readonly Entry[], zone: number) {
  return entries.filter(
    (entry): entry is Entry & { phase: OpenPhase } =>
      entry.zone === zone && entry.phase !== "closed",
  );
}

function limited(flows: readonly MovingFlow[]): MovingFlow[] {
  const { tcp = [], udp = [] } = Object.groupBy(flows, ({ protocol }) => protocol);
  return [...tcp, ...udp].slice(0, FLOWS_MAX);
}

/** An IPv4 address of the ingress network, or its IPv6 counterpart if the floating address is IPv6. */
function inFamily(mesh: Mesh, address: string, floating: string): string {
  const [subnet, subnet6] = ingressOf(mesh).subnets;
  const isIPv4 = !isOfIPv6(floating) || subnet === undefined || subnet6 === undefined;
  return isIPv4 ? address : ipv6Of(subnet6, subnet, address);
}
