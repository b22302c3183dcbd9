/**
 * Gives a published port's packets to a server that listens only at the task's address in an overlay network. A server
 * does so if it binds its host name. The container tracks no connections of published ports, so the rules need no state.
 */
import { baseChain } from "../../../kernel/nft/ruleset.ts";
import type { TransportProtocol } from "../../../kernel/system/sockets.ts";
import { PRIORITY } from "../desired/rules/priorities.ts";
import type { Repair } from "../plan/drifts.ts";
import { writeTables } from "./container-tables.ts";

/** A published port whose server listens at another address of its task. All addresses are IPv4. */
export interface BoundPort {
  readonly protocol: TransportProtocol;
  readonly port: number;
  /** The task's address in the mesh, at which the clients arrive. */
  readonly meshAddress: string;
  /** The server's address. */
  readonly address: string;
  /** The overlay network. Its clients use the server's address themselves. */
  readonly subnet: string;
}

export function redirectToBound(namespace: string, bound: BoundPort): Promise<Repair> {
  const { protocol, port, meshAddress, address, subnet } = bound;
  const chains = {
    request: baseChain("filter", "prerouting", PRIORITY.raw, [
      `ip daddr ${meshAddress} ${protocol} dport ${port} notrack ip daddr set ${address}`,
    ]),
    answer: baseChain("route", "output", PRIORITY.raw, [
      `ip saddr ${address} ${protocol} sport ${port} ip daddr != ${subnet} notrack ip saddr set ${meshAddress}`,
    ]),
  };
  const table = { sets: new Map(), chains: new Map(Object.entries(chains)) };
  return writeTables(namespace, new Map([[`ip weft_bound_${protocol}_${port}`, table]]));
}
