/**
 * Forwards etcd's traffic between managers. An etcd member reaches each peer through a unix socket of this relay, which
 * connects to the peer's manager. Data from other managers goes to this node's own member.
 *
 *     etcd ──▶ n<peer>:1 ──▶ relay ══ TLS, port 2377 ══▶ the peer's relay ──▶ n<peer>:1 ──▶ its etcd
 */
import { rmSync } from "node:fs";
import { createServer, connect as dial, type Server } from "node:net";
import { join } from "node:path";
import type { Duplex } from "node:stream";
import { type Clock, type Timer } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import { peerSocket } from "./etcd-member.ts";

/**
 * After a failed connection, the relay refuses etcd's next ones to that manager for this time. etcd tries again with
 * every message, and each attempt costs a TLS handshake or its timeout.
 */
const REFUSE_MS = 100;
/**
 * A connection ends after so many checks without data in either direction, as when one of its hosts has lost its address.
 * etcd has no read timeout on unix sockets, and would wait for ever. Its idle streams have a heartbeat every 1.7 s.
 * The relay counts checks instead of time, because a suspended process has unread data.
 */
const SILENT_CHECKS_MAX = 5;
const CHECK_MS = 1_000;
/**
 * The relay refuses etcd's probes. etcd sends two to each peer every 4 s, and never reuses a connection to a unix socket,
 * so each would cost a TLS handshake. Their results only go to etcd's warnings and metrics, which Weft does not read
 * (rafthttp/probing_status.go).
 */
const PROBE = "GET /raft/probing ";

interface Connection {
  readonly end: () => void;
  silentChecks: number;
}

export interface RelayInit {
  readonly nodeID: string;
  /** The working directory of this node's etcd. */
  readonly runDir: string;
  readonly clock: Clock;
  readonly log: Logger;
  /** Opens a connection to the manager on that node, for its relay. */
  readonly connect: (nodeID: string) => Promise<Duplex>;
}

export class Relay {
  readonly #init: RelayInit;
  readonly #servers = new Map<string, Server>();
  readonly #connections = new Set<Connection>();
  #timer: Timer | undefined;
  /** The time of the last data from each peer. */
  readonly #receivedAt = new Map<string, number>();
  /** The time of the last failed connection to each peer. */
  readonly #failedAt = new Map<string, number>();

  constructor(init: RelayInit) {
    this.#init = init;
  }

  /** Listens for the own member's connections to these managers, and to no others. */
  setPeers(nodeIDs: readonly string[]): void {
    const peers = new Set(nodeIDs.filter((nodeID) => nodeID !== this.#init.nodeID));
    for (const [nodeID, server] of this.#servers) {
      if (peers.has(nodeID)) continue;
      server.close();
      this.#servers.delete(nodeID);
      this.#receivedAt.delete(nodeID);
      this.#failedAt.delete(nodeID);
    }
    for (const nodeID of peers) if (!this.#servers.has(nodeID)) this.#listen(nodeID);
  }

  /** Takes over a connection from another manager's relay. */
  accept(remote: Duplex, nodeID: string): void {
    this.#failedAt.delete(nodeID);
    this.#join(remote, dial(join(this.#init.runDir, peerSocket(this.#init.nodeID))), nodeID);
  }

  /** The time since the last data from that manager. */
  quietMs(nodeID: string): number {
    return this.#init.clock.monotonic() - (this.#receivedAt.get(nodeID) ?? 0);
  }

  async stop(): Promise<void> {
    this.setPeers([]);
    this.#timer?.cancel();
    for (const { end } of this.#connections) end();
  }

  #listen(nodeID: string): void {
    const { runDir, log } = this.#init;
    const path = join(runDir, peerSocket(nodeID));
    rmSync(path, { force: true });
    const server = createServer((local) => this.#awaitRequest(local, nodeID));
    server.on("error", (error) => log.error("etcd's peer has no socket", { nodeID, error }));
    server.listen(path);
    this.#servers.set(nodeID, server);
  }

  #awaitRequest(local: Duplex, nodeID: string): void {
    // Without a listener, an error before the other connection is open would end the process.
    local.on("error", () => {});
    local.once("data", (request: Buffer) => {
      if (request.toString("latin1", 0, PROBE.length) === PROBE) return void local.destroy();
      local.pause().unshift(request);
      void this.#dial(local, nodeID);
    });
  }

  async #dial(local: Duplex, nodeID: string): Promise<void> {
    const { clock, connect, log } = this.#init;
    const failedAt = this.#failedAt.get(nodeID) ?? Number.NEGATIVE_INFINITY;
    if (clock.monotonic() - failedAt < REFUSE_MS) return void local.destroy();
    const hasFailed = () => void this.#failedAt.set(nodeID, clock.monotonic());
    try {
      const remote = await connect(nodeID);
      // A manager that stops accepts connections, and closes them without data.
      if (remote.destroyed) hasFailed();
      remote.once("close", hasFailed);
      remote.once("data", () => remote.off("close", hasFailed));
      this.#join(remote, local, nodeID);
    } catch (error) {
      hasFailed();
      log.debug("manager not reached", { nodeID, error });
      local.destroy();
    }
  }

  #join(remote: Duplex, local: Duplex, nodeID: string): void {
    const end = () => {
      this.#connections.delete(connection);
      for (const stream of [remote, local]) stream.destroy();
    };
    const connection = { end, silentChecks: 0 };
    this.#connections.add(connection);
    this.#timer ??= this.#checkLater();
    for (const stream of [remote, local]) {
      stream.on("data", () => (connection.silentChecks = 0));
      stream.on("error", end);
      stream.on("close", end);
    }
    remote.on("data", () => this.#receivedAt.set(nodeID, this.#init.clock.monotonic()));
    remote.pipe(local);
    local.pipe(remote);
    if (remote.destroyed || local.destroyed) end();
  }

  #checkLater(): Timer {
    return this.#init.clock.timer("silent connections", CHECK_MS, () => {
      for (const connection of this.#connections) {
        connection.silentChecks += 1;
        if (connection.silentChecks > SILENT_CHECKS_MAX) connection.end();
      }
      this.#timer = this.#connections.size === 0 ? undefined : this.#checkLater();
    });
  }
}
