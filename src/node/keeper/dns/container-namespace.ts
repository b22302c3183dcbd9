/**
 * Creates sockets and nftables rules in a container's network namespace, between two calls of `setns` on the
 * main thread. The code in between must be synchronous and must not start threads, which would stay in that
 * namespace.
 */
import { constants } from "node:os";
import { SystemError } from "../../../base/errors.ts";
import type { runCommandNow } from "../../../kernel/nft/libnftables.ts";
import type { CallError, Libc } from "../../../kernel/system/libc.ts";
import {
  AF_INET,
  SOCK_CLOEXEC,
  SOCK_DGRAM,
  SOCK_NONBLOCK,
  SOCK_STREAM,
  SOL_SOCKET,
  socketAddress,
} from "../../../kernel/system/sockets.ts";

const SO_REUSEADDR = 2;
const SO_REUSEPORT = 15;
const { EADDRINUSE, EINPROGRESS } = constants.errno;

interface SystemCalls extends Libc {
  readonly CallError: typeof CallError;
  /** Runs `work` in the network namespace of that file. */
  readonly within: <T>(path: string, work: () => T) => T;
  readonly runCommandNow: typeof runCommandNow;
}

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

let calls: SystemCalls | undefined;

/** Loaded on first use, so a keeper without overlay networks does not need the memory. */
async function systemCalls(): Promise<SystemCalls> {
  if (calls !== undefined) return calls;
  const { libc, CallError } = await import("../../../kernel/system/libc.ts");
  const { inNetworkNamespace } = await import("../../../kernel/system/netns.ts");
  const { libnftables, runCommandNow } = await import("../../../kernel/nft/libnftables.ts");
  libnftables();
  calls = { ...libc(), CallError, within: inNetworkNamespace, runCommandNow };
  return calls;
}

export class ContainerNamespace {
  readonly #path: string;
  readonly #calls: SystemCalls;

  private constructor(path: string, system: SystemCalls) {
    this.#path = path;
    this.#calls = system;
  }

  /**
   * Loads the libraries ahead of time, so no container's start waits for that. Rejects if they cannot be loaded.
   */
  static async prepare(): Promise<void> {
    await systemCalls();
  }

  /** `path`: a file that names the namespace, such as the Engine's sandbox key. */
  static async at(path: string): Promise<ContainerNamespace> {
    return new ContainerNamespace(path, await systemCalls());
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
    this.#calls.runCommandNow({ text: transaction, namespace: this.#path });
  }

  /** A UDP socket, bound but not connected. */
  datagrams(from: string): number {
    return this.#within(() => this.#bound(SOCK_DGRAM, { address: from, port: 0 }));
  }

  /** A TCP socket with a connection in progress. */
  stream(from: string, to: SocketAddress): number {
    return this.#within(() => {
      const fd = this.#bound(SOCK_STREAM, { address: from, port: 0 });
      const answer = this.#calls.connect(fd, socketAddress(to.address, to.port));
      if (answer === 0 || answer === -EINPROGRESS) return fd;
      throw this.#failed("connect", answer, fd);
    });
  }

  #tryServing(address: SocketAddress): { datagrams: number; streams: number } | undefined {
    const datagrams = this.#boundOrTaken(SOCK_DGRAM, address);
    if (datagrams === undefined) return undefined;
    const streams = this.#boundOrTaken(SOCK_STREAM, address);
    if (streams !== undefined) return { datagrams, streams };
    this.#calls.close(datagrams);
    return undefined;
  }

  #boundOrTaken(type: number, address: SocketAddress): number | undefined {
    try {
      return this.#bound(type, address);
    } catch (error) {
      if (error instanceof this.#calls.CallError && error.errno === EADDRINUSE) return undefined;
      throw error;
    }
  }

  #bound(type: number, { address, port }: SocketAddress): number {
    const { socket, setsockopt, bind } = this.#calls;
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
    if (fd !== undefined) this.#calls.close(fd);
    return new this.#calls.CallError(`${call} in ${this.#path}`, answer);
  }

  #within<T>(work: () => T): T {
    return this.#calls.within(this.#path, work);
  }
}
