/**
 * Checks whether an endpoint's host lives while the daemon of its node does not answer. The tasks of a daemon that was killed
 * or is being upgraded stay in the mesh. Those of a dead host do not.
 */
import { connect } from "node:net";

export interface EndpointProbe {
  /** Whether anything at this address of the ingress network answers. Never rejects. */
  answers(address: string): Promise<boolean>;
}

/** No service publishes this port, so no task sees the probe. The task's kernel answers with a reset. */
export const PROBE_PORT = 1;
export const PROBE_TIMEOUT_MS = 400;
/** All at once, because a lost SYN is repeated only after a second. */
const PROBE_TRIES = 2;
/** The addresses of one node that are probed at a time. */
export const PROBES_PER_ROUND_MAX = 64;

/** Uses the path of the mesh. An accepted or refused connection is an answer. Silence and "no route" are not. */
export const tcpEndpointProbe: EndpointProbe = {
  async answers(address) {
    const tries = Array.from({ length: PROBE_TRIES }, () => probe(address));
    return (await Promise.all(tries)).includes(true);
  },
};

function probe(address: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host: address, port: PROBE_PORT, timeout: PROBE_TIMEOUT_MS });
    const end = (answered: boolean) => {
      socket.destroy();
      resolve(answered);
    };
    socket.once("connect", () => end(true));
    // The answer may have arrived while this process was suspended. It is read before the timeout counts.
    socket.once("timeout", () => setImmediate(() => end(false)));
    socket.once("error", (error: NodeJS.ErrnoException) => end(error.code === "ECONNREFUSED"));
  });
}
