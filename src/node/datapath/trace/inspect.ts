/** The mesh as one node's kernel has it, from the state that was read back. Pure. */

import { PORT_PROTOCOLS } from "../../../shared/cluster/objects/ports.ts";
import type { KernelMesh, KernelPort, KernelTraffic } from "../../../shared/mesh/kernel-mesh.ts";
import { TABLE } from "../../../shared/mesh/kernel-names.ts";
import type { MeshProtocol } from "../../../shared/mesh/mesh.ts";
import { RESET_MS } from "../conntrack/flow-counts.ts";
import { type KernelState } from "../desired/kernel-state.ts";
import { endpointsMap } from "../desired/rules/served-ports.ts";
import type { PortTraffic } from "./port-traffic.ts";

export function kernelTraffic({ ports }: PortTraffic): KernelTraffic {
  const endpoints = ports.map(({ protocol, publishedPort, taskID, totals }) => {
    const { connections, receivedBytes, sentBytes } = totals;
    return { protocol, publishedPort, taskID, connections, receivedBytes, sentBytes };
  });
  return { endpoints };
}

/** `flows` is the output of `conntrack -L` for TCP and SCTP. */
export function kernelMesh(revision: number, state: KernelState, flows: string): KernelMesh {
  return {
    revision,
    ports: portsOf(state),
    routed: [...state.endpoints.keys()],
    connections: connectionsOf(flows),
  };
}

function portsOf({ ruleset }: KernelState): readonly KernelPort[] {
  const sets = ruleset.get(TABLE)?.sets;
  const live = new Map<string, string[]>();
  for (const protocol of PORT_PROTOCOLS) {
    for (const [key, target] of sets?.get(endpointsMap(protocol))?.elements ?? []) {
      const port = `${protocol} . ${key.split(" . ")[0]}`;
      const addresses = live.get(port) ?? [];
      addresses.push(target.split(" . ")[0] ?? "");
      live.set(port, addresses);
    }
  }
  return [...(sets?.get("services")?.elements.keys() ?? [])].map((key) => {
    const [protocol, port] = key.split(" . ");
    return {
      protocol: protocol as MeshProtocol,
      publishedPort: Number(port),
      live: [...new Set(live.get(key) ?? [])],
    };
  });
}

/**
 * States of open and half-closed connections, after the rest of their timeout in seconds. Conntrack also lists closed ones
 * for a while. If flow offload has forwarded a reset, only the timeout shows that. Version 0.2.0 leaves open connections in
 * SYN_RECV.
 */
const OPEN = /\b(?:\d+ CLOSE_WAIT|(\d+) (?:SYN_RECV(?= .*ASSURED)|ESTABLISHED|FIN_WAIT)) /;

/** Counts flows by the source of their reply, which is the task for every kind of forwarding. */
function connectionsOf(flows: string): Record<string, number> {
  const connections: Record<string, number> = {};
  for (const line of flows.split("\n")) {
    const [isOpen, leftS] = OPEN.exec(line) ?? [];
    if (isOpen === undefined || Number(leftS) * 1_000 <= RESET_MS) continue;
    const replySource = [...line.matchAll(/ src=(\S+)/g)][1]?.[1];
    if (replySource !== undefined) connections[replySource] = (connections[replySource] ?? 0) + 1;
  }
  return connections;
}
