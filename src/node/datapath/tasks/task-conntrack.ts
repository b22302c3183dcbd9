/**
 * The Engine translates addresses in each container, for its resolver. So the container's kernel tracks all connections,
 * also those of published ports, although the host has translated them already. That costs a twentieth of a request.
 */
import { readFile } from "node:fs/promises";
import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import { baseChain, type Table } from "../../../kernel/nft/ruleset.ts";
import type { TransportProtocol } from "../../../kernel/system/sockets.ts";
import type { Repair } from "../plan/drifts.ts";
import { writeTables } from "./container-tables.ts";

const TABLE = "weft_task";
/** Before conntrack. */
const PRIORITY = -300;
/** Of capabilities(7). */
const CAP_NET_ADMIN = 12n;

export interface PublishingTask {
  /** Its addresses in the mesh. */
  readonly addresses: readonly string[];
  readonly ports: readonly { readonly protocol: TransportProtocol; readonly targetPort: number }[];
}

/** Makes the kernel of a container track no connections to its target ports. A sidecar's firewall may need all others. */
export function leaveUntracked(
  namespace: string,
  { addresses, ports }: PublishingTask,
): Promise<Repair> {
  // A table for each family, so that no packet passes rules of the other one.
  return writeTables(namespace, new Map(addresses.map((address) => tableFor(address, ports))));
}

function tableFor(address: string, ports: PublishingTask["ports"]): [name: string, table: Table] {
  const family = isOfIPv6(address) ? "ip6" : "ip";
  const byProtocol = [...Map.groupBy(ports, ({ protocol }) => protocol)];
  const chainAt = (hook: "prerouting" | "output", end: "s" | "d") => {
    const rules = byProtocol.map(([protocol, own]) => {
      const numbers = [...new Set(own.map(({ targetPort }) => targetPort))].join(", ");
      return `${family} ${end}addr ${address} ${protocol} ${end}port { ${numbers} } notrack`;
    });
    return [hook, baseChain("filter", hook, PRIORITY, rules)] as const;
  };
  const chains = new Map([chainAt("prerouting", "d"), chainAt("output", "s")]);
  return [`${family} ${TABLE}`, { sets: new Map(), chains }];
}

/** Whether programs of this process' container may change routes and translate addresses. Both need conntrack. */
export async function hasNetAdmin(pid: number): Promise<boolean> {
  const status = await readFile(`/proc/${pid}/status`, "latin1");
  const [, bounding = "0"] = /^CapBnd:\s*([0-9a-f]+)$/m.exec(status) ?? [];
  return ((BigInt(`0x${bounding}`) >> CAP_NET_ADMIN) & 1n) === 1n;
}
