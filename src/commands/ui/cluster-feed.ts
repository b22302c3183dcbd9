/**
 * Sends the cluster's state to the open pages. It asks the daemon for all pages together, and not at all while no page is
 * open.
 */

import type { Clock, Timer } from "../../base/clock.ts";
import { defined } from "../../base/data/defined.ts";
import { messageOf } from "../../base/errors.ts";
import type { OverviewAnswer } from "../../daemon/api/weft/reports/overview-answer.ts";
import type { StatsAnswer } from "../../daemon/api/weft/reports/stats-answer.ts";
import { HISTORY_STEP_MS } from "../../shared/mesh/traffic-history.ts";
import { withOutputs } from "./cause-outputs.ts";
import { countersOf, isRequestKey } from "./request-counts.ts";
import {
  applyChange,
  type ByID,
  type Carried,
  type ClusterUsage,
  differences,
  type FeedMessage,
  NO_USAGE,
  type TrafficStep,
  type UIChange,
  type UIState,
} from "./ui-state.ts";

const OVERVIEW_PERIOD_MS = 1_000;
const USAGE_PERIOD_MS = 5_000;
/** The longest time between two answers for which the traffic in between counts as known. */
const READING_GAP_MS_MAX = 8_000;

type Listener = (message: FeedMessage) => void;
type Counters = OverviewAnswer["Traffic"];

export interface ClusterFeedComponents {
  readonly clock: Clock;
  readonly ask: (path: string) => Promise<unknown>;
  /** Whether the page may show logs. False with `--no-logs`. */
  readonly showsLogs: boolean;
}

export class ClusterFeed {
  readonly #components: ClusterFeedComponents;
  readonly #listeners = new Set<Listener>();
  #state: UIState | undefined;
  #counters: Counters = {};
  /** Why the last request for the overview failed. */
  #problem: string | undefined;
  #usage: ClusterUsage | undefined;
  #polling: AbortController | undefined;

  constructor(components: ClusterFeedComponents) {
    this.#components = components;
  }

