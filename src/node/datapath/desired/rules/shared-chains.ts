/**
 * Chains for ports that several services publish at different addresses. They exist only while there is such a port, and
 * their number does not depend on the services. shared-sets.ts has their sets.
 *
 * The destination selects the service's chooser, which sets the packet's priority to an endpoint's number. Then the
 * service's own number is added to the priority, so all services of a port fit into the usual maps of endpoints.
 * The two lookups follow each other. If one were inside the other, the kernel would check each pair of their elements.
 */
import { FAMILIES, type Family, suffixOf } from "../../../../kernel/nft/family.ts";
import { chain } from "../../../../kernel/nft/ruleset.ts";
import { PORT_PROTOCOLS } from "../../../../shared/cluster/objects/ports.ts";
import { SHARERS_MAX } from "../../../../shared/cluster/ports/shared-ports.ts";
import { choiceOf, classOf, endpointsMap, FIRST_CHOICE, setTimeouts, toChosen } from "./balance.ts";
import { limited, type NamedChain, portAndAddress, REFUSAL } from "./chain-parts.ts";
import { bucketBits } from "./sticky-ports.ts";

/** The numbers of one service's endpoints take the lower half of a priority. */
export const CHOICES_PER_SHARER = 0x1_0000;

/** The choosers of shared ports end in this empty chain, and so return to `by_address`. */
export const CHOSEN = "chosen";

/** Matches packets for a shared port. */
export const IS_SHARED = limited("shared_ports");

export function sharerChain(sharer: number): string {
  return `sharer_${sharer}`;
}

export function sharedChains(): readonly NamedChain[] {
  return [
    ...FAMILIES.flatMap(forwardingChains),
    [CHOSEN, chain([])],
    ...Array.from({ length: SHARERS_MAX }, (_, sharer): NamedChain => {
      const upperHalf = classOf(FIRST_CHOICE + sharer * CHOICES_PER_SHARER);
      return [
        sharerChain(sharer),
        chain([`meta priority set meta priority & 0:ffff | ${upperHalf}`]),
      ];
    }),
    [
      "shared_wait",
      chain(FAMILIES.map((ip) => `${lookUp(ip, "@shared_awaited")} goto unanswered`)),
    ],
    ["shared_input", chain(SHARED_INPUT)],
  ];
}

/** Chooses an endpoint by the client's address, like `byClient`. */
export function sharedByClient(family: Family): string[] {
  return [
    `meta priority set ${lookUp(family, "map @shared_groups")}`,
    ...bucketBits(family),
    `meta priority set meta l4proto . meta priority map @shared_buckets${suffixOf(family)}`,
  ];
}

/** A lookup that finds nothing never leads to a service, also if the host has refused its rule. */
function forwardingChains(family: Family): NamedChain[] {
  const suffix = suffixOf(family);
  const chains = {
    shared_client: [`${isAllowed(family)} goto by_address${suffix}`, "accept"],
    by_address: byAddress(family),
    shared_choose: [lookUp(family, "vmap @shared_services"), "accept"],
    add_sharer: [lookUp(family, "vmap @sharers"), "drop"],
  };
  return Object.entries(chains).map(([name, rules]) => [`${name}${suffix}`, chain(rules)]);
}

/** The second half is for packets that are in the chain while their service shrinks. */
function byAddress(family: Family): string[] {
  const addSharer = `jump add_sharer${suffixOf(family)}`;
  const forward = PORT_PROTOCOLS.flatMap((protocol) => {
    const map = endpointsMap(protocol, family);
    return toChosen({ family, key: `${protocol} dport`, map, hasPorts: true }).slice(0, 1);
  });
  return [
    `jump shared_choose${suffixOf(family)}`,
    `meta l4proto tcp ${setTimeouts(family)}`,
    addSharer,
    ...forward,
    `meta priority set ${choiceOf(0)} ${addSharer}`,
    ...forward,
  ];
}

/**
 * New flows that were not forwarded. The keeper relays IPv6 clients to 127.0.0.1, so it gets only those of the service
 * that has that address.
 */
const SHARED_INPUT = [
  "jump shared_wait",
  // The host's own SCTP refuses clients, because the keeper does not listen.
  "meta l4proto sctp accept",
  `${lookUp("ip6", "@shared_relayed")} iifname "lo" accept`,
  `${lookUp("ip6", "@shared_relayed")} ${isAllowed("ip6")} accept`,
  ...REFUSAL,
];

function lookUp(family: Family, set: string): string {
  return `${portAndAddress(family, "daddr")} ${set}${suffixOf(family)}`;
}

function isAllowed(family: Family): string {
  return `${portAndAddress(family, "daddr")} . ${family} saddr @shared_allowed${suffixOf(family)}`;
}
