/** The state of the page, as the server sends it and the page keeps it. Pure; both sides use this file. */

import type {
  OverviewMark,
  OverviewNode,
  OverviewRelease,
  OverviewService,
  OverviewSnapshots,
  OverviewTask,
} from "../../daemon/api/weft/reports/overview-answer.ts";
import type { StatsAnswer, Usage } from "../../daemon/api/weft/reports/stats-answer.ts";
import type { WhyCause } from "../../daemon/api/weft/reports/why-answer.ts";
import { HISTORY_STEP_MS, HISTORY_STEPS } from "../../shared/mesh/traffic-history.ts";

export type ByID<T> = Readonly<Record<string, T>>;

/** Connections, and bytes in both directions. */
export type Carried = readonly [connections: number, bytes: number];

export interface TrafficStep {
  /** When it began, in milliseconds since the epoch. */
  readonly at: number;
  /** The part of its time in which the traffic was counted. */
  readonly countedMs: number;
  /** The traffic by port, as "tcp/8080". */
  readonly ports: ByID<Carried>;
}

/** A service of the page. Its causes have log lines if the page may show logs. */
export interface UIService extends OverviewService {
  readonly Causes: readonly WhyCause[];
}

/** The settings that a service's panel shows, with one line of text for each item. */
export type ServiceSetup = Readonly<
  Record<"networks" | "mounts" | "constraints" | "certificates" | "clients", readonly string[]>
>;

/** The maintenance and the snapshots of the cluster. */
export interface Upkeep {
  /** The names of the stacks in maintenance. */
  readonly maintenance: readonly string[];
  /** The state of the snapshots. Absent while snapshots are disabled. */
  readonly snapshots?: OverviewSnapshots;
}

export interface UIState {
  readonly at: number;
  /** When the first of the open pages was opened. Requests are counted from then on. */
  readonly openedAt: number;
  readonly nodes: ByID<OverviewNode>;
  readonly services: ByID<UIService>;
  readonly tasks: ByID<OverviewTask>;
  /** The newest release of each stack, by the stack's name. */
  readonly releases: ByID<OverviewRelease>;
  readonly upkeep: Upkeep;
  readonly marks: readonly OverviewMark[];
  /** The IDs of the nodes that did not answer the last request for their traffic. */
  readonly silentNodes: readonly string[];
  /** The traffic of the last 15 minutes. A time without a step is unknown. */
  readonly steps: readonly TrafficStep[];
  /** The traffic per second, by port. Null while the traffic is unknown. */
  readonly rates: ByID<Carried> | null;
  /** Whether the page may show logs. False with `--no-logs`. */
  readonly showsLogs: boolean;
}

/** One second's difference. A removed object is null. */
export interface UIChange {
  readonly at: number;
  readonly nodes?: ByID<OverviewNode | null>;
  readonly services?: ByID<UIService | null>;
  readonly tasks?: ByID<OverviewTask | null>;
  readonly releases?: ByID<OverviewRelease | null>;
  readonly upkeep?: Upkeep;
  readonly marks?: readonly OverviewMark[];
  readonly silentNodes: readonly string[];
  /** Traffic of the ports since the last change. Null if it is unknown. */
  readonly carried: ByID<Carried> | null;
}

/** A message of the stream. */
export type FeedMessage =
  | { readonly kind: "state"; readonly state: UIState }
  | { readonly kind: "change"; readonly change: UIChange }
  | { readonly kind: "problem"; readonly message: string }
  | { readonly kind: "usage"; readonly usage: ClusterUsage };

/** CPU and memory. After a failed measurement it has only the problem, so that no outdated figure stays. */
export interface ClusterUsage {
  readonly nodes: ByID<StatsAnswer["Nodes"][number]>;
  readonly services: ByID<Usage>;
  readonly tasks: ByID<Usage & { readonly MemoryLimitBytes?: number }>;
  readonly problem?: string;
}

export const NO_USAGE: ClusterUsage = { nodes: {}, services: {}, tasks: {} };

