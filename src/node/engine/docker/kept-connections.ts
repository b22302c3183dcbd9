/** Connections to the Engine that stay open. A new one would make systemd start a stopped Engine. */
import type { ClientRequestArgs } from "node:http";
import type { Duplex } from "node:stream";
import { Agent } from "../../../base/net/node-http.ts";

/** Options of a request that fails with StaleConnectionError instead of opening a connection. */
export const KEPT_ONLY = { isKeptOnly: true } as const;

/** The other end closed a kept connection before the request arrived. */
export class StaleConnectionError extends Error {}

export class KeptConnections extends Agent {
  constructor(maxSockets: number) {
    super({ keepAlive: true, maxSockets });
  }

  /** Node.js may still find that connection closed when a request takes it. */
  get hasIdle(): boolean {
    return Object.values(this.freeSockets)
      .flat()
      .some((socket) => socket?.destroyed === false);
  }

  override createConnection(
    options: ClientRequestArgs,
    done?: (error: Error | null, stream: Duplex) => void,
  ): Duplex | null | undefined {
    if (!("isKeptOnly" in options)) return super.createConnection(options, done);
    (done as ((error: Error) => void) | undefined)?.(new StaleConnectionError());
    return undefined;
  }
}
