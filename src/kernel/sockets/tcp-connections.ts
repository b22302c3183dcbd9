/** Lists the TCP connections of a network namespace, and resets single ones. */

import { answerTo, errnosOf } from "../netlink/answers.ts";
import { dumpAside } from "../netlink/dump.ts";
import { errnoOf, messagesIn, NLM_F_ACK, NLM_F_DUMP, type Span } from "../netlink/message.ts";
import { NETLINK_SOCK_DIAG, openNetlinkSocket } from "../netlink/netlink-socket.ts";
import { bytesOf, type SocketEnds } from "../packets/raw-packet.ts";
import { libc } from "../system/libc.ts";
import { inNetworkNamespace } from "../system/netns.ts";
import { AF_INET, AF_INET6 } from "../system/sockets.ts";
import {
  connectionIn,
  listMessage,
  listOpenMessage,
  resetMessage,
  type SocketPhase,
  socketTo,
  stateMessage,
  type TCPConnection,
} from "./socket-diag.ts";

/** The established TCP connections of a network namespace. Throws if the kernel does not list them. */
export async function tcpConnections(namespace: string): Promise<readonly TCPConnection[]> {
  return await withSocket(namespace, async (fd) => {
    const found: TCPConnection[] = [];
    for (const family of [AF_INET, AF_INET6]) found.push(...(await listed(fd, family)));
    return found;
  });
}

/** The sockets of a network namespace in this phase whose peer has one of these addresses. */
export async function tcpSocketsTo(
  namespace: string,
  addresses: readonly string[],
  phase: SocketPhase,
): Promise<readonly SocketEnds[]> {
  const remotes = [...new Set(addresses)].map(bytesOf);
  return await withSocket(namespace, (fd) =>
    listedInPhase(fd, phase, (bytes, body) => socketTo(remotes, bytes, body)),
  );
}

/** Fails each pending `connect` to these addresses. If the kernel cannot reset connections, they keep trying. */
export async function abortConnectsTo(
  namespace: string,
  addresses: readonly string[],
): Promise<void> {
  const remotes = addresses.map(bytesOf);
  await withSocket(namespace, async (fd) => {
    const pending = await listedInPhase(fd, "connecting", (bytes, body) =>
      socketTo(remotes, bytes, body).map(() => connectionIn(bytes, body)),
    );
    for (const [sequence, connection] of pending.entries()) reset(fd, connection, sequence);
  });
}

async function listedInPhase<T>(
  fd: number,
  phase: SocketPhase,
  decode: (bytes: Buffer, body: Span) => readonly T[],
): Promise<readonly T[]> {
  const found: T[] = [];
  // An IPv6 socket may have an IPv4 connection.
  for (const family of [AF_INET, AF_INET6]) {
    const asked = { message: listOpenMessage(family, family, phase), what: "connections" };
    for await (const { bytes, bodies } of dumpAside(fd, asked)) {
      found.push(...bodies.flatMap((body) => decode(bytes, body)));
    }
  }
  return found;
}

/**
 * Lists the connections on another thread: the kernel goes through those of the whole host, which takes milliseconds.
 */
async function listed(fd: number, family: number): Promise<readonly TCPConnection[]> {
  const asked = { message: listMessage(family, family, NLM_F_DUMP), what: "connections" };
  const found: TCPConnection[] = [];
  for await (const { bytes, bodies } of dumpAside(fd, asked)) {
    found.push(...bodies.map((body) => connectionIn(bytes, body)));
  }
  return found;
}

/**
 * Resets connections, and returns them without those that have received data since they were listed. Clients notice
 * it at once. If the kernel cannot reset connections, they stay open.
 */
export async function resetConnections<T extends TCPConnection>(
  namespace: string,
  connections: readonly T[],
): Promise<readonly T[]> {
  return await withSocket(namespace, async (fd) =>
    connections.filter((connection, sequence) => {
      // The check and the reset run without a pause. Otherwise the program could read a new request in between, and its
      // response would be lost.
      if (receivedBy(fd, connection, sequence) !== connection.received) return false;
      reset(fd, connection, sequence);
      return true;
    }),
  );
}

function reset(fd: number, connection: TCPConnection, sequence: number): void {
  libc().send(fd, resetMessage(connection, sequence, NLM_F_ACK), 0);
  errnosOf(libc(), fd, [sequence]);
}

/** Bytes from the client so far. Undefined if the connection is gone. */
function receivedBy(fd: number, connection: TCPConnection, sequence: number): number | undefined {
  libc().send(fd, stateMessage(connection, sequence), 0);
  const { received } = answerTo(libc(), fd, (answer): Partial<TCPConnection> | undefined => {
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
