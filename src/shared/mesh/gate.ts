/**
 * A rule that refuses clients of reserved ports until the mesh has its rules. The keeper listens on a reserved port and
 * would accept clients without an answer, and a load balancer would consider the host healthy. The keeper closes the
 * gate after a boot and at a join. The datapath opens it after the first apply.
 */
import { byFamily } from "../../base/net/ip-address.ts";
import { TABLE } from "./kernel-names.ts";

const GATE = "inet weft_gate";

export const OPEN_GATE = `add table ${GATE}\ndelete table ${GATE}\n`;

/** Whether the mesh has rules on this host, from the output of `nft list chains`. */
export function hasMesh(tables: string): boolean {
  return tables.split("\n").includes(`table ${TABLE} {`);
}

export interface GatedPort {
  readonly port: number;
  /** Undefined for all addresses of the host. */
  readonly addresses: readonly string[] | undefined;
}

/** The closed gate as a transaction. UDP needs none, because a sender does not learn that a datagram has arrived. */
export function closedGate(tcpPorts: readonly GatedPort[]): string {
  const everywhere = tcpPorts.flatMap(({ port, addresses }) => (addresses ? [] : [`${port}`]));
  const { ipv4, ipv6 } = byFamily(
    tcpPorts.flatMap(({ port, addresses = [] }) => addresses.map((one) => `${one} . ${port}`)),
  );
  const rule = (key: string, elements: readonly string[]) =>
    elements.length === 0 ? [] : [`${key} { ${elements.join(", ")} } ${REFUSE_NEW}`];
  const rules = [
    ...rule("tcp dport", everywhere),
    ...rule("ip daddr . tcp dport", ipv4),
    ...rule("ip6 daddr . tcp dport", ipv6),
  ];
  if (rules.length === 0) return OPEN_GATE;
  return `${OPEN_GATE}table ${GATE} {
  chain input {
    type filter hook input priority -10; policy accept;
    ${rules.join("\n    ")}
  }
}
`;
}

const REFUSE_NEW = "tcp flags & (fin | syn | rst | ack) == syn reject with tcp reset";
