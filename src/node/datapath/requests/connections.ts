/** Lists the TCP connections of a task with their records, and resets single ones. */

import { answerTo, errnosOf } from "../../../kernel/netlink/answers.ts";
import { dumpAside } from "../../../kernel/netlink/dump.ts";
import { errnoOf, messagesIn, NLM_F_ACK, NLM_F_DUMP } from "../../../kernel/netlink/message.ts";
import { NETLINK_SOCK_DIAG, openNetlinkSocket } from "../../../kernel/netlink/netlink-socket.ts";
import { libc } from "../../../kernel/system/libc.ts";
import { inNetworkNamespace } from "../../../kernel/system/netns.ts";
import { AF_INET, AF_INET6 } from "../../../kernel/system/sockets.ts";
import {
  type Connection,
  connectionIn,
  listMessage,
  resetMessage,
  stateMessage,
} from "./socket-diag.ts";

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
  const asked = { message: listMessage(family, family, NLM_F_DUMP), what: "connections" };
  const found: Connection[] = [];
  for await (const { bytes, bodies } of dumpAside(fd, asked)) {
    found.push(...bodies.map((body) => connectionIn(bytes, body)));
  }
  return found;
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
    const [message] = messagesIn(answer);
    return message === undefined || message.isLast ? undefined : connectionIn(answer, message.body);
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
