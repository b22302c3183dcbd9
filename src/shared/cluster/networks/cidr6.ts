/** IPv6 networks as numbers, for the addresses that are allocated in them. */
import { isIPv6 } from "node:net";
import { InvalidParameterError } from "../../../base/errors.ts";
import {
  addressBytes,
  canonicalAddress,
  ipv6OfDigits,
  isWithin,
} from "../../../base/net/ip-address.ts";

export interface Cidr6 {
  /** The network address as an unsigned 128-bit number. */
  readonly base: bigint;
  readonly prefixLength: number;
}

/** Parses "fd00:1::/64" and clears the host bits. Throws InvalidParameterError for other texts. */
export function parseCidr6(text: string): Cidr6 {
  const [address = "", length = "", ...rest] = text.split("/");
  const prefixLength = Number(length);
  const isCidr = isIPv6(address) && /^\d{1,3}$/.test(length) && prefixLength <= 128;
  if (!isCidr || address.includes("%") || rest.length > 0) {
    throw new InvalidParameterError(`invalid CIDR address: ${text}`);
  }
  const hostBits = BigInt(128 - prefixLength);
  return { base: (ipv6Number(address) >> hostBits) << hostBits, prefixLength };
}

export function formatCidr6({ base, prefixLength }: Cidr6): string {
  return `${formatIPv6(base)}/${prefixLength}`;
}

export function contains6(outer: Cidr6, inner: Cidr6): boolean {
  const hostBits = BigInt(128 - outer.prefixLength);
  return (
    outer.prefixLength <= inner.prefixLength && inner.base >> hostBits === outer.base >> hostBits
  );
}

export function overlaps6(a: Cidr6, b: Cidr6): boolean {
  return contains6(a, b) || contains6(b, a);
}

/** The address as the kernel writes it, if other hosts can reach it. Undefined for other texts. */
export function reachableAddress(text: string): string | undefined {
  const address = canonicalAddress(text);
  // A link-local address (RFC 4291 §2.5.6) has no meaning on other links.
  return address === undefined || isWithin(address, "fe80::/10") ? undefined : address;
}

/** The address at this offset in a subnet. */
export function ipv6At(cidr: string, offset: number): string {
  return formatIPv6(parseCidr6(cidr).base + BigInt(offset));
}

/** The number of a valid address. */
export function ipv6Number(address: string): bigint {
  return BigInt(`0x${addressBytes(address)?.toString("hex")}`);
}

/** Formats the address as in RFC 5952 §4, which omits the longest run of two or more zero groups. */
export function formatIPv6(number: bigint): string {
  return ipv6OfDigits(number.toString(16).padStart(32, "0"));
}
