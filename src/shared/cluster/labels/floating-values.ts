/** The addresses of `weft.publish.floating`, which one living node of their LAN holds. Pure. */
import { InvalidParameterError } from "../../../base/errors.ts";
import {
  addressBytes,
  canonicalAddress,
  isOfIPv6,
  isWithin,
} from "../../../base/net/ip-address.ts";

/** Different floating addresses in a cluster. One node's claims on so many IPv4 ones fit into a packet of the gossip. */
export const FLOATING_ADDRESSES_MAX = 128;

const EXAMPLE = "expected a free address of the nodes' LAN, such as 192.168.99.50 or fd00:99::50";

/** Networks whose addresses no host can hold for its LAN. */
const UNUSABLE: readonly (readonly [network: string, what: string])[] = [
  ["127.0.0.0/8", "a loopback address"],
  ["::1/128", "a loopback address"],
  ["0.0.0.0/8", "no host's address"],
  ["240.0.0.0/4", "no host's address"],
  ["::/96", "no host's address"],
  ["224.0.0.0/4", "a multicast address"],
  ["ff00::/8", "a multicast address"],
  ["169.254.0.0/16", "a link-local address"],
  ["fe80::/10", "a link-local address"],
];

/** The canonical addresses of the label's value, IPv4 first. Throws an error for an invalid value. */
export function parseFloatingAddresses(value: string): readonly string[] {
  const words = value.split(/[\s,;"'[\]]/).filter((word) => word !== "");
  if (words.length === 0) throw new InvalidParameterError(`the value is empty: ${EXAMPLE}`);
  const addresses = [...new Set(words.map(parseAddress))];
  if (new Set(addresses.map(isOfIPv6)).size < addresses.length) {
    throw new InvalidParameterError("a service has one IPv4 and one IPv6 address at most");
  }
  return addresses.toSorted((a, b) => Number(isOfIPv6(a)) - Number(isOfIPv6(b)));
}

/** Whether the text is an address that the label accepts, in its canonical form. */
export function isFloatingAddress(text: string): boolean {
  return canonicalAddress(text) === text && unusableAs(text) === undefined;
}

/** Whether a host of this subnet can have the address: it is neither the subnet's own nor its broadcast address. */
export function isHostOf(address: string, subnet: string): boolean {
  const bytes = addressBytes(address);
  if (bytes === undefined || !isWithin(address, subnet)) return false;
  const hostBits = BigInt(bytes.length * 8 - Number(subnet.split("/")[1]));
  const mask = (1n << hostBits) - 1n;
  const host = BigInt(`0x${bytes.toString("hex")}`) & mask;
  // The smallest subnets have neither (RFC 3021, RFC 6164).
  return hostBits <= 1n || (host !== 0n && (isOfIPv6(address) || host !== mask));
}

/** Users of `ip address` and keepalived add the LAN's prefix length. */
function parseAddress(word: string): string {
  const [text = "", length, ...rest] = word.split("/");
  const address = canonicalAddress(text);
  const isLength =
    length === undefined ||
    (/^\d{1,3}$/.test(length) && Number(length) <= (isOfIPv6(address ?? "") ? 128 : 32));
  if (address === undefined || !isLength || rest.length > 0) {
    throw new InvalidParameterError(`"${word}" is not an address: ${EXAMPLE}`);
  }
  const isNetwork = length !== undefined && !isHostOf(address, `${address}/${length}`);
  const what = unusableAs(address) ?? (isNetwork ? "the address of a whole network" : undefined);
  if (what !== undefined) throw new InvalidParameterError(`${word} is ${what}: ${EXAMPLE}`);
  return address;
}

function unusableAs(address: string): string | undefined {
  return UNUSABLE.find(([network]) => isWithin(address, network))?.[1];
}
