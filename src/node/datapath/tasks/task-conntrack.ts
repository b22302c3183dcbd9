/**
 * The Engine translates addresses in each container, for its resolver. So the container's kernel tracks all connections,
 * also those of published ports, although the host has translated them already. That costs a twentieth of a request.
 */
import { readFile } from "node:fs/promises";
import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import type { Nft } from "../../../kernel/nft/nft.ts";
import type { TransportProtocol } from "../../../kernel/system/sockets.ts";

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
export async function leaveUntracked(
  nft: Nft,
  { addresses, ports }: PublishingTask,
): Promise<void> {
  // A table for each family, so that no packet passes rules of the other one.
  await nft.run(`${addresses.flatMap((address) => tableFor(address, ports)).join("\n")}\n`);
}

function tableFor(address: string, ports: PublishingTask["ports"]): readonly string[] {
  const family = isOfIPv6(address) ? "ip6" : "ip";
  const table = `${family} ${TABLE}`;
  const byProtocol = [...Map.groupBy(ports, ({ protocol }) => protocol)];
  const chain = (hook: string, end: "s" | "d") => [
    `add chain ${table} ${hook} { type filter hook ${hook} priority ${PRIORITY}; }`,
    ...byProtocol.map(([protocol, own]) => {
      const numbers = [...new Set(own.map(({ targetPort }) => targetPort))].join(", ");
      return `add rule ${table} ${hook} ${family} ${end}addr ${address} ${protocol} ${end}port { ${numbers} } notrack`;
    }),
  ];
  // An earlier daemon may have made the table.
  const anew = [`add table ${table}`, `delete table ${table}`, `add table ${table}`];
  return [...anew, ...chain("prerouting", "d"), ...chain("output", "s")];
}

/** Whether programs of this process' container may translate addresses themselves, which needs conntrack. */
export async function mayTranslate(pid: number): Promise<boolean> {
  const status = await readFile(`/proc/${pid}/status`, "latin1");
  const [, bounding = "0"] = /^CapBnd:\s*([0-9a-f]+)$/m.exec(status) ?? [];
  return ((BigInt(`0x${bounding}`) >> CAP_NET_ADMIN) & 1n) === 1n;
}
