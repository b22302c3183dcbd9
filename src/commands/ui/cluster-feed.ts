/**
 * Sends the cluster's state to the open pages. It asks the daemon once a second for all pages together, and not at all
 * while no page is open.
 */

import type { Clock, Timer } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";
import type { OverviewAnswer } from "../../daemon/api/weft/overview-answer.ts";
import {
  applyChange,
  type ByID,
  type Carried,
  differences,
  type FeedMessage,
  type TrafficStep,
  type UIChange,
  type UIState,
} from "./ui-state.ts";

const POLL_MS = 1_000;

type Listener = (message: FeedMessage) => void;
type Counters = OverviewAnswer["Traffic"];

export interface ClusterFeedComponents {
  readonly clock: Clock;
  readonly ask: (path: string) => Promise<unknown>;
}

export class ClusterFeed {
  readonly #components: ClusterFeedComponents;
  readonly #listeners = new Set<Listener>();
  #state: UIState | undefined;
  #counters: Counters = {};
  #timer: Timer | undefined;
  #isPolling = false;

  constructor(components: ClusterFeedComponents) {
    this.#components = components;
  }

  /** Sends the state, then each change. Returns a function that ends this. */
  follow(listener: Listener): () => void {
    this.#listeners.add(listener);
    if (this.#state !== undefined) listener({ kind: "state", state: this.#state });
    if (this.#listeners.size === 1) void this.#poll();
    return () => {
      this.#listeners.delete(listener);
      if (this.#listeners.size > 0) return;
      this.#timer?.cancel();
      // Without a state, the next request asks for the history that the nodes have kept.
      this.#state = undefined;
    };
  }

  async #poll(): Promise<void> {
    if (this.#isPolling) return;
    this.#isPolling = true;
    const { clock, ask } = this.#components;
    const startedAt = clock.monotonic();
    try {
      const path = `/weft/overview${this.#state === undefined ? "?history=true" : ""}`;
      const overview = (await ask(path)) as OverviewAnswer;
      if (this.#listeners.size > 0) this.#take(overview);
    } catch (error) {
      this.#publish({ kind: "problem", message: messageOf(error) });
    }
    this.#isPolling = false;
    if (this.#listeners.size === 0) return;
    const restMs = Math.max(POLL_MS / 4, POLL_MS - (clock.monotonic() - startedAt));
    this.#timer = clock.timer("overview", restMs, () => void this.#poll());
  }

  #take(overview: OverviewAnswer): void {
    const before = this.#state;
    const carried = carriedSince(this.#counters, overview.Traffic);
    this.#counters = overview.Traffic;
    if (before === undefined) {
      this.#state = stateOf(overview);
      return this.#publish({ kind: "state", state: this.#state });
    }
    const now = stateOf(overview);
    const change: UIChange = {
      at: overview.At,
      ...differing("nodes", before.nodes, now.nodes),
      ...differing("services", before.services, now.services),
      ...differing("tasks", before.tasks, now.tasks),
      ...(JSON.stringify(before.marks) === JSON.stringify(now.marks) ? {} : { marks: now.marks }),
      carried,
    };
    this.#state = applyChange(before, change);
    this.#publish({ kind: "change", change });
  }

  #publish(message: FeedMessage): void {
    for (const listener of this.#listeners) listener(message);
  }
}

function differing<Name extends "nodes" | "services" | "tasks">(
  name: Name,
  before: UIState[Name],
  after: UIState[Name],
): Partial<UIChange> {
  const changes = differences<unknown>(before, after);
  return changes === undefined ? {} : { [name]: changes };
}

function stateOf({ At, Nodes, Services, Tasks, Marks, History = [] }: OverviewAnswer): UIState {
  return {
    at: At,
    nodes: byID(Nodes),
    services: byID(Services),
    tasks: byID(Tasks),
    marks: Marks,
    steps: History.map((step): TrafficStep => ({ at: step.At, ports: step.Ports })),
    rates: {},
  };
}

function byID<T extends { readonly ID: string }>(all: readonly T[]): ByID<T> {
  return Object.fromEntries(all.map((one) => [one.ID, one]));
}

/**
 * The traffic of each port between two readings of the nodes' counters. A restarted daemon counts from 0 again. A node
 * without an earlier reading is left out.
 */
export function carriedSince(before: Counters, now: Counters): ByID<Carried> {
  const carried: Record<string, [number, number]> = {};
  for (const [nodeID, ports] of Object.entries(now)) {
    const earlier = before[nodeID];
    if (earlier === undefined) continue;
    for (const [port, [connections, bytes]] of Object.entries(ports)) {
      const [connectionsBefore, bytesBefore] = earlier[port] ?? [0, 0];
      const sum = carried[port] ?? [0, 0];
      sum[0] += Math.max(0, connections - connectionsBefore);
      sum[1] += Math.max(0, bytes - bytesBefore);
      if (sum[0] > 0 || sum[1] > 0) carried[port] = sum;
    }
  }
  return carried;
}
