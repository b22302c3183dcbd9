/**
 * Checks whether an endpoint's host lives while the daemon of its node does not answer. The tasks of a daemon that was killed
 * or is being upgraded stay in the mesh. Those of a dead host do not.
 */
import { connect } from "node:net";

export interface EndpointProbe {
  /** Whether anything at this address of the ingress network answers. Never rejects. */
  answers(address: string): Promise<boolean>;
  /** Asks the program that listens at a node's own address in that network. Never rejects. */
  askProgram(address: string, waitMs: number, signal?: AbortSignal): Promise<ProgramAnswer>;
}

/** `ignored`: the kernel has accepted the connection, and no program has closed it. `refused`: no program listens. */
export type ProgramAnswer = "answered" | "ignored" | "refused" | "unreached";

/** No service publishes this port, so no task sees the probe. The task's kernel answers with a reset. */
export const PROBE_PORT = 1;
/**
 * Weft's rules on the other host answer at this port, whatever its firewall does with packets for the host or a task.
 * A firewall on the asking host may drop port 0 as invalid, so a probe asks at both ports.
 */
export const MESH_PROBE_PORT = 0;
export const PROBE_TIMEOUT_MS = 400;
/** All at once, because a lost SYN is repeated only after a second. */
const PROBE_TRIES = 2;
/** The addresses of one node that are probed at a time. */
export const PROBES_PER_ROUND_MAX = 64;

/** Uses the path of the mesh. An accepted or refused connection is an answer. Silence and "no route" are not. */
export const tcpEndpointProbe: EndpointProbe = {
  answers: (address) => answersAt(address, [MESH_PROBE_PORT, PROBE_PORT]),
  askProgram: (address, waitMs, signal) =>
    new Promise((resolve) => {
      const socket = connect({ host: address, port: PROBE_PORT, timeout: PROBE_TIMEOUT_MS });
      const end = (answer: ProgramAnswer) => {
        signal?.removeEventListener("abort", abort);
        socket.destroy();
        resolve(answer);
      };
      const abort = () => end("unreached");
      signal?.addEventListener("abort", abort);
      // Another program may have the port. At the end of its input it closes the connection too.
      socket.once("connect", () => socket.setTimeout(waitMs).end());
      socket.once("data", () => end("answered")).once("end", () => end("answered"));
      socket.once("timeout", () => {
        const answer = socket.connecting ? "unreached" : "ignored";
        setImmediate(() => end(answer));
      });
      socket.on("error", ({ code }: NodeJS.ErrnoException) =>
        end(code === "ECONNREFUSED" ? "refused" : "unreached"),
      );
    }),
};

/** For a host's own address. Weft answers port 0 only in the tunnel, and a LAN may take such a packet for an attack. */
export const lanHostProbe: EndpointProbe = {
  ...tcpEndpointProbe,
  answers: (address) => answersAt(address, [PROBE_PORT]),
};

/**
 * Whether a host that was away has returned with its containers. After a boot its kernel answers too, but its keeper
 * listens only when the node has a session or a container again.
 */
export async function hasResumed(probe: EndpointProbe, address: string): Promise<boolean> {
  return (await probe.askProgram(address, PROBE_TIMEOUT_MS)) === "answered";
}

/** Resolves at the first answer, because a firewall may drop the other tries. */
function answersAt(address: string, ports: readonly number[]): Promise<boolean> {
  const tries = ports.flatMap((port) =>
    Array.from({ length: PROBE_TRIES }, () => probe(address, port)),
  );
  return new Promise((resolve) => {
    const ends = tries.map(async (answer) => (await answer) && resolve(true));
    void Promise.all(ends).then(() => resolve(false));
  });
}

function probe(address: string, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host: address, port, timeout: PROBE_TIMEOUT_MS });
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
