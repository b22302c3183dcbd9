/** The addresses at which nodes reach each other, and their IP family. */
import { isIP } from "node:net";
import { defined } from "../../../base/data/defined.ts";
import { InvalidParameterError } from "../../../base/errors.ts";
import { reachableAddress } from "../../../shared/cluster/networks/cidr6.ts";
import type { NodeStatus } from "../../../shared/cluster/objects.ts";
import type { Snapshot } from "../store.ts";

/** Characters of an invalid address that the error shows. */
const ADDRESS_LENGTH_SHOWN = 64;

/** The node's address, and the end of its tunnels. */
export type NodeAddresses = Pick<NodeStatus, "addr" | "dataPathAddr">;

/** Addresses that a node announces. If empty, the manager uses the connection's address. */
export interface AnnouncedAddresses {
  readonly advertiseAddr: string;
  readonly dataPathAddr: string;
}

/**
 * The node's announced addresses, or the one that the manager sees. They become part of every other node's rules, so
 * only valid addresses pass.
 */
export function nodeAddressesOf(announced: AnnouncedAddresses, seenAt: string): NodeAddresses {
  const addr = addressIn(announced.advertiseAddr, "advertised") ?? seenAt;
  const dataPathAddr = addressIn(announced.dataPathAddr, "data path");
  return { addr, ...defined({ dataPathAddr }) };
}

function addressIn(text: string, what: string): string | undefined {
  if (text === "") return undefined;
  const address = reachableAddress(text);
  if (address !== undefined) return address;
  throw new InvalidParameterError(
    `invalid ${what} address "${text.slice(0, ADDRESS_LENGTH_SHOWN)}": expected an IP address`,
  );
}

/** The destination of VXLAN packets to a node. */
export function dataPathAddrOf({ addr, dataPathAddr }: NodeAddresses): string {
  return dataPathAddr ?? addr;
}

/** The IP family of the managers' addresses, which all nodes use. Undefined without an address. */
export function underlayFamily(snapshot: Snapshot): 4 | 6 | undefined {
  return familyOfManagers(snapshot, ({ addr }) => addr);
}

/** The IP family of the managers' tunnel ends, which all tunnels use. */
export function dataPathFamily(snapshot: Snapshot): 4 | 6 | undefined {
  return familyOfManagers(snapshot, dataPathAddrOf);
}

function familyOfManagers(
  snapshot: Snapshot,
  addressOf: (status: NodeStatus) => string,
): 4 | 6 | undefined {
  for (const { managerStatus, status } of snapshot.list("node")) {
    if (managerStatus === undefined) continue;
    const family = isIP(addressOf(status));
    if (family === 4 || family === 6) return family;
  }
  return undefined;
}
