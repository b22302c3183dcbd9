/** Finds the address from which the tunnels of a node behind 1:1 NAT send. Other nodes never learn it. */
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import { tunnelAddressOf } from "../../../shared/mesh/mesh.ts";
import type { MeshView } from "../desired/mesh-view.ts";

/**
 * The address that the user has named, or the source of the host's route to the outside. Undefined for a node without
 * NAT, and without such a route. `isOwn`: whether a link of the host has an address.
 */
export async function addressBehindNAT(
  { nat, self, peers }: Pick<MeshView, "nat" | "self" | "peers">,
  isOwn: (address: string) => boolean,
): Promise<string | undefined> {
  if (nat === undefined || isOwn(tunnelAddressOf(self))) return undefined;
  const { localAddress = "" } = nat;
  const isOfFamily = isOfIPv6(localAddress) === isOfIPv6(tunnelAddressOf(self));
  if (isOfFamily && isOwn(localAddress)) return localAddress;
  // The node's own public address lies beyond the NAT, also if a peer does not.
  for (const node of [self, ...peers]) {
    const source = await sourceTowards(tunnelAddressOf(node));
    if (source !== undefined && isOwn(source)) return source;
  }
  return undefined;
}

/** Any port will do, because connecting a UDP socket sends nothing. */
const DISCARD_PORT = 9;

/** The source address that the kernel chooses for this destination. Undefined without a route. */
export async function sourceTowards(destination: string): Promise<string | undefined> {
  const socket = createSocket(isOfIPv6(destination) ? "udp6" : "udp4");
  try {
    socket.connect(DISCARD_PORT, destination);
    await once(socket, "connect");
    return socket.address().address;
  } catch {
    return undefined;
  } finally {
    socket.close();
  }
}
