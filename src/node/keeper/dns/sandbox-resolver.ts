/**
 * The resolver of one container, with sockets in its own namespace. So it knows which container asks, even if
 * addresses overlap or its networks have no way out.
 */
import { createHash } from "node:crypto";
import { createSocket, type Socket as DatagramSocket } from "node:dgram";
import { once } from "node:events";
import { createServer, Socket } from "node:net";
import type { Clock } from "../../../base/clock.ts";
import type { Logger } from "../../../base/logger.ts";
import type { Random } from "../../../base/random.ts";
import { noLookup } from "../no-lookup.ts";
import { ContainerNamespace } from "./container-namespace.ts";
import { DnsServer } from "./dns-server.ts";
import { EngineUpstream, PENDING_MAX } from "./engine-upstream.ts";
import type { SearchScope } from "./lookup.ts";
import {
  FORWARDER_ADDRESS,
  RESOLVER_ADDRESS,
  RESOLVER_PORT,
  redirectRules,
  TABLE,
  UNDO_REDIRECT,
} from "./redirect.ts";
import { Responder } from "./responder.ts";

/** Below the kernel's range for client ports, so no client has taken the port when a new keeper starts. */
const PORT_FIRST = 20_000;
const PORTS = 10_000;
/** Ports to try. After that the container keeps the Engine's resolver. */
const PORT_TRIES = 16;

export interface SandboxResolverComponents {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  /** The names that the container may see now. */
  readonly scope: () => SearchScope;
}

export class SandboxResolver {
  readonly #namespace: ContainerNamespace;
  readonly #port: number;
  readonly #server: DnsServer;
  readonly #upstream: EngineUpstream;
  /** The table as nftables listed it after `redirect`. */
  #written = "";
  /** The last transaction in the container that the table is known to have survived. */
  #comparedAt: number | undefined;

  private constructor(
    namespace: ContainerNamespace,
    port: number,
    { server, upstream }: { server: DnsServer; upstream: EngineUpstream },
  ) {
    this.#namespace = namespace;
    this.#port = port;
    this.#server = server;
    this.#upstream = upstream;
  }

  /**
   * Resolves when the sockets exist. Until `lead`, queries go where they went before: to the Engine, or to a
   * previous keeper's port.
   */
  static async open(
    path: string,
    { clock, random, log, scope }: SandboxResolverComponents,
  ): Promise<SandboxResolver> {
    const namespace = new ContainerNamespace(path);
    const serving = namespace.serving(RESOLVER_ADDRESS, portsOf(path));
    const upstream = new EngineUpstream({
      sockets: {
        datagrams: () => connected(namespace.datagrams(FORWARDER_ADDRESS)),
        stream: () => streamOf(namespace),
      },
      clock,
      random,
      onFull: () => {
        log.warn("a container waits for too many DNS answers; further lookups fail at once", {
          sandbox: path,
          limit: PENDING_MAX,
        });
      },
    });
    const responder = new Responder({ scope, random, upstream });
    const datagrams = await adoptDatagrams(serving.datagrams);
    const streams = createServer().listen({ fd: serving.streams });
    await once(streams, "listening");
    const server = new DnsServer({ responder, datagrams, streams });
    return new SandboxResolver(namespace, serving.port, { server, upstream });
  }

  /** Redirects the container's queries to this resolver. */
  redirect(): void {
    this.#namespace.change(redirectRules(this.#port));
    this.#written = this.#namespace.list(TABLE);
  }

  /** Redirects the queries again if a program has changed the table. Reads it only after a transaction. */
  repair(): "intact" | "repaired" {
    const generation = this.#namespace.generation();
    const isIntact =
      generation === this.#comparedAt || this.#namespace.list(TABLE) === this.#written;
    if (!isIntact) this.redirect();
    this.#comparedAt = generation;
    return isIntact ? "intact" : "repaired";
  }

  /** Gives the container's queries back to the Engine's resolver. Harmless if the container has gone. */
  restore(): void {
    try {
      this.#namespace.change(UNDO_REDIRECT);
    } catch {
      // The container has gone.
    }
  }

  async close(): Promise<void> {
    this.#upstream.close();
    await this.#server.close();
  }
}

/**
 * The ports to try, derived from the namespace's path. After a restart they are the same, so clients that keep
 * their socket still reach the keeper.
 */
export function* portsOf(path: string): Generator<number> {
  const start = createHash("sha256").update(path).digest().readUInt32BE(0);
  for (let at = 0; at < PORT_TRIES; at++) yield PORT_FIRST + ((start + at) % PORTS);
}

async function adoptDatagrams(fd: number): Promise<DatagramSocket> {
  const socket = createSocket({ type: "udp4", lookup: noLookup });
  // For a file descriptor the event comes at once.
  const listening = once(socket, "listening");
  socket.bind({ fd });
  await listening;
  return socket;
}

async function connected(fd: number): Promise<DatagramSocket> {
  const socket = await adoptDatagrams(fd);
  socket.connect(RESOLVER_PORT, RESOLVER_ADDRESS);
  await once(socket, "connect");
  return socket;
}

function streamOf(namespace: ContainerNamespace): Socket {
  const fd = namespace.stream(FORWARDER_ADDRESS, {
    address: RESOLVER_ADDRESS,
    port: RESOLVER_PORT,
  });
  return new Socket({ fd, readable: true, writable: true });
}
