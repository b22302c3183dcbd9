/**
 * The private networks that hosts probably lie in. A cloud's host knows only its own subnet. It reaches the rest of its
 * network, such as a managed database, by the default route. Pure.
 */
import { isIPv4 } from "node:net";
import { isPrivateAddress } from "../../../base/net/ip-address.ts";
import { formatCidr, parseCidr } from "./cidr.ts";

/** The usual size of a cloud's private network, and the largest one at AWS. */
const PREFIX_LENGTH = 16;

/** The /16 around each private IPv4 address. */
export function privateNetworksAround(addresses: readonly string[]): readonly string[] {
  const networks = [...new Set(addresses)]
    .filter((address) => isIPv4(address) && isPrivateAddress(address))
    .map((address) => formatCidr(parseCidr(`${address}/${PREFIX_LENGTH}`)));
  return [...new Set(networks)];
}
