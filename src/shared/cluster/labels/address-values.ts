/** Parsers of lists of networks, addresses and interfaces. Each throws an error with the reason. Pure. */
import { InvalidParameterError, messageOf } from "../../../base/errors.ts";
import { byFamily } from "../../../base/net/ip-address.ts";
import { isLinkName } from "../../../base/net/link-name.ts";
import { type Cidr, contains, formatAddress, formatCidr, parseCidr } from "../networks/cidr.ts";
import { type Cidr6, contains6, formatCidr6, formatIPv6, parseCidr6 } from "../networks/cidr6.ts";

/** Networks in one label. Each one is a set element in every node's kernel. */
const NETWORKS_MAX = 256;
const FULL_LENGTH = 32;
const FULL_LENGTH6 = 128;

/** Stands for every address, IPv6 included. */
export const EVERY_ADDRESS = "0.0.0.0/0";

/** The wildcard addresses of `docker run -p`, and the networks that they stand for. */
export const WILDCARDS: ReadonlyMap<string, string> = new Map([
  ["0.0.0.0", EVERY_ADDRESS],
  ["::", "::/0"],
]);

/** Parses a user's list of host addresses. As in Docker, 0.0.0.0 is every address, and :: every IPv6 address. */
export function parseHostAddresses(value: string): readonly string[] {
  const words = wordsOf(value).map((word) => WILDCARDS.get(word) ?? word);
  return parseNetworksAndInterfaces(words.join());
}

/** As `parseNetworks`, with interface names at the end. */
export function parseNetworksAndInterfaces(value: string): readonly string[] {
  const words = wordsOf(value);
  const names = [...new Set(words.filter(isLinkName))];
  const networks = words.filter((word) => !isLinkName(word));
  try {
    return networks.length === 0 ? names : [...parseNetworks(networks.join()), ...names];
  } catch (error) {
    throw new InvalidParameterError(`${messageOf(error)}, nor an interface such as eth1`, {
      cause: error,
    });
  }
}

/** Parses networks and addresses between commas, and removes those within others. */
export function parseNetworks(value: string): readonly string[] {
  const words = wordsOf(value);
  const read = <Network>(wanted: readonly string[], parse: (word: string) => Network) =>
    wanted.map((word) => parsed(word, parse));
  const named = byFamily(words);
  const ipv4 = read(named.ipv4, (word) =>
    parseCidr(word.includes("/") ? word : `${word}/${FULL_LENGTH}`),
  );
  const ipv6 = read(named.ipv6, (word) => {
    const cidr = parseCidr6(word.includes("/") ? word : `${word}/${FULL_LENGTH6}`);
    return assertPlain(cidr);
  });
  return [
    ...outermost(ipv4, contains).map((one) =>
      one.prefixLength === FULL_LENGTH ? formatAddress(one.base) : formatCidr(one),
    ),
    ...outermost(ipv6, contains6).map(spell6),
  ];
}

function wordsOf(value: string): readonly string[] {
  const words = value.split(",").map((word) => word.trim());
  if (words.length > NETWORKS_MAX) {
    throw new InvalidParameterError(`the list has more than ${NETWORKS_MAX} networks`);
  }
  if (value.trim() === "")
    throw new InvalidParameterError(
      "the value is empty: name an address or a network, or remove it",
    );
  if (words.includes("")) {
    throw new InvalidParameterError("the list has an empty entry: remove the extra comma");
  }
  if (words.some((word) => /[\s;]/.test(word))) {
    throw new InvalidParameterError(`separate the entries of "${value}" with commas`);
  }
  return words;
}

function parsed<Network>(word: string, parse: (word: string) => Network): Network {
  try {
    return parse(word);
  } catch (cause) {
    throw new InvalidParameterError(
      `"${word}" is neither an address nor a network such as 192.168.99.0/24 or fd00:1::/64`,
      { cause },
    );
  }
}

/** Removes each network that is within another one. The first of equal ones stays. */
function outermost<Network extends Cidr | Cidr6>(
  networks: readonly Network[],
  contain: (outer: Network, inner: Network) => boolean,
): Network[] {
  // After sorting, a network follows the one that contains it, or others within that.
  const sorted = networks.toSorted((a, b) => {
    if (a.base !== b.base) return a.base < b.base ? -1 : 1;
    return a.prefixLength - b.prefixLength;
  });
  const kept = new Set<Network>();
  let outer: Network | undefined;
  for (const network of sorted) {
    if (outer !== undefined && contain(outer, network)) continue;
    kept.add(network);
    outer = network;
  }
  return networks.filter((network) => kept.has(network));
}

/** IPv4-mapped addresses appear in no packet, and tools write them in another way. */
function assertPlain(cidr: Cidr6): Cidr6 {
  const isMapped = cidr.base >> 32n === 0xffffn;
  const isCompatible = cidr.base > 1n && cidr.base >> 32n === 0n;
  if (isMapped || isCompatible) throw new InvalidParameterError("use the IPv4 address itself");
  return cidr;
}

function spell6(one: Cidr6): string {
  return one.prefixLength === FULL_LENGTH6 ? formatIPv6(one.base) : formatCidr6(one);
}
