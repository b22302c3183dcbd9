/**
 * DNS servers for load balancers and other clients outside of containers. Their sockets are shared, so at a
 * handover the new keeper listens before the old one stops.
 */

import { createSocket } from "node:dgram";
import { once } from "node:events";
import { createServer } from "node:net";
import { SystemError } from "../../../base/errors.ts";
import { Reconciler, type Startable } from "../../../base/lifecycle.ts";
import type { Logger } from "../../../base/logger.ts";
import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import type { Random } from "../../../base/random.ts";
import { noLookup } from "../no-lookup.ts";
import { DnsServer } from "./dns-server.ts";
import type { NameIndex } from "./name-index.ts";
import { type Listener, parseListener } from "./name-sets.ts";
import type { NameStore } from "./name-store.ts";
import { Responder } from "./responder.ts";

/** Interval between attempts to listen at an address that is missing or in use. */
const RETRY_MS = 2_000;

export interface ZoneServersComponents {
  readonly names: NameStore;
  readonly random: Random;
  readonly log: Logger;
}

export class ZoneServers implements Startable {
  readonly #components: ZoneServersComponents;
  readonly #loop: Reconciler;
  readonly #responder: Responder;
  readonly #servers = new Map<string, DnsServer>();
  #zones: readonly NameIndex[] = [];
  #loggedProblem = "";

  constructor(components: ZoneServersComponents) {
    this.#components = components;
    const { random } = components;
    const scope = () => ({ sets: this.#zones, zone: true });
    this.#responder = new Responder({ scope, random });
    this.#loop = new Reconciler({
      pass: () => this.#pass(),
      onError: (error) => this.#logOnce(error),
      retryMs: RETRY_MS,
    });
  }

  start(): void {
    this.refresh();
  }

  /** Applies a change of the sets of names. */
  refresh(): void {
    this.#zones = this.#components.names.zones();
    this.#loop.markDirty();
  }

  /** Resolves when all possible listeners are open. */
  idle(): Promise<void> {
    return this.#loop.idle();
  }

  async stop(): Promise<void> {
    await this.#loop.stop();
    await Promise.all([...this.#servers.values()].map((server) => server.close()));
    this.#servers.clear();
  }

  async #pass(): Promise<void> {
    const pending = new Set(this.#zones.flatMap(({ frame }) => frame.listen ?? []));
    for (const [address, server] of this.#servers) {
      if (pending.has(address)) continue;
      this.#servers.delete(address);
      await server.close();
    }
    const failures: unknown[] = [];
    for (const address of pending) {
      if (this.#servers.has(address)) continue;
      try {
        this.#servers.set(address, await this.#listen(address));
        this.#components.log.info("answers names outside of containers", { at: address });
      } catch (error) {
        failures.push(error);
      }
    }
    const [first] = failures;
    if (first !== undefined) throw first;
    this.#loggedProblem = "";
  }

  async #listen(address: string): Promise<DnsServer> {
    const listener = parseListener(address);
    if (listener === undefined) throw new SystemError(`cannot listen at ${address}`);
    const datagrams = await bindDatagrams(listener);
    try {
      const streams = await listenStreams(listener);
      return new DnsServer({ responder: this.#responder, datagrams, streams });
    } catch (error) {
      datagrams.close();
      throw error;
    }
  }

  /** Logs each reason once, however often the attempt is repeated. */
  #logOnce(error: unknown): void {
    const text = String(error);
    if (text === this.#loggedProblem) return;
    this.#loggedProblem = text;
    this.#components.log.warn("cannot answer names outside of containers", { error });
  }
}

async function bindDatagrams({ address, port }: Listener) {
  const type = isOfIPv6(address) ? "udp6" : "udp4";
  const socket = createSocket({ type, reusePort: true, lookup: noLookup });
  // With this lookup function the event comes at once.
  const listening = once(socket, "listening");
  socket.bind({ address, port });
  await listening;
  return socket;
}

async function listenStreams({ address, port }: Listener) {
  const server = createServer();
  server.listen({ host: address, port, reusePort: true });
  await once(server, "listening");
  return server;
}
