/** Receives the kernel's events of some netlink groups, in this process' network namespace. */

import { constants } from "node:os";
import koffi from "../system/koffi.ts";
import { CallError, libc } from "../system/libc.ts";
import { MSG_DONTWAIT, SO_RCVBUFFORCE, SOL_SOCKET } from "../system/sockets.ts";
import { bindNetlinkSocket, openNetlinkSocket } from "./netlink-socket.ts";

export interface EventGroups {
  /** For errors, as "the network". */
  readonly what: string;
  readonly protocol: number;
  /** The groups' numbers, from 1 to 32. */
  readonly groups: readonly number[];
  /** Room for unread events. A user namespace may not ask for it, and keeps the default. */
  readonly waitingBytes: number;
}

export interface Subscriber {
  /** One or more messages. The next call overwrites the bytes. */
  readonly onDatagram: (bytes: Buffer) => void;
  /** The socket's buffer was full. All events until this call are lost. */
  readonly onGap: () => void;
}

export interface Subscription {
  close(): void;
}

const DATAGRAM_BYTES = 32_768;
/** Further datagrams are read in the next turn of the event loop. */
const DATAGRAMS_AT_ONCE = 256;
const OVERFLOW = -constants.errno.ENOBUFS;

/** Listens when it returns. */
export function subscribe(source: EventGroups, { onDatagram, onGap }: Subscriber): Subscription {
  const fd = openSocket(source);
  const buffer = Buffer.alloc(DATAGRAM_BYTES);
  const next = () => libc().recv(fd, buffer, MSG_DONTWAIT);
  let isClosed = false;
  const receive = () => {
    for (let read = 0; read < DATAGRAMS_AT_ONCE && !isClosed; read++) {
      const length = next();
      if (length === OVERFLOW) return recover();
      if (length < 0) return;
      onDatagram(buffer.subarray(0, length));
    }
  };
  const recover = () => {
    // Until the buffer is empty, the kernel drops further events without another error.
    while (next() > 0);
    onGap();
  };
  const onReadable = () => {
    // libuv stops polling a socket that has an error.
    poll.start({ readable: true }, onReadable);
    receive();
  };
  const poll = koffi.node.poll(fd, { readable: true }, onReadable);
  return {
    close() {
      if (isClosed) return;
      isClosed = true;
      poll.close();
      libc().close(fd);
    },
  };
}

function openSocket({ what, protocol, groups, waitingBytes }: EventGroups): number {
  const fd = openNetlinkSocket(libc(), protocol);
  libc().setsockopt(fd, SOL_SOCKET, SO_RCVBUFFORCE, waitingBytes);
  const mask = groups.reduce((all, group) => all + 2 ** (group - 1), 0);
  const bound = bindNetlinkSocket(libc(), fd, 0, mask);
  if (bound === 0) return fd;
  libc().close(fd);
  throw new CallError(`the kernel does not report changes of ${what}`, bound);
}
