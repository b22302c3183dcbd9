/**
 * Asks the other managers whether they take part in the cluster. Only the leader asks. Data from a manager does not
 * prove it: etcd keeps its connections alive while its disk hangs, or while its manager cannot open the store.
 */
import { type Clock, delay, type Timer, within } from "../../base/clock.ts";
import type { Startable } from "../../base/lifecycle.ts";
import type { ManagerStore } from "./manager-store.ts";
import type { OtherManagers } from "./other-managers.ts";

/** The pause between two questions to a manager that takes part. Each costs a TLS handshake. */
const PERIOD_MS = 10_000;
/** The interval at which due questions are sent. */
const TICK_MS = 1_000;
/** The time for a manager to read the newest revision from the quorum. A slow disk may take seconds. */
const FOLLOW_MS_MAX = 10_000;
const RETRY_MS = 200;

/** The answer of a manager: whether its store gets the cluster's newest revision in time. */
export async function follows(own: ManagerStore, clock: Clock): Promise<boolean> {
  const until = clock.monotonic() + FOLLOW_MS_MAX;
  for (let leftMs = FOLLOW_MS_MAX; leftMs > 0; leftMs = until - clock.monotonic()) {
    if (own.store !== undefined) {
      const refreshed = own.replicated?.refresh(leftMs) ?? Promise.resolve();
      if (await within(clock, leftMs, refreshed).catch(() => false)) return true;
    }
    await delay(clock, "follows", RETRY_MS);
  }
  return false;
}

export interface ParticipationInit {
  readonly others: Pick<OtherManagers, "nodeIDs" | "lost" | "call">;
  readonly clock: Clock;
}

export class Participation implements Startable {
  readonly #init: ParticipationInit;
  readonly #absent = new Set<string>();
  /** The time of the next question to each manager. Infinite while one is open. */
  readonly #dueAt = new Map<string, number>();
  #timer: Timer | undefined;

  constructor(init: ParticipationInit) {
    this.#init = init;
  }

  /** Whether that manager has answered that it does not follow the cluster's changes. */
  isAbsent(nodeID: string): boolean {
    return this.#absent.has(nodeID);
  }

  start(): void {
    const { others, clock } = this.#init;
    this.#timer = clock.timer("participation", TICK_MS, () => {
      const { nodeIDs, lost } = others;
      for (const nodeID of nodeIDs) {
        const isDue = (this.#dueAt.get(nodeID) ?? 0) <= clock.monotonic();
        if (isDue && !lost.includes(nodeID)) void this.#ask(nodeID);
      }
      this.start();
    });
  }

  async stop(): Promise<void> {
    this.#timer?.cancel();
  }

  async #ask(nodeID: string): Promise<void> {
    const { others, clock } = this.#init;
    this.#dueAt.set(nodeID, Number.POSITIVE_INFINITY);
    // Without an answer, only the data from its etcd counts.
    const answer = await others.call(nodeID, "follows", {}).catch(() => undefined);
    const isAbsent = answer?.follows === false;
    if (isAbsent) this.#absent.add(nodeID);
    else this.#absent.delete(nodeID);
    this.#dueAt.set(nodeID, clock.monotonic() + (isAbsent ? 0 : PERIOD_MS));
  }
}
