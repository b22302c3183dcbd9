/**
 * Accepts waiting connections together. Node.js accepts one in each turn of the event loop. In a busy process, the last of
 * a hundred clients that connect at once would wait for a hundred turns.
 */
import { type Server, Socket } from "node:net";
import { libc } from "./libc.ts";
import { SOCK_CLOEXEC, SOCK_NONBLOCK } from "./sockets.ts";

/** The others wait for the next turn, in which earlier connections are served too. */
const AT_ONCE_MAX = 256;

/** `server` already listens. Node.js does not count the further connections, so `server.close` does not wait for them. */
export function acceptTogether(server: Server): void {
  let isAccepting = false;
  server.on("connection", () => {
    const listening = (server as { readonly _handle?: { readonly fd?: number } })._handle?.fd;
    if (isAccepting || listening === undefined) return;
    isAccepting = true;
    for (let accepted = 0; accepted < AT_ONCE_MAX; accepted++) {
      const fd = libc().accept4(listening, SOCK_NONBLOCK | SOCK_CLOEXEC);
      if (fd < 0) break;
      const socket = new Socket({ fd, allowHalfOpen: true });
      socket.setNoDelay();
      server.emit("connection", socket);
    }
    isAccepting = false;
  });
}
