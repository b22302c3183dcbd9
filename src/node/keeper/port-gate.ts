/** Closes and opens the gate, which refuses the clients of reserved ports until the mesh can forward them. */
import type { Logger } from "../../base/logger.ts";
import { runCommandNow } from "../../kernel/nft/libnftables.ts";
import { closedGate, hasMesh, OPEN_GATE } from "../../shared/mesh/gate.ts";
import { TABLE_LISTING } from "../../shared/mesh/kernel-names.ts";
import { addressesIn, readHostAddresses } from "./ports/host-addresses.ts";
import type { PortRequest } from "./protocol.ts";

/** A failure is only logged. Without nftables there is no mesh to wait for. */
export function closeGate(ports: readonly PortRequest[], log: Logger): void {
  try {
    const tcp = ports.filter(({ protocol }) => protocol === "tcp");
    if (tcp.length > 0 && hasMesh(runCommandNow({ text: `list ${TABLE_LISTING}` }))) return;
    const host = readHostAddresses(tcp.some(({ boundTo }) => boundTo !== undefined));
    const gated = tcp.map(({ port, boundTo }) => ({
      port,
      addresses: boundTo && addressesIn(boundTo, host),
    }));
    runCommandNow({ text: closedGate(gated) });
  } catch (error) {
    log.warn("clients of published ports may be accepted before the mesh answers", { error });
  }
}

export function openGate(): void {
  try {
    runCommandNow({ text: OPEN_GATE });
  } catch {
    // A host without nftables has no gate.
  }
}
