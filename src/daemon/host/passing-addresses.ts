/**
 * Finds the host's IPv6 addresses that will disappear. A deprecated address (RFC 4862 §5.5.4) has a prefix that the
 * router has replaced, and works for some two hours more. A temporary address (RFC 8981) changes every day for privacy.
 */
import { withoutPrefixLength } from "../../base/net/ip-address.ts";
import type { ListedAddress } from "../../kernel/routes/network-objects.ts";

export interface IPv6Marks {
  /** The addresses that will disappear. */
  readonly passing: ReadonlySet<string>;
  /** The addresses from a router or from DHCP. */
  readonly learned: ReadonlySet<string>;
}

/** A permanent address was set by hand and stays. Administrators may mark it as deprecated, so that programs avoid it. */
export function marksOf(ipv6: readonly ListedAddress[]): IPv6Marks {
  const learned = ipv6.filter(({ isPermanent }) => !isPermanent);
  const passing = learned.filter(({ isSecondary, isDeprecated }) => isSecondary || isDeprecated);
  const plain = (found: typeof ipv6) =>
    new Set(found.map(({ address }) => withoutPrefixLength(address)));
  return { passing: plain(passing), learned: plain(learned) };
}
