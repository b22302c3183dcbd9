/**
 * Shows the other nodes that programs run on this host. The kernel accepts their probes by itself, but only a running
 * keeper closes them. It reads and sends no data.
 */
import { once } from "node:events";
import { createServer, type Server } from "node:net";
import { PROBE_PORT } from "../../base/net/endpoint-probe.ts";

/** All nodes may ask a hung host at once. The kernel drops further probes, which then have no result. */
const BACKLOG = 4_096;

export class ProbeListener {
  #listening: { readonly address: string; readonly server: Server } | undefined;

  /** Listens at this address only, or nowhere. */
  async listenAt(address: string | undefined): Promise<void> {
    if (address === this.#listening?.address) return;
    this.close();
    if (address === undefined) return;
    const server = createServer((socket) => socket.destroy());
    // At a handover the old keeper may still listen.
    server.listen({ host: address, port: PROBE_PORT, backlog: BACKLOG, reusePort: true });
    await once(server, "listening");
    // The process has no free file. The node that asked repeats its probe.
    server.on("error", () => {});
    this.#listening = { address, server };
  }

  close(): void {
    this.#listening?.server.close();
    this.#listening = undefined;
  }
}
