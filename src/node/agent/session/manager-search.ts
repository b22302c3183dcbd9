/**
 * Asks other nodes for the managers' addresses while this node has no session. All managers that it knows may have been
 * demoted while it was away. An answer is only a hint: certificates prove that a manager is the right one.
 */
import { isIP } from "node:net";
import type { Clock, Timer } from "../../../base/clock.ts";
import { hostOf, PORT_MAX, withPort } from "../../../base/net/host-port.ts";
import { type Random, randomBelow } from "../../../base/random.ts";
import type { RequestChannel } from "../gossip/requests.ts";

/** The pause before each question. Most sessions return sooner. */
const SEARCH_PAUSE_MS = 5_000;
/** Different addresses that are tried between two sessions. Further ones are ignored, because each delays the others' turn. */
const HINTS_MAX = 8;

export interface ManagerSearchComponents {
  readonly clock: Clock;
  readonly random: Random;
  readonly channel: RequestChannel;
  /** The IDs of the nodes that should answer. */
  readonly peers: () => readonly string[];
  /** The addresses that the session tries. */
  readonly known: () => readonly string[];
  readonly tryManager: (addr: string) => void;
}

export class ManagerSearch {
  readonly #components: ManagerSearchComponents;
  readonly #hints = new Set<string>();
  /** The managers of the present session. */
  #advertised: readonly string[] = [];
  /** Set while the node searches. */
  #timer: Timer | undefined;

  constructor(components: ManagerSearchComponents) {
    this.#components = components;
    components.channel.serve(async () =>
      Buffer.from(this.#timer === undefined ? this.#advertised.join(" ") : ""),
    );
  }

  setManagers(advertised: readonly string[]): void {
    this.#advertised = advertised;
  }

  /** The node has no session. */
  start(): void {
    this.#timer?.cancel();
    this.#timer = this.#components.clock.timer("manager search", SEARCH_PAUSE_MS, () => {
      this.start();
      void this.#ask();
    });
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#hints.clear();
  }

  async #ask(): Promise<void> {
    const { channel, peers, known, tryManager } = this.#components;
    const peer = this.#oneOf(peers());
    if (peer === undefined) return;
    const answer = await channel.request(peer, Buffer.alloc(0)).catch(() => undefined);
    if (answer === undefined || this.#timer === undefined) return;
    const isNew = (addr: string) => isAddress(addr) && !known().includes(addr);
    const hint = this.#oneOf(answer.toString().split(" ", HINTS_MAX).filter(isNew));
    if (hint === undefined || (this.#hints.size >= HINTS_MAX && !this.#hints.has(hint))) return;
    this.#hints.add(hint);
    tryManager(hint);
  }

  #oneOf(items: readonly string[]): string | undefined {
    return items[randomBelow(this.#components.random, items.length)];
  }
}

function isAddress(addr: string): boolean {
  const [host, port] = [hostOf(addr), Number(/:(\d+)$/.exec(addr)?.[1])];
  return isIP(host) !== 0 && port > 0 && port <= PORT_MAX && withPort(host, port) === addr;
}
