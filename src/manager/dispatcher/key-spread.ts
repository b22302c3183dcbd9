/**
 * Sends the gossip's keys to the nodes, and finds out when all have installed them. A node without a session gets them with
 * its next one.
 */

/** The part of a session that concerns keys. */
export interface KeyedSession {
  readonly nodeID: string;
  /** The generation that the node has installed. */
  keysInstalled: number;
  setGossipKeys(keys: readonly Uint8Array[], generation: number): void;
}

export class KeySpread {
  #keys: readonly Uint8Array[] = [];
  #generation = 0;
  #sessions: ReadonlyMap<string, KeyedSession> = new Map();
  #installed = Promise.withResolvers<void>();

  /**
   * Resolves when every node with a session has these keys, or newer ones replace them. Each `check` reads `sessions`
   * again.
   */
  send(keys: readonly Uint8Array[], sessions: ReadonlyMap<string, KeyedSession>): Promise<void> {
    this.#installed.resolve();
    this.#installed = Promise.withResolvers();
    this.#keys = keys;
    this.#generation += 1;
    this.#sessions = sessions;
    for (const session of sessions.values()) session.setGossipKeys(keys, this.#generation);
    const { promise } = this.#installed;
    this.check();
    return promise;
  }

  /** For a new session. */
  sendTo(session: KeyedSession): void {
    if (this.#generation > 0) session.setGossipKeys(this.#keys, this.#generation);
  }

  onInstalled(session: KeyedSession, generation: number): void {
    session.keysInstalled = generation;
    this.check();
  }

  /** A session may have ended. Nodes without one are not waited for. */
  check(): void {
    const isInstalled = (session: KeyedSession) => session.keysInstalled >= this.#generation;
    if ([...this.#sessions.values()].every(isInstalled)) this.#installed.resolve();
  }
}
