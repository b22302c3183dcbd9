/** Talks to the kernel's WireGuard through netlink, in the network namespace of its devices. */
import { constants } from "node:os";
import { SystemError } from "../../base/errors.ts";
import { errnoOf, type Message, messagesIn } from "../netlink/message.ts";
import { NETLINK_GENERIC, openNetlinkSocket } from "../netlink/netlink-socket.ts";
import { CallError, type Libc, libc } from "../system/libc.ts";
import { inNetworkNamespace } from "../system/netns.ts";
import { MSG_DONTWAIT } from "../system/sockets.ts";
import {
  askDevice,
  askFamily,
  changeDevice,
  type DeviceChange,
  netlinkFamilyOf,
  readDevice,
  type WireGuardDevice,
} from "./wireguard-messages.ts";

/** The kernel fills a buffer up to this size. */
const PART_BYTES = 32_768;
/** The list of peers is one attribute, whose length has 16 bits. */
const PEERS_PER_MESSAGE = 256;

/** The kernel has no WireGuard, and cannot load its module. */
export class MissingWireGuardError extends SystemError {}

export class WireGuardSocket implements Disposable {
  readonly #libc: Libc;
  readonly #fd: number;
  readonly #family: number;
  readonly #part = Buffer.alloc(PART_BYTES);
  #sequence = 0;

  /** `path`: the file of the devices' network namespace. */
  constructor(path: string) {
    this.#libc = libc();
    this.#fd = inNetworkNamespace(path, () => openNetlinkSocket(this.#libc, NETLINK_GENERIC));
    try {
      this.#family = this.#findFamily();
    } catch (error) {
      this[Symbol.dispose]();
      throw error;
    }
  }

  [Symbol.dispose](): void {
    this.#libc.close(this.#fd);
  }

  device(name: string): WireGuardDevice {
    let device: WireGuardDevice | undefined;
    const question = askDevice(this.#family, name, ++this.#sequence);
    this.#ask(question, (bytes, message) => {
      device = readDevice(bytes, message, device);
    });
    if (device === undefined) throw new SystemError(`the kernel does not show the device ${name}`);
    return device;
  }

  /** The kernel computes a shared secret for each new peer, so this runs outside the event loop. */
  async change(name: string, { peers = [], ...rest }: DeviceChange): Promise<void> {
    for (let at = 0; at === 0 || at < peers.length; at += PEERS_PER_MESSAGE) {
      const part = peers.slice(at, at + PEERS_PER_MESSAGE);
      const change = at === 0 ? { ...rest, peers: part } : { peers: part };
      const message = changeDevice(this.#family, name, change, ++this.#sequence);
      const sent = await this.#libc.sendAside(this.#fd, message, 0);
      // It may contain the private key.
      message.fill(0);
      if (sent < 0) throw new SystemError(`cannot configure ${name}`);
      this.#answers(() => {});
    }
  }

  #findFamily(): number {
    let family: number | undefined;
    try {
      this.#ask(askFamily(++this.#sequence), (bytes, message) => {
        family ??= netlinkFamilyOf(bytes, message);
      });
    } catch (cause) {
      if (!(cause instanceof CallError) || cause.errno !== constants.errno.ENOENT) throw cause;
    }
    if (family !== undefined) return family;
    throw new MissingWireGuardError("this host's kernel has no WireGuard");
  }

  #ask(question: Buffer, onMessage: (bytes: Buffer, message: Message) => void): void {
    const asked = this.#libc.send(this.#fd, question, 0);
    if (asked < 0) throw new CallError("the kernel refuses a question about WireGuard", asked);
    try {
      this.#answers(onMessage);
    } finally {
      // The kernel's answer contains the device's private key.
      this.#part.fill(0);
    }
  }

  /** Reads up to the acknowledgement. Throws if it is an error. */
  #answers(onMessage: (bytes: Buffer, message: Message) => void): void {
    for (;;) {
      const length = this.#libc.recv(this.#fd, this.#part, MSG_DONTWAIT);
      if (length < 0) throw new CallError("no answer from the kernel's WireGuard", length);
      const bytes = this.#part.subarray(0, length);
      for (const message of messagesIn(bytes)) {
        if (message.sequence !== this.#sequence) continue;
        if (!message.isLast) {
          onMessage(bytes, message);
          continue;
        }
        const errno = errnoOf(bytes.subarray(message.body.at - 16), this.#sequence) ?? 0;
        if (errno !== 0) throw new CallError("WireGuard refuses a request", -errno);
        return;
      }
    }
  }
}
