/** Chooses the packets with which `/weft/trace` examines a service: one for each published port. Pure. */
import { isIP, isIPv6 } from "node:net";
import { isWithin } from "../../../../base/net/ip-address.ts";
import { isLinkName } from "../../../../base/net/link-name.ts";
import { EVERY_ADDRESS } from "../../../../shared/cluster/labels/address-values.ts";
import {
  ingressOf,
  keyOfPort,
  type Mesh,
  type MeshNode,
  type MeshPort,
  type MeshService,
} from "../../../../shared/mesh/mesh.ts";

/**
 * The query of each packet. `asked` has the ID of the preferred entry node in `to`, and may have a `client`, a `port`
 * and a `protocol`. The default client is a process of the entry node.
 */
export function servicePackets(
  mesh: Mesh,
  serviceID: string,
  asked: URLSearchParams,
): readonly URLSearchParams[] {
  const service = ingressOf(mesh).services.find((one) => one.serviceID === serviceID);
  const preferred = mesh.nodes.find(({ nodeID }) => nodeID === asked.get("to")) ?? mesh.nodes[0];
  // Only the nodes of its tasks answer a host-mode port.
  const hostMode = [...Map.groupBy(service?.published ?? [], keyOfPort).values()].map((tasks) => {
    const port = tasks.find(({ nodeIndex }) => nodeIndex === preferred?.index) ?? tasks[0];
    return { port, node: mesh.nodes.find(({ index }) => index === port?.nodeIndex) };
  });
  const inMesh = (service?.ports ?? []).map((port) => ({ port, node: preferred }));
  return [...inMesh, ...hostMode].flatMap(({ port, node }) => {
    if (port === undefined || node === undefined) return [];
    const own = { port: String(port.publishedPort), protocol: port.protocol };
    if (Object.entries(own).some(([key, value]) => (asked.get(key) ?? value) !== value)) return [];
    const client = asked.get("client") ?? node.nodeID;
    const to =
      answeringAddress(node, port, client) ??
      addressElsewhere(mesh, service, port, client) ??
      node.nodeID;
    return new URLSearchParams({ ...Object.fromEntries(asked), ...own, client, to });
  });
}

/** An address of the node that the client can use for a port with `weft.publish.address`. Undefined for other ports. */
function answeringAddress(
  { nodeID, underlayAddress, addresses, interfaces = [], publishDefault = [] }: MeshNode,
  { boundTo = publishDefault }: Pick<MeshPort, "boundTo">,
  client: string,
): string | undefined {
  if (boundTo.includes(EVERY_ADDRESS)) return undefined;
  const links = [{ name: "lo", addresses: LOOPBACK }, ...interfaces];
  const networks = boundTo.flatMap((word) =>
    isLinkName(word) ? links.flatMap((link) => (link.name === word ? link.addresses : [])) : word,
  );
  const all = [underlayAddress, ...addresses];
  const usable =
    client === nodeID ? [...all, ...LOOPBACK] : all.filter((one) => isIPv6(one) === isIPv6(client));
  return usable.find((address) => networks.some((network) => isWithin(address, network)));
}

/** The entry node's own addresses may lead to another service of the same port. */
function addressElsewhere(
  { nodes }: Mesh,
  service: MeshService | undefined,
  port: Pick<MeshPort, "boundTo">,
  client: string,
): string | undefined {
  if (port.boundTo === undefined || port.boundTo.includes(EVERY_ADDRESS)) return undefined;
  const floating = service?.floating?.find(
    (one) => !isIP(client) || isIPv6(one) === isIPv6(client),
  );
  const up = nodes.filter(({ down }) => down !== true);
  return floating ?? up.map((node) => answeringAddress(node, port, client)).find(Boolean);
}

const LOOPBACK = ["127.0.0.1", "::1"];
