/** The mesh as one node's kernel has it, from the state that was read back. Pure. */

import { RESET_MS } from "../../../kernel/conntrack/closed-connections.ts";
import type { TrackedFlow } from "../../../kernel/conntrack/tracked-flows.ts";
import type { Table } from "../../../kernel/nft/ruleset.ts";
import { PORT_PROTOCOLS } from "../../../shared/cluster/objects/ports.ts";
import type { KernelMesh, KernelPort, KernelTraffic } from "../../../shared/mesh/kernel-mesh.ts";
import { TABLE } from "../../../shared/mesh/kernel-names.ts";
import { sharerKey } from "../../../shared/mesh/mesh.ts";
import { type KernelState } from "../desired/kernel-state.ts";
import { choiceOf, endpointsMap, FIRST_CHOICE, priorityOf } from "../desired/rules/balance.ts";
import { CHOICES_PER_SHARER } from "../desired/rules/shared-chains.ts";
import { forwardedPorts } from "./kernel-shares.ts";
import type { PortTraffic } from "./port-traffic.ts";

export function kernelTraffic({ ports }: PortTraffic): KernelTraffic {
  const endpoints = ports.map(({ protocol, publishedPort, sharer, taskID, totals }) => {
    const { connections, receivedBytes, sentBytes } = totals;
    const sum = { protocol, publishedPort, taskID, connections, receivedBytes, sentBytes };
    return sharer === undefined ? sum : { ...sum, sharer };
  });
  return { endpoints };
}

/** `flows`: conntrack's entries of TCP and SCTP. */
export function kernelMesh(
  revision: number,
  state: KernelState,
  flows: readonly TrackedFlow[],
): KernelMesh {
  return {
    revision,
    ports: portsOf(state),
    routed: [...state.endpoints.keys()],
    connections: connectionsOf(flows),
  };
}

function portsOf({ ruleset }: KernelState): readonly KernelPort[] {
  const table = ruleset.get(TABLE);
  if (table === undefined) return [];
  const endpoints = endpointsIn(table);
  return Array.from(forwardedPorts(table), ({ protocol, publishedPort, sharer, shares: all }) => {
    const live = new Map<string, number>();
    for (const [choice, address] of endpoints.get(sharerKey(protocol, publishedPort, sharer)) ?? [])
      live.set(address, (all.get(choice) ?? 0) + (live.get(address) ?? 0));
    const shares = [...live.values()];
    return {
      protocol,
      publishedPort,
      ...(sharer === 0 ? {} : { sharer }),
      live: [...live.keys()],
      ...(shares.every((share) => share === shares[0]) ? {} : { shares }),
    };
  });
}

/** By `sharerKey`: the endpoints' addresses by their number, as "9338:0". */
function endpointsIn({ sets }: Table): ReadonlyMap<string, ReadonlyMap<string, string>> {
  const found = new Map<string, Map<string, string>>();
  for (const protocol of PORT_PROTOCOLS) {
    for (const [key, target] of sets.get(endpointsMap(protocol))?.elements ?? []) {
      const [[port, choice = ""], [address = ""]] = [key.split(" . "), target.split(" . ")];
      const number = priorityOf(choice) - FIRST_CHOICE;
      const service = sharerKey(protocol, Number(port), Math.floor(number / CHOICES_PER_SHARER));
      found
        .getOrInsertComputed(service, () => new Map())
        .set(choiceOf(number % CHOICES_PER_SHARER), address);
    }
  }
  return found;
}

/**
 * Whether a connection is open or half-closed. Conntrack also lists closed ones for a while. If flow offload has forwarded
 * a reset, only the timeout shows that.
 */
function isOpen({ state, leftS }: TrackedFlow): boolean {
  if (state === "CLOSE_WAIT") return true;
  return (state === "ESTABLISHED" || state === "FIN_WAIT") && leftS * 1_000 > RESET_MS;
}

/** Counts flows by the source of their reply, which is the task for every kind of forwarding. */
function connectionsOf(flows: readonly TrackedFlow[]): Record<string, number> {
  const connections: Record<string, number> = {};
  for (const { replyFrom } of flows.filter(isOpen)) {
    connections[replyFrom.address] = (connections[replyFrom.address] ?? 0) + 1;
  }
  return connections;
}