  /** Sends the state, then each change. Returns a function that ends this. */
  follow(listener: Listener): () => void {
    this.#listeners.add(listener);
    if (this.#state !== undefined) listener({ kind: "state", state: this.#state });
    if (this.#problem !== undefined) listener({ kind: "problem", message: this.#problem });
    if (this.#usage !== undefined) listener({ kind: "usage", usage: this.#usage });
    if (this.#listeners.size === 1) this.#start();
    return () => {
      this.#listeners.delete(listener);
      if (this.#listeners.size > 0) return;
      this.#polling?.abort();
      // Without a state, the next request asks for the history that the nodes have kept.
      this.#state = this.#problem = this.#usage = undefined;
    };
  }

  #start(): void {
    this.#polling = new AbortController();
    const { signal } = this.#polling;
    const { clock } = this.#components;
    repeat(clock, OVERVIEW_PERIOD_MS, signal, () => this.#readOverview(signal));
    repeat(clock, USAGE_PERIOD_MS, signal, () => this.#readUsage(signal));
  }

  async #readOverview(signal: AbortSignal): Promise<void> {
    try {
      const path = `/weft/overview${this.#state === undefined ? "?history=true" : ""}`;
      const { ask, showsLogs } = this.#components;
      const overview = (await ask(path)) as OverviewAnswer;
      const Services = showsLogs ? await withOutputs(overview.Services, ask) : overview.Services;
      if (signal.aborted) return;
      this.#problem = undefined;
      this.#take({ ...overview, Services });
    } catch (error) {
      if (signal.aborted) return;
      this.#problem = messageOf(error);
      this.#counters = {};
      this.#publish({ kind: "problem", message: this.#problem });
    }
  }

  async #readUsage(signal: AbortSignal): Promise<void> {
    const usage = await this.#components
      .ask("/weft/stats")
      .then((answer) => usageOf(answer as StatsAnswer))
      .catch((error: unknown) => ({ ...NO_USAGE, problem: messageOf(error) }));
    if (signal.aborted) return;
    this.#usage = usage;
    this.#publish({ kind: "usage", usage });
  }

  #take(overview: OverviewAnswer): void {
    const before = this.#state;
    const counters = countersOf(overview);
    const earlier = this.#counters;
    this.#counters = counters;
    const now = stateOf(overview, this.#components.showsLogs);
    if (before === undefined) {
      this.#state = now;
      return this.#publish({ kind: "state", state: now });
    }
    // Another leader's clock can be behind.
    const isNext = now.at > before.at && now.at - before.at <= READING_GAP_MS_MAX;
    const isKnown = isNext && isComplete(earlier, overview) && isComplete(counters, overview);
    const change: UIChange = {
      at: overview.At,
      ...differing("nodes", before.nodes, now.nodes),
      ...differing("services", before.services, now.services),
      ...differing("tasks", before.tasks, now.tasks),
      ...differing("releases", before.releases, now.releases),
      ...replaced("upkeep", before, now),
      ...replaced("marks", before, now),
      silentNodes: now.silentNodes,
      carried: isKnown ? carriedSince(earlier, counters) : null,
    };
    this.#state = applyChange(before, change);
    this.#publish({ kind: "change", change });
  }

  #publish(message: FeedMessage): void {
    for (const listener of this.#listeners) listener(message);
  }
}

/** Runs the work once in each period until the signal. Slow work is followed by a pause of a quarter period. */
function repeat(clock: Clock, periodMs: number, signal: AbortSignal, work: () => Promise<void>) {
  let timer: Timer | undefined;
  const run = async () => {
    const startedAt = clock.monotonic();
    await work();
    const restMs = Math.max(periodMs / 4, periodMs - (clock.monotonic() - startedAt));
    if (!signal.aborted) timer = clock.timer("cluster feed", restMs, () => void run());
  };
  signal.addEventListener("abort", () => timer?.cancel());
  void run();
}

function usageOf({ Nodes, Services, Tasks }: StatsAnswer): ClusterUsage {
  return { nodes: byID(Nodes), services: byID(Services), tasks: byID(Tasks) };
}

function differing<Name extends "nodes" | "services" | "tasks" | "releases">(
  name: Name,
  before: UIState[Name],
  after: UIState[Name],
): Partial<UIChange> {
  const changes = differences<unknown>(before, after);
  return changes === undefined ? {} : { [name]: changes };
}

/** The whole field, if it has changed. */
function replaced(name: "upkeep" | "marks", before: UIState, after: UIState): Partial<UIChange> {
  return JSON.stringify(before[name]) === JSON.stringify(after[name])
    ? {}
    : { [name]: after[name] };
}

function stateOf(overview: OverviewAnswer, showsLogs: boolean): UIState {
  const {
    At,
    Nodes,
    Services,
    Tasks,
    Releases = {},
    Maintenance = [],
    Snapshots,
    Marks,
    Traffic,
  } = overview;
  return {
    at: At,
    openedAt: At,
    nodes: byID(Nodes),
    services: byID(Services),
    tasks: byID(Tasks),
    releases: Releases,
    upkeep: { maintenance: Maintenance, ...defined({ snapshots: Snapshots }) },
    marks: Marks,
    silentNodes: Nodes.map(({ ID }) => ID).filter((id) => !(id in Traffic)),
    steps: isComplete(Traffic, overview) ? stepsOf(overview) : [],
    rates: null,
    showsLogs,
  };
}

/** Whether the counters are those of the whole cluster. A node that is down has no clients. */
function isComplete(counters: Counters, { Nodes }: OverviewAnswer): boolean {
  return Nodes.every(({ ID, State }) => ID in counters || State === "down");
}

/** The history's steps, and those without traffic, which it leaves out. Before its first step, the daemons may not have run. */
function stepsOf({ At, History = [] }: OverviewAnswer): readonly TrafficStep[] {
  const byTime = new Map(History.map((step) => [step.At, step.Ports]));
  const steps: TrafficStep[] = [];
  for (let at = History[0]?.At ?? At; at < At; at += HISTORY_STEP_MS) {
    steps.push({ at, countedMs: Math.min(HISTORY_STEP_MS, At - at), ports: byTime.get(at) ?? {} });
  }
  return steps;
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
      // A proxy outlives its daemon, and its counts are missing while it does not answer.
      const first = isRequestKey(port) ? [connections, bytes] : [];
      const [connectionsBefore = 0, bytesBefore = 0] = earlier[port] ?? first;
      const sum = carried[port] ?? [0, 0];
      sum[0] += Math.max(0, connections - connectionsBefore);
      sum[1] += Math.max(0, bytes - bytesBefore);
      if (sum[0] > 0 || sum[1] > 0) carried[port] = sum;
    }
  }
  return carried;
}
