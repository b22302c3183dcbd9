/** nftables' names of the address families. Most sets, chains and rules exist once for each. */

export const FAMILIES = ["ip", "ip6"] as const;
export type Family = (typeof FAMILIES)[number];

/** The suffix of names for IPv6: `services`, `services6`. */
export function suffixOf(family: Family): "" | "6" {
  return family === "ip" ? "" : "6";
}

/** The type of the family's addresses in sets. */
export function addressTypeOf(family: Family): "ipv4_addr" | "ipv6_addr" {
  return family === "ip" ? "ipv4_addr" : "ipv6_addr";
}
