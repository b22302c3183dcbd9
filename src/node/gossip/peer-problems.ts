/**
 * Finds network problems between this member and others from what arrives: a port that is open for one protocol
 * only, a different key, two nodes with one name. Each problem is listed while it lasts.
 */
import type { GossipProblem } from "../../shared/mesh/gossip-report.ts";

/** UDP is blocked after this many answers over TCP without a packet in between. */
const STREAM_ONLY_ANSWERS = 3;
/** TCP is blocked after this many failed exchanges in a row with a member that answers over UDP. */
const FAILED_EXCHANGES = 2;
/**
 * A different key is reported after this many packets in a row. They may be minutes apart, because a member
 * sends to all others in turn.
 */
const UNDECRYPTED_PACKETS = 5;
const UNDECRYPTED_MS_MAX = 300_000;
/** A member that moved is still reported at its old address for a moment. A real conflict lasts longer. */
const CONFLICT_MS_MIN = 10_000;
const CONFLICT_MS_MAX = 60_000;
/** Hosts remembered for each kind. At the limit all entries of the kind are cleared. */
const HOSTS_MAX = 1_024;

interface Span {
  readonly first: number;
  readonly last: number;
  readonly count: number;
}

export class PeerProblems {
  readonly #streamOnly = new Map<string, number>();
  readonly #failedExchanges = new Map<string, number>();
  readonly #unsealed = new Map<string, Span>();
  readonly #conflicts = new Map<string, Span & { readonly node: string; readonly host: string }>();

  /** A packet arrived that a key of this ring decrypts. */
  notePacket(host: string): void {
    if (this.#streamOnly.size > 0) this.#streamOnly.delete(host);
    if (this.#unsealed.size > 0) this.#unsealed.delete(host);
  }

  /** The member answered a ping over TCP, but not over UDP. */
  noteStreamAnswer(host: string): void {
    put(this.#streamOnly, host, (this.#streamOnly.get(host) ?? 0) + 1);
    this.#failedExchanges.delete(host);
  }

  noteExchange(host: string, hasSucceeded: boolean): void {
    if (hasSucceeded) this.#failedExchanges.delete(host);
    else put(this.#failedExchanges, host, (this.#failedExchanges.get(host) ?? 0) + 1);
  }

  /** The member died or returned, so earlier observations are obsolete. */
  forget(host: string): void {
    this.#streamOnly.delete(host);
    this.#failedExchanges.delete(host);
  }

  noteUnsealed(host: string, now: number): void {
    put(this.#unsealed, host, extended(this.#unsealed.get(host), now, UNDECRYPTED_MS_MAX));
  }

  noteConflict(node: string, host: string, now: number): void {
    const key = `${node} ${host}`;
    const span = extended(this.#conflicts.get(key), now, CONFLICT_MS_MAX);
    put(this.#conflicts, key, { ...span, node, host });
  }

  /** The other host that has begun to use this name just now. Undefined if there is none. */
  newHostOf(node: string, now: number): string | undefined {
    const isNew = (each: Span & { readonly node: string }) =>
      each.node === node && now - each.first < CONFLICT_MS_MIN;
    return [...this.#conflicts.values()].findLast(isNew)?.host;
  }

  /** `isAlive` returns whether a member at this address answers. */
  list(now: number, isAlive: (host: string) => boolean): readonly GossipProblem[] {
    const found: GossipProblem[] = [];
    for (const [host, answers] of this.#streamOnly) {
      if (answers >= STREAM_ONLY_ANSWERS && isAlive(host)) found.push({ kind: "udp", host });
    }
    for (const [host, failures] of this.#failedExchanges) {
      const isOpen = !this.#streamOnly.has(host) && !this.#unsealed.has(host);
      if (failures >= FAILED_EXCHANGES && isOpen && isAlive(host)) {
        found.push({ kind: "tcp", host });
      }
    }
    for (const [host, { last, count }] of this.#unsealed) {
      const isNow = now - last <= UNDECRYPTED_MS_MAX;
      if (isNow && count >= UNDECRYPTED_PACKETS) found.push({ kind: "key", host, packets: count });
    }
    for (const { node, host, first, last } of this.#conflicts.values()) {
      const isNow = now - last <= CONFLICT_MS_MAX;
      if (isNow && last - first >= CONFLICT_MS_MIN) found.push({ kind: "name", host, node });
    }
    return found;
  }
}

function put<V>(map: Map<string, V>, key: string, value: V): void {
  if (map.size >= HOSTS_MAX && !map.has(key)) map.clear();
  map.set(key, value);
}

/** Counts one more in a row. After a pause, counting starts again. */
function extended(before: Span | undefined, now: number, pauseMsMax: number): Span {
  if (before === undefined || now - before.last > pauseMsMax) {
    return { first: now, last: now, count: 1 };
  }
  return { first: before.first, last: now, count: before.count + 1 };
}
