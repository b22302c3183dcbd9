/** Sends the messages of element-messages.ts to one network namespace. The open socket keeps that namespace alive. */
import { constants } from "node:os";
import { SystemError } from "../../base/errors.ts";
import { errnoOf } from "../netlink/message.ts";
import { closeAside, NETLINK_NETFILTER, openNetlinkSocket } from "../netlink/netlink-socket.ts";
import { CallError, libc } from "../system/libc.ts";
import { inNetworkNamespace } from "../system/netns.ts";
import { MSG_DONTWAIT } from "../system/sockets.ts";
import { SEQUENCE } from "./element-messages.ts";

const { EAGAIN, ENOENT } = constants.errno;
/** Has room for a header and an errno. The kernel discards the rest of an answer. */
const answer = Buffer.alloc(20);

/** Must be closed after an error, because further answers may wait in it. */
export class ElementSocket {
  readonly #fd: number;

  /** `namespace`: the file of a network namespace. */
  constructor(namespace: string) {
    this.#fd = inNetworkNamespace(namespace, () => openNetlinkSocket(libc(), NETLINK_NETFILTER));
  }

  /** Runs on another thread, because it waits for the transactions of the namespace's own programs. */
  async commit(batch: Buffer): Promise<void> {
    const sent = await libc().sendAside(this.#fd, batch, 0);
    if (sent !== batch.length) throw new SystemError("the kernel did not accept a transaction");
    // The kernel answers only a refused transaction.
    const received = libc().recv(this.#fd, answer, MSG_DONTWAIT);
    if (received !== -EAGAIN) throw new CallError("cannot change elements", resultOf(received));
  }

  /** A missing table or set has no elements. The kernel answers without a lock. */
  has(lookup: Buffer): boolean {
    const sent = libc().send(this.#fd, lookup, 0);
    const result = sent < 0 ? sent : resultOf(libc().recv(this.#fd, answer, MSG_DONTWAIT));
    if (result < 0 && result !== -ENOENT) throw new CallError("cannot look an element up", result);
    return result === 0;
  }

  close(): void {
    closeAside(this.#fd);
  }
}

/** 0, or the negative errno of the call or of its answer. */
function resultOf(received: number): number {
  return received < 0 ? received : -(errnoOf(answer, SEQUENCE) ?? 0);
}
