/** Converts IP addresses between text and bytes. */
import { isIPv4, isIPv6 } from "node:net";
import { assert } from "../assert.ts";

/** Whether an address or a network is IPv6. The text has to be valid. */
export function isOfIPv6(text: string): boolean {
  return text.includes(":");
}

/** Separates items by the family of their address or network, which `addressOf` returns. Keeps their order. */
export function byFamily<Item>(
  items: readonly Item[],
  addressOf: (item: Item) => string = String,
): { readonly ipv4: readonly Item[]; readonly ipv6: readonly Item[] } {
  const isIPv6 = (item: Item) => isOfIPv6(addressOf(item));
  return { ipv4: items.filter((item) => !isIPv6(item)), ipv6: items.filter(isIPv6) };
}

/** The address of "10.0.0.5/24". */
export function withoutPrefixLength(address: string): string {
  return address.split("/")[0] ?? address;
}

/** Whether the address is in the network. An address can stand for the network. Different families never match. */
export function isWithin(address: string, cidr: string): boolean {
  const [network = "", length] = cidr.split("/");
  if (isOfIPv6(network) !== isOfIPv6(address)) return false;
  const bits = isOfIPv6(network) ? 128 : 32;
  const shift = BigInt(bits - Number(length ?? bits));
  return bitsOf(address) >> shift === bitsOf(network) >> shift;
}

function bitsOf(address: string): bigint {
  const bytes = addressBytes(address);
  assert(bytes !== undefined, `${address} is no address`);
  return BigInt(`0x${bytes.toString("hex")}`);
}

/** The 4 or 16 bytes of an IP address. Undefined for other texts. */
export function addressBytes(text: string): Buffer | undefined {
  if (isIPv4(text)) return Buffer.from(text.split(".").map(Number));
  if (!isIPv6(text) || text.includes("%")) return undefined;
  return Buffer.from(ipv6Groups(text).flatMap((group) => [group >> 8, group & 0xff]));
}

/** The canonical text of 4 or 16 bytes. An IPv4-mapped address becomes its IPv4 address. */
export function addressOfBytes(bytes: Uint8Array): string | undefined {
  if (bytes.length === 4) return `${bytes[0]}.${bytes[1]}.${bytes[2]}.${bytes[3]}`;
  if (bytes.length !== 16) return undefined;
  const buffer = Buffer.from(bytes);
  if (buffer.subarray(0, 12).equals(IPV4_MAPPED)) return buffer.subarray(12).join(".");
  return ipv6OfDigits(buffer.toString("hex"));
}

/** The address as rules and routes show it. Undefined for other texts and for link-local addresses. */
export function canonicalAddress(text: string): string | undefined {
  const bytes = addressBytes(text);
  return bytes === undefined ? undefined : addressOfBytes(bytes);
}

const IPV4_MAPPED = Buffer.from([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff]);
const GROUPS = 8;

/** The eight groups of a valid IPv6 address. */
export function ipv6Groups(address: string): number[] {
  const [head = "", tail] = address.split("::");
  const left = groupsOf(head);
  if (tail === undefined) return left;
  const right = groupsOf(tail);
  return [...left, ...new Array<number>(GROUPS - left.length - right.length).fill(0), ...right];
}

function groupsOf(part: string): number[] {
  if (part === "") return [];
  return part.split(":").flatMap((group) => {
    if (!group.includes(".")) return [Number.parseInt(group, 16)];
    const [a = 0, b = 0, c = 0, d = 0] = group.split(".").map(Number);
    return [a * 256 + b, c * 256 + d];
  });
}

/** The address with these eight groups, in canonical form. */
export function formatIPv6Groups(groups: readonly number[]): string {
  return canonicalIPv6(groups.map((group) => group.toString(16)).join(":"));
}

/** The address with these 32 digits, as /proc and reverse names have it, in canonical form. */
export function ipv6OfDigits(digits: string): string {
  return canonicalIPv6(digits.replace(/.{4}(?!$)/g, "$&:"));
}

/** A valid IPv6 address as `ip` and `nft` write it: RFC 5952 §4, with dots where an IPv4 address is inside. */
export function canonicalIPv6(address: string): string {
  const text = new URL(`http://[${address}]`).hostname.slice(1, -1);
  const [, before, high = "", low = ""] = EMBEDDING_IPV4.exec(text) ?? [];
  if (before === undefined) return text;
  const bytes = [high, low].flatMap((group) => {
    const number = Number.parseInt(group, 16);
    return [number >> 8, number & 0xff];
  });
  return `${before}${bytes.join(".")}`;
}

const EMBEDDING_IPV4 = /^(::(?:ffff:)?)([\da-f]{1,4}):([\da-f]{1,4})$/;
