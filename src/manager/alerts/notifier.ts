/** The leader's two loops for `weft notify`: one finds and posts messages, and one fetches the heartbeat's URL. */
import { isDeepStrictEqual } from "node:util";
import { type Clock, delay } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";
import type { Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import {
  type AlertState,
  alertStateIn,
  type Message,
  notifySettingsIn,
  putAlertState,
} from "../store/records/alert-records.ts";
import type { Snapshot, Store } from "../store/store.ts";
import { alertStep, firstState, type Sighting } from "./alert-step.ts";

/** The pause between two looks at the cluster. Each is followed by one request at most. */
export const LOOK_MS = 10_000;
export const HEARTBEAT_MS = 60_000;

export interface NotifierComponents {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Logger;
  /** Finds the problems, and the releases that have failed since `sinceMs`. */
  readonly look: (snapshot: Snapshot, sinceMs: number) => Sighting;
  readonly call: (url: string, message: Message | undefined, signal: AbortSignal) => Promise<void>;
}

export class Notifier implements Startable {
  readonly #components: NotifierComponents;
  readonly #log: Logger;
  readonly #ended = new AbortController();
  /** By URL, the reason why its last request has failed. */
  readonly #failures = new Map<string, string>();
  /** The state of the alerts. The store has a copy for the next leader, but a full disk must not silence the message about it. */
  #state: AlertState | undefined;
  #loops: Promise<unknown> | undefined;

  constructor(components: NotifierComponents) {
    this.#components = components;
    this.#log = components.log.child("notify");
  }

  start(): void {
    this.#state = alertStateIn(this.#components.store.view());
    this.#loops = Promise.all([
      this.#repeat("alerts", LOOK_MS, () => this.#alert()),
      this.#repeat("heartbeat URL", HEARTBEAT_MS, () => this.#beat()),
    ]);
  }

  async stop(): Promise<void> {
    this.#ended.abort();
    await this.#loops;
  }

  /** The error of this leader's last request to the URL. Undefined unless that has failed. */
  failureOf(url: string): string | undefined {
    return this.#failures.get(url);
  }

  /** Runs the pass in each period. The first pass waits too, because the nodes have yet to find a new leader. */
  async #repeat(name: string, periodMs: number, pass: () => Promise<void>): Promise<void> {
    const { signal } = this.#ended;
    for (let pauseMs = LOOK_MS; !signal.aborted; pauseMs = periodMs) {
      try {
        await delay(this.#components.clock, name, pauseMs, signal);
        await pass();
      } catch (error) {
        if (!signal.aborted) this.#log.error("cannot look for problems", { error });
      }
    }
  }

  async #beat(): Promise<void> {
    const { heartbeat } = notifySettingsIn(this.#components.store.view());
    if (heartbeat !== undefined) await this.#call(heartbeat, undefined);
  }

  async #alert(): Promise<void> {
    const { store, clock, look } = this.#components;
    const snapshot = store.view();
    const { receiver } = notifySettingsIn(snapshot);
    if (receiver === undefined) return;
    const { url, sinceMs } = receiver;
    const before = this.#state?.sinceMs === sinceMs ? this.#state : firstState(sinceMs);
    const state = alertStep(before, look(snapshot, sinceMs), clock.now());
    await this.#keep(state);
    const [message, ...outbox] = state.outbox;
    if (message !== undefined && (await this.#call(url, message)))
      await this.#keep({ ...state, outbox });
  }

  async #keep(state: AlertState): Promise<void> {
    const { store } = this.#components;
    this.#state = state;
    if (isDeepStrictEqual(alertStateIn(store.view()), state)) return;
    try {
      await store.update((tx) => {
        if (notifySettingsIn(tx).receiver?.sinceMs === state.sinceMs) putAlertState(tx, state);
      });
    } catch (error) {
      this.#log.warn("the state of the alerts is not stored", { error });
    }
  }

  /** Sends one request, and resolves with whether the receiver has accepted it. */
  async #call(url: string, message: Message | undefined): Promise<boolean> {
    const { signal } = this.#ended;
    try {
      await this.#components.call(url, message, signal);
      this.#failures.delete(url);
      return true;
    } catch (error) {
      signal.throwIfAborted();
      const what = message === undefined ? "the heartbeat has failed" : "a message is sent later";
      if (!this.#failures.has(url)) this.#log.warn(what, { error });
      this.#failures.set(url, messageOf(error));
      return false;
    }
  }
}
