/**
 * Finds the host's IPv6 addresses that will disappear. A deprecated address (RFC 4862 §5.5.4) has a prefix that the
 * router has replaced, and works for some two hours more. A temporary address (RFC 8981) changes every day for privacy.
 */
import { readFileSync } from "node:fs";
import { ipv6OfDigits } from "../../base/net/ip-address.ts";

/** Flags of linux/if_addr.h. */
const TEMPORARY = 0x01;
const DEPRECATED = 0x20;
/**
 * A permanent address was set by hand and stays. Administrators may mark it as deprecated, so that programs do not
 * choose it.
 */
const PERMANENT = 0x80;

export interface IPv6Marks {
  /** The addresses that will disappear. */
  readonly passing: ReadonlySet<string>;
  /** The addresses from a router or from DHCP. */
  readonly learned: ReadonlySet<string>;
}

/** Parses /proc/net/if_inet6: address, interface number, prefix length, scope, flags and interface name. */
export function marksIn(table: string): IPv6Marks {
  const marks = { passing: new Set<string>(), learned: new Set<string>() };
  for (const line of table.split("\n")) {
    const [digits = "", , , , flags] = line.trim().split(/\s+/);
    const bits = flags === undefined ? PERMANENT : Number.parseInt(flags, 16);
    if ((bits & PERMANENT) !== 0) continue;
    marks.learned.add(ipv6OfDigits(digits));
    if ((bits & (TEMPORARY | DEPRECATED)) !== 0) marks.passing.add(ipv6OfDigits(digits));
  }
  return marks;
}

export function readIPv6Marks(): IPv6Marks {
  try {
    return marksIn(readFileSync("/proc/net/if_inet6", "utf8"));
  } catch {
    return marksIn(""); // this kernel has no IPv6
  }
}
