/** The layouts of Weft's sets, by which their elements are read from the kernel. */

import {
  DumpedElements,
  ipv4,
  ipv6,
  type Layout,
  type Part,
  port,
  protocol,
} from "../../../kernel/nft/dumped-elements.ts";
import { dumpSet } from "../../../kernel/nft/set-dump.ts";
import { readU32 } from "../../../kernel/system/byte-order.ts";
import { classOf } from "../desired/rules/balance.ts";

const choice: Part = { bytes: 4, text: (bytes, at) => classOf(readU32(bytes, at)) };
const PORTS: Layout = { key: [protocol, port] };
const GROUPS: Layout = { key: [port], value: [choice] };
const PORT_NETWORKS6: Layout = { key: [protocol, port, ipv6] };
const SHARED_BUCKETS: Layout = { key: [protocol, choice], value: [choice] };
/** The sets that may be large, and most others, by name. */
const LAYOUTS: Readonly<Record<string, Layout>> = {
  reserved_ports: PORTS,
  awaited: PORTS,
  restricted: PORTS,
  bound: PORTS,
  answered: PORTS,
  peers: { key: [ipv4] },
  peers6: { key: [ipv6] },
  own_hosts: { key: [ipv4, ipv4] },
  own_hosts6: { key: [ipv6, ipv6] },
  draining: { key: [ipv4] },
  draining6: { key: [ipv6] },
  allowed6: PORT_NETWORKS6,
  bound_to6: PORT_NETWORKS6,
  services: PORTS,
  services6: PORTS,
  hairpin: { key: [ipv4, ipv4] },
  hairpin6: { key: [ipv6, ipv6] },
  targets: { key: [ipv4, protocol, port] },
  targets6: { key: [ipv6, protocol, port] },
  proxied: { key: [ipv4, port] },
  tcp_choices: { key: [port, choice], value: [ipv4, port] },
  udp_choices: { key: [port, choice], value: [ipv4, port] },
  sctp_targets: { key: [ipv4, port] },
  sctp_targets6: { key: [ipv6, port] },
  sctp_choices: { key: [port, choice], value: [ipv4, port] },
  tcp_choices6: { key: [port, choice], value: [ipv6, port] },
  udp_choices6: { key: [port, choice], value: [ipv6, port] },
  sctp_choices6: { key: [port, choice], value: [ipv6, port] },
  buckets: { key: [choice], value: [choice] },
  tcp_groups: GROUPS,
  udp_groups: GROUPS,
  tcp_groups6: GROUPS,
  udp_groups6: GROUPS,
  shared_ports: PORTS,
  shared_buckets: SHARED_BUCKETS,
  shared_buckets6: SHARED_BUCKETS,
  shared_allowed6: { key: [protocol, port, ipv6, ipv6] },
  shared_awaited6: PORT_NETWORKS6,
  shared_relayed6: PORT_NETWORKS6,
  shared_services6: PORT_NETWORKS6,
  sharers6: PORT_NETWORKS6,
  shared_groups6: { ...PORT_NETWORKS6, value: [choice] },
};

/** The sets with IPv6 networks in their keys. */
export const IPV6_NETWORK_SETS: readonly string[] = [
  "allowed6",
  "bound_to6",
  "shared_allowed6",
  "shared_awaited6",
  "shared_relayed6",
  "shared_services6",
  "sharers6",
  "shared_groups6",
];

/** Whether this module can read the set. */
export function isDumped(set: string): boolean {
  return LAYOUTS[set] !== undefined;
}

/** The elements of a set in the table of this name and the family inet. Throws if the kernel does not list them. */
export async function dumpElements(table: string, set: string): Promise<DumpedElements> {
  return new DumpedElements(LAYOUTS[set] ?? PORTS, await dumpSet(table, set));
}
