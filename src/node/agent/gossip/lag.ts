/**
 * Measures how far this node is behind each other one, from the digests in the answers to its pings, and decides when an
 * exchange repairs a difference. Announcements on their way cause short differences, which do not count.
 */
import type { DigestComparison } from "../../gossip/endpoint-book.ts";

/** A longer difference with one node is repaired by an exchange. */
const DIFFERS_MS_MAX = 2_000;
/**
 * Differences with this many nodes in a row cause an exchange as well. In a large cluster the same node answers again
 * only after minutes.
 */
const DIFFERENCES_IN_A_ROW_MAX = 8;
/** The pause between repairs. An exchange has some hundred bytes for each node. */
const REPAIR_MS = 1_000;

export interface Lag extends DigestComparison {
  /** Monotonic milliseconds of the answer. */
  readonly at: number;
  readonly differsSince: number | undefined;
}

export class GossipLag {
  readonly #lags = new Map<string, Lag>();
  #differencesInARow = 0;
  #repairedAt = Number.NEGATIVE_INFINITY;

  of(node: string): Lag | undefined {
    return this.#lags.get(node);
  }

  /** Forgets nodes that are no members any more. */
  keep(nodes: ReadonlySet<string>): void {
    for (const node of this.#lags.keys()) if (!nodes.has(node)) this.#lags.delete(node);
  }

  /** Whether this node should exchange everything with the other one. */
  note(node: string, comparison: DigestComparison, now: number): boolean {
    const isSame = comparison.agrees && comparison.lag === 0;
    const before = this.#lags.get(node)?.differsSince;
    const differsSince = isSame ? undefined : (before ?? now);
    this.#lags.set(node, { ...comparison, at: now, differsSince });
    this.#differencesInARow = isSame ? 0 : this.#differencesInARow + 1;
    if (differsSince === undefined || now - this.#repairedAt < REPAIR_MS) return false;
    const isOld = now - differsSince >= DIFFERS_MS_MAX;
    if (!isOld && this.#differencesInARow < DIFFERENCES_IN_A_ROW_MAX) return false;
    this.#differencesInARow = 0;
    this.#repairedAt = now;
    return true;
  }
}
