/** Reads open flows and the ends of flows from conntrack. */

import { constants } from "node:os";
import { SystemError } from "../../base/errors.ts";
import { NETLINK_NETFILTER, openNetlinkSocket, SOL_NETLINK } from "../netlink/netlink-socket.ts";
import { CallError, type Libc, libc } from "../system/libc.ts";
import { AF_NETLINK, MSG_DONTWAIT, SO_RCVBUFFORCE, SOL_SOCKET } from "../system/sockets.ts";
import { listTranslatedMessage } from "./ctnetlink-messages.ts";
import { type FlowCount, flowCountsOf } from "./flow-counts.ts";

export interface FlowSource {
  /** Flows that have ended since the last call, up to `max`. The others stay for the next call. */
  ended(max: number): EndedFlows;
  /** All open flows. */
  list(): Promise<readonly FlowCount[]>;
  close(): void;
}

export interface EndedFlows {
  readonly counts: readonly FlowCount[];
  /** Whether more may be waiting. */
  readonly isMore: boolean;
  /** Whether the kernel dropped some because its buffer was full. */
  readonly isLossy: boolean;
}

const NETLINK_ADD_MEMBERSHIP = 1;
const NFNLGRP_CONNTRACK_DESTROY = 3;
const { ENOBUFS } = constants.errno;
/** Room for about 6,000 unread events. The kernel drops further ones and reports that. */
const ENDED_BYTES = 8 * 1_024 * 1_024;
/** A message has about 300 bytes. */
const EVENT_BYTES = 4_096;
/** The kernel fills a buffer up to this size. */
const LIST_BYTES = 32_768;

/** Throws if the library or the kernel does not support it. */
export function openFlowSource(): FlowSource {
  const library = libc();
  const events = connectedSocket(library);
  library.setsockopt(events, SOL_SOCKET, SO_RCVBUFFORCE, ENDED_BYTES);
  const joined = library.setsockopt(
    events,
    SOL_NETLINK,
    NETLINK_ADD_MEMBERSHIP,
    NFNLGRP_CONNTRACK_DESTROY,
  );
  if (joined < 0) {
    library.close(events);
    throw new CallError("conntrack does not report ended flows", joined);
  }
  return new FlowSocket(library, events, connectedSocket(library));
}

function connectedSocket(library: Libc): number {
  const fd = openNetlinkSocket(library, NETLINK_NETFILTER);
  // Connecting gives the socket a port ID. The kernel sends no events to a socket without one.
  library.connect(fd, THE_KERNEL);
  return fd;
}

/** struct sockaddr_nl with process 0 and no groups. */
const THE_KERNEL = Buffer.alloc(12);
THE_KERNEL.set(new Uint8Array(new Uint16Array([AF_NETLINK]).buffer));

class FlowSocket implements FlowSource {
  readonly #libc: Libc;
  readonly #events: number;
  readonly #lists: number;
  readonly #event = Buffer.alloc(EVENT_BYTES);
  #sequence = 0;

  constructor(library: Libc, events: number, lists: number) {
    this.#libc = library;
    this.#events = events;
    this.#lists = lists;
  }

  ended(max: number): EndedFlows {
    const counts: FlowCount[] = [];
    let isLossy = false;
    for (let read = 0; read < max; read++) {
      const length = this.#libc.recv(this.#events, this.#event, MSG_DONTWAIT);
      if (length === -ENOBUFS) {
        isLossy = true;
        continue;
      }
      if (length < 0) return { counts, isMore: false, isLossy };
      counts.push(...flowCountsOf(this.#event.subarray(0, length)).counts);
    }
    return { counts, isMore: true, isLossy };
  }

  async list(): Promise<readonly FlowCount[]> {
    const listed: FlowCount[] = [];
    this.#sequence += 1;
    // Outside the event loop, because it waits for the lock of a running table walk.
    const sent = await this.#libc.sendAside(this.#lists, listTranslatedMessage(this.#sequence), 0);
    if (sent < 0) throw new SystemError("conntrack lists no flows");
    const part = Buffer.alloc(LIST_BYTES);
    for (;;) {
      // Each call makes the kernel walk on through its table, so it runs outside the event loop.
      const length = await this.#libc.recvAside(this.#lists, part, MSG_DONTWAIT);
      if (length < 0) throw new CallError("conntrack does not list its flows to the end", length);
      const { counts, isLast } = flowCountsOf(part.subarray(0, length));
      for (const count of counts) listed.push(count);
      if (isLast) return listed;
    }
  }

  close(): void {
    this.#libc.close(this.#events);
    this.#libc.close(this.#lists);
  }
}
