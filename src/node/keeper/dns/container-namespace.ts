/**
 * Creates sockets and nftables rules in a container's network namespace, between two calls of `setns` on the
 * main thread. The code in between must be synchronous and must not start threads, which would stay in that
 * namespace.
 */

import { constants } from "node:os";
import { SystemError } from "../../../base/errors.ts";
import { generationIn } from "../../../kernel/nft/container-generation.ts";
import { libnftables, runCommandNow } from "../../../kernel/nft/libnftables.ts";
import { isAbsent, NftError } from "../../../kernel/nft/nft.ts";
import { CallError, libc } from "../../../kernel/system/libc.ts";
import { inNetworkNamespace } from "../../../kernel/system/netns.ts";
import {
  AF_INET,
  SO_REUSEPORT,
  SOCK_CLOEXEC,
  SOCK_DGRAM,
  SOCK_NONBLOCK,
  SOCK_STREAM,
  SOL_SOCKET,
  socketAddress,
} from "../../../kernel/system/sockets.ts";

const SO_REUSEADDR = 2;
const { EADDRINUSE, EINPROGRESS } = constants.errno;

/** An IPv4 address and port. */
export interface SocketAddress {
  readonly address: string;
  readonly port: number;
}

/** File descriptors of a UDP and a TCP socket, bound to the same address and port. */
export interface ServingSockets {
  readonly port: number;
  readonly datagrams: number;
  readonly streams: number;
}

export class ContainerNamespace {
  readonly #path: string;

  /** `path`: a file that names the namespace, such as the Engine's sandbox key. */
  constructor(path: string) {
    this.#path = path;
  }

  /** Loads libnftables in advance. Loading takes time, and a new container sends DNS queries without waiting for its rules. */
  static prepare(): void {
    try {
      libnftables();
    } catch {
      // Each container then fails, which is logged.
    }
  }

  /**
   * Binds both sockets to the first of these ports that is free for both. Another keeper's sockets do not count,
   * because they are shared.
   */
  serving(address: string, ports: Iterable<number>): ServingSockets {
    return this.#within(() => {
      for (const port of ports) {
        const sockets = this.#tryServing({ address, port });
        if (sockets !== undefined) return { port, ...sockets };
      }
      throw new SystemError(`no port is free at ${address} in ${this.#path}`);
    });
  }

  /** The kernel applies the whole transaction or nothing. */
  change(transaction: string): void {
    runCommandNow({ text: transaction, namespace: this.#path });
  }

  /** The text of a table. Empty if it is missing. */
  list(table: string): string {
    try {
      return runCommandNow({ text: `list table ${table}`, namespace: this.#path });
    } catch (error) {
      if (error instanceof NftError && isAbsent(error.stderr)) return "";
      throw error;
    }
  }

  /** The number of the last transaction. */
  generation(): number {
    return generationIn(this.#path);
  }

  /** A UDP socket, bound but not connected. */
  datagrams(from: string): number {
    return this.#within(() => this.#bound(SOCK_DGRAM, { address: from, port: 0 }));
  }

  /** A TCP socket with a connection in progress. */
  stream(from: string, to: SocketAddress): number {
    return this.#within(() => {
      const fd = this.#bound(SOCK_STREAM, { address: from, port: 0 });
      const answer = libc().connect(fd, socketAddress(to.address, to.port));
      if (answer === 0 || answer === -EINPROGRESS) return fd;
      throw this.#failed("connect", answer, fd);
    });
  }

  #tryServing(address: SocketAddress): { datagrams: number; streams: number } | undefined {
    const datagrams = this.#boundOrTaken(SOCK_DGRAM, address);
    if (datagrams === undefined) return undefined;
    const streams = this.#boundOrTaken(SOCK_STREAM, address);
    if (streams !== undefined) return { datagrams, streams };
    libc().close(datagrams);
    return undefined;
  }

  #boundOrTaken(type: number, address: SocketAddress): number | undefined {
    try {
      return this.#bound(type, address);
    } catch (error) {
      if (error instanceof CallError && error.errno === EADDRINUSE) return undefined;
      throw error;
    }
  }

  #bound(type: number, { address, port }: SocketAddress): number {
    const { socket, setsockopt, bind } = libc();
    const fd = socket(AF_INET, type | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) throw this.#failed("socket", fd);
    const options = port === 0 ? [] : [SO_REUSEADDR, SO_REUSEPORT];
    for (const option of options) {
      const set = setsockopt(fd, SOL_SOCKET, option, 1);
      if (set < 0) throw this.#failed("setsockopt", set, fd);
    }
    const bound = bind(fd, socketAddress(address, port));
    if (bound < 0) throw this.#failed("bind", bound, fd);
    return fd;
  }

  #failed(call: string, answer: number, fd?: number): CallError {
    if (fd !== undefined) libc().close(fd);
    return new CallError(`${call} in ${this.#path}`, answer);
  }

  #within<T>(work: () => T): T {
    return inNetworkNamespace(this.#path, work);
  }
}
