/**
 * Pings members over TCP after a failed exchange, so that the report of a closed port ends soon after the port opens.
 * Exchanges choose their member at random. The next one with the same member can be many minutes away.
 */
import type { Clock, Timer } from "../../base/clock.ts";
import { isLive, type Member } from "./swim-state.ts";

/** The pause after a failure. One ping runs at a time, however many hosts have a closed port. */
const PAUSE_MS = 2_000;

export interface TcpRetestsComponents {
  readonly clock: Clock;
  readonly members: () => readonly Member[];
  /** Whether the member answers a ping over TCP. Never rejects. */
  readonly answers: (node: string) => Promise<boolean>;
  readonly onOpen: (host: string) => void;
}

export class TcpRetests {
  readonly #components: TcpRetestsComponents;
  /** In the order of their next pings. */
  readonly #hosts = new Set<string>();
  /** It stays set during the ping, so that `add` starts no second one. */
  #timer: Timer | undefined;

  constructor(components: TcpRetestsComponents) {
    this.#components = components;
  }

  /** Pings the member at this host until it answers, dies or leaves. */
  add(host: string): void {
    this.#hosts.add(host);
    if (this.#timer === undefined) this.#schedule(PAUSE_MS);
  }

  stop(): void {
    this.#hosts.clear();
    this.#timer?.cancel();
  }

  #schedule(delayMs: number): void {
    const [host] = this.#hosts;
    this.#timer =
      host === undefined
        ? undefined
        : this.#components.clock.timer("gossip retest", delayMs, () => void this.#ping(host));
  }

  async #ping(host: string): Promise<void> {
    const { members, answers, onOpen } = this.#components;
    const member = members().find((each) => each.address.host === host && isLive(each));
    const isOpen = member !== undefined && (await answers(member.node));
    const isStopped = !this.#hosts.delete(host);
    if (isStopped) return;
    const isClosed = member !== undefined && !isOpen;
    if (isOpen) onOpen(host);
    if (isClosed) this.#hosts.add(host);
    this.#schedule(isClosed ? PAUSE_MS : 0);
  }
}
