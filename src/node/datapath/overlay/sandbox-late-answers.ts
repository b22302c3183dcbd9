/**
 * Late answers in a container's namespace: UDP answers whose flow was deleted from conntrack still come from the
 * virtual IP. late-answers.ts does the same for published ports. Client and endpoint talk directly with unchanged
 * ports, so only the answer's source address changes.
 */
import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import type { Flow } from "../../../kernel/conntrack/listed-flows.ts";
import { addressTypeOf, FAMILIES, type Family, suffixOf } from "../../../kernel/nft/family.ts";
import { type ElementSet, mapOf, setOf } from "../../../kernel/nft/ruleset.ts";
import { endLateAnswers } from "../desired/rules/late-answers.ts";

/** Flows of one container in one change. Late answers of further flows are lost. */
export const SANDBOX_LATE_FLOWS_MAX = 4_096;

/** Longer than the timeouts of DNS resolvers. A full map accepts no more elements. */
const BOUNDS = `timeout 5s; size ${SANDBOX_LATE_FLOWS_MAX}`;

/** Keyed by an answer's addresses and ports: a set of late answers, and a map to the virtual IP that is their source. */
export const LATE_ANSWERS = FAMILIES.flatMap((family): (readonly [string, ElementSet])[] => {
  const address = addressTypeOf(family);
  const key = `${address} . inet_service . ${address} . inet_service`;
  return [
    [setNameOf(family), setOf(`type ${key}; flags dynamic,timeout; ${BOUNDS}`, [])],
    [mapNameOf(family), mapOf(`type ${key} : ${address}; flags timeout; ${BOUNDS}`, [])],
  ];
});

/** The last 16 bits of the source address. */
const END_OF_SOURCE = { ip: "@nh,112,16", ip6: "@nh,176,16" } as const;

/**
 * Runs before conntrack. The client's port may have a flow to the virtual IP again, and late answers of other endpoints.
 * A zone for each endpoint keeps these apart, so that NAT changes no port. The protocol comes first, since it excludes
 * most packets.
 */
export const INTO_OWN_ZONE: readonly string[] = FAMILIES.map(
  (family) =>
    `meta l4proto udp ${answerOf(family)} @${setNameOf(family)} ct zone set ${END_OF_SOURCE[family]}`,
);

/** Uses NAT, because newer kernels refuse to set a packet's fields in a container that has a user namespace. */
export const FROM_VIRTUAL_IP: readonly string[] = FAMILIES.map(
  (family) => `meta l4proto udp snat ${family} to ${answerOf(family)} map @${mapNameOf(family)}`,
);

/** For a new flow to the endpoint's own address, whose answers must not come from the virtual IP. */
export const END_LATE_ANSWERS: readonly string[] = FAMILIES.map((family) =>
  endLateAnswers(family, setNameOf(family)),
);

function answerOf(family: Family): string {
  return `${family} saddr . udp sport . ${family} daddr . udp dport`;
}

function setNameOf(family: Family): string {
  return `late_flows${suffixOf(family)}`;
}

function mapNameOf(family: Family): string {
  return `late_answers${suffixOf(family)}`;
}

/** A transaction with the elements of these flows. Empty for none. */
export function sandboxLateAnswers(table: string, flows: readonly Flow[]): string {
  const elements = { ip: new Map<string, string>(), ip6: new Map<string, string>() };
  for (const { client, server, target } of flows.slice(0, SANDBOX_LATE_FLOWS_MAX)) {
    const key = `${target.address} . ${target.port} . ${client.address} . ${client.port}`;
    elements[isOfIPv6(server.address) ? "ip6" : "ip"].set(key, server.address);
  }
  return FAMILIES.flatMap((family) => {
    const list = [...elements[family]].map(([key, server]) => `${key} : ${server}`);
    if (list.length === 0) return [];
    return [
      `add element ${table} ${setNameOf(family)} { ${[...elements[family].keys()].join(", ")} }\n`,
      `add element ${table} ${mapNameOf(family)} { ${list.join(", ")} }\n`,
    ];
  }).join("");
}