export interface LogLine {
  /** The line's source. `system` is an error of the daemon that reads the log. */
  readonly stream: "stdout" | "stderr" | "system";
  /** The line's time, as RFC 3339. Empty for `system`. */
  readonly time: string;
  readonly text: string;
  /** The task that has printed the line. Only a service's log has it. */
  readonly taskID?: string;
}

/** A message of a log. The last one is an `end`. */
export type LogMessage =
  | { readonly kind: "open" }
  | { readonly kind: "line"; readonly line: LogLine }
  /** The server waits before it reads further lines, because they arrive too fast. */
  | { readonly kind: "pause" }
  | LogEnd;

export interface LogEnd {
  readonly kind: "end";
  readonly reason: string;
  /** Another attempt would end in the same way. */
  readonly isFinal: boolean;
}

export function applyChange(state: UIState, change: UIChange): UIState {
  const { at, carried, silentNodes } = change;
  const countedMs = at - state.at;
  return {
    ...state,
    at,
    silentNodes,
    nodes: patched(state.nodes, change.nodes),
    services: patched(state.services, change.services),
    tasks: patched(state.tasks, change.tasks),
    releases: patched(state.releases, change.releases),
    upkeep: change.upkeep ?? state.upkeep,
    marks: change.marks ?? state.marks,
    steps: carried === null ? state.steps : withCarried(state.steps, at, countedMs, carried),
    rates: carried && smoothed(state.rates ?? {}, carried, Math.max(0.5, countedMs / 1_000)),
  };
}

/**
 * The weight of the newest second. With it, a rate follows the traffic within about three seconds and does not flicker.
 */
const NEWEST_WEIGHT = 0.4;
const RATE_MIN = 0.05;

function smoothed(rates: ByID<Carried>, carried: ByID<Carried>, seconds: number): ByID<Carried> {
  const next: Record<string, Carried> = {};
  for (const port of new Set([...Object.keys(rates), ...Object.keys(carried)])) {
    const before = rates[port] ?? carried[port]?.map((sum) => sum / seconds) ?? [];
    const [connections = 0, bytes = 0] = [0, 1].map((field) => {
      const now = (carried[port]?.[field] ?? 0) / seconds;
      return now * NEWEST_WEIGHT + (before[field] ?? 0) * (1 - NEWEST_WEIGHT);
    });
    if (connections > RATE_MIN || bytes > 1) next[port] = [connections, bytes];
  }
  return next;
}

/** Applies the changes. Without any it returns the same object, so that the page draws only what changed. */
function patched<T>(all: ByID<T>, changes: ByID<T | null> | undefined): ByID<T> {
  if (changes === undefined) return all;
  const next = { ...all };
  for (const [id, value] of Object.entries(changes)) {
    if (value === null) delete next[id];
    else next[id] = value;
  }
  return next;
}

export function differences<T>(before: ByID<T>, after: ByID<T>): ByID<T | null> | undefined {
  const changes: Record<string, T | null> = {};
  for (const [id, value] of Object.entries(after)) {
    if (JSON.stringify(before[id]) !== JSON.stringify(value)) changes[id] = value;
  }
  for (const id of Object.keys(before)) if (!(id in after)) changes[id] = null;
  return Object.keys(changes).length === 0 ? undefined : changes;
}

function withCarried(
  steps: readonly TrafficStep[],
  now: number,
  countedMs: number,
  carried: ByID<Carried>,
): readonly TrafficStep[] {
  const at = now - (now % HISTORY_STEP_MS);
  const last = steps.at(-1);
  const isSame = last?.at === at;
  const earlier = (isSame ? steps.slice(0, -1) : steps).filter(
    (step) => step.at > at - HISTORY_STEPS * HISTORY_STEP_MS,
  );
  const before = isSame ? last : { countedMs: 0, ports: {} };
  return [
    ...earlier,
    { at, countedMs: before.countedMs + countedMs, ports: summed(before.ports, carried) },
  ];
}

function summed(one: ByID<Carried>, other: ByID<Carried>): ByID<Carried> {
  const sums: Record<string, Carried> = { ...one };
  for (const [port, [connections, bytes]] of Object.entries(other)) {
    const [before, bytesBefore] = sums[port] ?? [0, 0];
    sums[port] = [before + connections, bytesBefore + bytes];
  }
  return sums;
}
