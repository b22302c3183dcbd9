/** The ports that processes of this host listen on. */
import { tcpListeners } from "../../../kernel/sockets/tcp-listeners.ts";

/** TCP ports. Undefined if the kernel does not list them. */
export async function listeningPorts(): Promise<ReadonlySet<number> | undefined> {
  try {
    return new Set(tcpListeners().map(({ port }) => port));
  } catch {
    return undefined;
  }
}
