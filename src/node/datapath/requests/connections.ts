/** Lists the TCP connections of a task with their records, and resets single ones. */

import { answerTo, errnosOf } from "../../../kernel/netlink/answers.ts";
import { errnoOf, NLM_F_ACK, NLM_F_DUMP } from "../../../kernel/netlink/message.ts";
import { NETLINK_SOCK_DIAG, openNetlinkSocket } from "../../../kernel/netlink/netlink-socket.ts";
import { CallError, libc } from "../../../kernel/system/libc.ts";
import { inNetworkNamespace } from "../../../kernel/system/netns.ts";
import { AF_INET, AF_INET6 } from "../../../kernel/system/sockets.ts";
import {
  type Connection,
  connectionsIn,
  listMessage,
  resetMessage,
  stateMessage,
} from "./socket-diag.ts";

/** The kernel fills a buffer up to this size. */
const LIST_BYTES = 32_768;

/** The established TCP connections of a network namespace. Throws if the kernel does not list them. */
export async function connectionsOf(namespace: string): Promise<readonly Connection[]> {
  return await withSocket(namespace, async (fd) => {
    const found: Connection[] = [];
    for (const family of [AF_INET, AF_INET6]) found.push(...(await listed(fd, family)));
    return found;
  });
}

/**
 * Lists the connections on another thread: the kernel goes through those of the whole host, which takes milliseconds.
 */
async function listed(fd: number, family: number): Promise<readonly Connection[]> {
  const { sendAside, recvAside } = libc();
  const found: Connection[] = [];
  const sent = await sendAside(fd, listMessage(family, family, NLM_F_DUMP), 0);
  if (sent < 0) throw new CallError("cannot ask for connections", sent);
  for (;;) {
    const bytes = Buffer.alloc(LIST_BYTES);
    const length = await recvAside(fd, bytes, 0);
    if (length < 0) throw new CallError("cannot list connections", length);
    const { connections, isLast } = connectionsIn(bytes.subarray(0, length));
    found.push(...connections);
    if (isLast) return found;
  }
}

/**
 * Resets connections, and returns them without those that have received data since they were listed. Clients notice
 * it at once. If the kernel cannot reset connections, they stay open.
 */
export async function resetConnections(
  namespace: string,
  connections: readonly Connection[],
): Promise<readonly Connection[]> {
  return await withSocket(namespace, async (fd) =>
    connections.filter((connection, sequence) => {
      // The check and the reset run without a pause. Otherwise the program could read a new request in between, and its
      // response would be lost.
      if (receivedBy(fd, connection, sequence) !== connection.received) return false;
      libc().send(fd, resetMessage(connection, sequence, NLM_F_ACK), 0);
      errnosOf(libc(), fd, [sequence]);
      return true;
    }),
  );
}

/** Bytes from the client so far. Undefined if the connection is gone. */
function receivedBy(fd: number, connection: Connection, sequence: number): number | undefined {
  libc().send(fd, stateMessage(connection, sequence), 0);
  const { received } = answerTo(libc(), fd, (answer): Partial<Connection> | undefined => {
    if (errnoOf(answer, sequence) !== undefined) return {};
    return connectionsIn(answer).connections[0];
  });
  return received;
}

async function withSocket<T>(namespace: string, work: (fd: number) => Promise<T>): Promise<T> {
  const fd = inNetworkNamespace(namespace, () => openNetlinkSocket(libc(), NETLINK_SOCK_DIAG));
  try {
    return await work(fd);
  } finally {
    libc().close(fd);
  }
}
