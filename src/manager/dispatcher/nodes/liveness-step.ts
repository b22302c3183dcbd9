/**
 * Decides whether one node is alive, as a pure function from state and event to the next state and effects. If no heartbeat
 * arrives within `graceMs`, the manager probes the node's endpoints. If none answers, the node is suspected. So is a
 * node whose keeper hangs. Otherwise only its daemon is away, and the node keeps its tasks for as long as they answer.
 *
 *     alive ── no frame for graceMs, or dead in the gossip and no heartbeat on request ──▶ silent
 *     awaited ── no frame for patienceMs, or dead in the gossip ──▶ silent
 *     silent ── an endpoint answers ──▶ unknown
 *     silent, unknown ── no endpoint answers, or the keeper hangs ──▶ suspected
 *     suspected ── no sign of life for patienceMs, or no task is left ──▶ down
 *     suspected, down ── its host answers again ──▶ awaited
 *     any ── a frame arrives ──▶ alive
 *
 * An `awaited` node has time to connect, because it has just joined, this manager has just begun to lead, or a network
 * partition has ended. A `suspected` node loses its clients at once. It may only be paused, so it keeps its tasks until it
 * is `down`. In both phases the node is unreachable. `failure-times.ts` has the times.
 */
import { isDeepStrictEqual } from "node:util";
import { unreachable } from "../../../base/assert.ts";
import type { TaskID } from "../../../base/ids.ts";
import { PROBE_TIMEOUT_MS } from "../../../base/net/endpoint-probe.ts";
import {
  DEAD_RECONNECT_MS,
  EARLY_ANSWERS_MS,
  HEARTBEAT_ANSWER_MS,
  HUNG_MS,
  LATE_PERIODS,
  PROBE_PAUSE_MS_MAX,
  REJOIN_MS_MAX,
  SUSPICION_MS_MIN,
} from "../../../shared/cluster/nodes/failure-times.ts";
import { STATUS_MESSAGES } from "../../../shared/cluster/stored-texts.ts";
import type { EndpointEvidence } from "../mesh/endpoint-state.ts";
import type { HeartbeatTiming } from "./heartbeat.ts";
import { type ProbeAnswers } from "./probe-round.ts";
import { nextExpiry, withoutEnded, withoutExpired, withSuspected } from "./suspicions.ts";

/**
 * The time from the gossip's suspicion to the first probe of the endpoints, if the node has not sent the requested heartbeat. The
 * probes finish 50 ms before gossip can declare the node dead.
 */
const EARLY_PROBE_MS = SUSPICION_MS_MIN - PROBE_TIMEOUT_MS - 50;
const NEVER = Number.POSITIVE_INFINITY;

export type Absence =
  /** The daemon does not answer. `lostTasks` is set after `patienceMs`: see `NodeStatus`. */
  | { readonly kind: "unknown"; readonly message: string; readonly lostTasks?: readonly TaskID[] }
  | { readonly kind: "down"; readonly message: string };

/** Times are milliseconds of `LivenessWorld.now`. Infinite ones are not set. */
export interface Liveness extends EndpointEvidence {
  readonly phase: "alive" | "awaited" | "silent" | "unknown" | "suspected" | "down";
  /** The last frame, or the beginning of this manager's watch. */
  readonly lastFrameAt: number;
  /** The last answer to a probe. */
  readonly answeredAt: number;
  /** The message with which a suspected node becomes down. */
  readonly downMessage: string;
  /** When the session of a living node ended. Its last frame may be a whole period older. */
  readonly closedAt: number;
  /** When this manager requested a heartbeat that has not come. */
  readonly requestedAt: number;
  /** The node counts as silent from then on, because the gossip has declared it dead. */
  readonly deadAt: number;
  /** The state `ready` from the previous leader holds until then. */
  readonly doubtAt: number;
  readonly probeAt: number;
  /** A node that is down is probed until then, and for as long as tasks wait for it. */
  readonly retryUntil: number;
  readonly round: Round | undefined;
  /** The keeper has ignored its last question, so the kernel's answers do not count. */
  readonly isHung: boolean;
}

/** Probes of all of a node's endpoints. */
interface Round {
  readonly startedAt: number;
  /** The round began at the gossip's suspicion. Its answers are kept, and count only if the node becomes silent. */
  readonly isEarly: boolean;
  readonly answers?: ProbeAnswers;
}

export interface LivenessWorld {
  /** Monotonic time, without the time that this process has lost. */
  readonly now: number;
  readonly timing: HeartbeatTiming;
  /** Whether this manager's kernel has the mesh, and so a route to endpoints. */
  readonly hasMesh: () => boolean;
  /** Whether tasks of the node wait for it before they are replaced. */
  readonly isWaitedFor: () => boolean;
  /** Whether the node has reported that none of its tasks runs on. Its silence then needs no patience. */
  readonly hasNoTasksLeft: () => boolean;
}

export type LivenessEvent =
  | { readonly kind: "tick" }
  /** The gossip suspects the node, or has declared it dead. */
  | { readonly kind: "gossip suspects" | "dead" }
  /** The session has ended with the node's daemon, and perhaps with its host. */
  | { readonly kind: "closed" }
  /** Another node has connected, so this manager may have been cut off itself. */
  | { readonly kind: "peer connected" }
  /** The store has the states of the node's tasks from its present session. */
  | { readonly kind: "reported" }
  | { readonly kind: "keeper asked"; readonly isHung: boolean }
  | { readonly kind: "probed"; readonly startedAt: number; readonly answers: ProbeAnswers };

export type LivenessEffect =
  | { readonly kind: "request heartbeat" }
  | { readonly kind: "probe"; readonly startedAt: number }
  /** The `EndpointEvidence` has changed. */
  | { readonly kind: "evidence" }
  | { readonly kind: "absence"; readonly absence: Absence }
  /** The node is unreachable, and answers again. The `lost` endpoints do not, as after a boot. */
  | { readonly kind: "returned"; readonly lost: ReadonlySet<TaskID> };

export interface LivenessStep {
  readonly state: Liveness;
  readonly effects: readonly LivenessEffect[];
}

/** `ready` is an awaited node that the previous leader has stored as ready. */
export type Beginning = "alive" | "awaited" | "ready" | "unreachable" | "hung";

/** The facts that a watch takes over from the one before, or from the previous leader. */
export interface Known extends Partial<EndpointEvidence> {
  readonly isSuspected?: boolean;
}

const FIRST_PHASE = {
  alive: "alive",
  awaited: "awaited",
  ready: "awaited",
  unreachable: "down",
  hung: "down",
} as const;

const NOTHING: ReadonlySet<TaskID> = new Set();

export function begin(
  beginning: Beginning,
  { now, timing }: Pick<LivenessWorld, "now" | "timing">,
  { answering = NOTHING, lost = NOTHING, suspicions = new Map(), isSuspected = false }: Known = {},
): Liveness {
  return {
    phase: isSuspected ? "suspected" : FIRST_PHASE[beginning],
    isHung: beginning === "hung",
    lastFrameAt: now,
    answeredAt: -NEVER,
    downMessage: FAILURE_WHILE_UNKNOWN,
    closedAt: -NEVER,
    requestedAt: NEVER,
    deadAt: NEVER,
    retryUntil: now,
    doubtAt: beginning === "ready" ? now + REJOIN_MS_MAX : NEVER,
    probeAt: beginning === "alive" ? NEVER : now + timing.graceMs,
    round: undefined,
    lost,
    answering,
    suspicions,
  };
}

/** An alive node has sent a frame, which ends all suspicions. No deadline becomes earlier. */
export function afterFrame(state: Liveness, now: number): Liveness {
  const round = state.round?.isEarly === true ? undefined : state.round;
  return {
    ...state,
    lastFrameAt: now,
    requestedAt: NEVER,
    deadAt: NEVER,
    probeAt: NEVER,
    round,
    isHung: false,
  };
}

/** The time of the next `tick`. Infinite if only another event can change the state. */
export function nextDeadline(state: Liveness, timing: HeartbeatTiming): number {
  return Math.min(
    silentAt(state, timing),
    state.doubtAt,
    state.probeAt,
    nextExpiry(state.suspicions),
  );
}

export function isUnreachable({ phase }: Liveness): boolean {
  return phase === "suspected" || phase === "down";
}

export function isLate(state: Liveness, now: number, { periodMs }: HeartbeatTiming): boolean {
  return state.phase !== "alive" || now - state.lastFrameAt > periodMs * LATE_PERIODS;
}

/** The time until which the node may return, which is later while its host answers. Undefined if it has failed. */
export function expectedUntil(
  state: Liveness,
  { patienceMs }: HeartbeatTiming,
  rejoinMs: number,
): number | undefined {
  const { phase, lastFrameAt, closedAt } = state;
  if (isUnreachable(state)) return undefined;
  const rejoinAt = Math.max(lastFrameAt, closedAt) + rejoinMs;
  // An awaited node may be in the longest pause between two attempts, and the next one may call another manager.
  return phase === "alive" ? rejoinAt : Math.max(rejoinAt, lastFrameAt + patienceMs);
}

/** Whether nothing of the node has answered the last probes. */
export function isHostAway(state: Liveness): boolean {
  return isUnreachable(state) || (state.lost.size > 0 && state.answering.size === 0);
}

/** Whether the node has probes that `peer connected` discards. */
export function hasDoubtfulProbes({ phase, round, lost, isHung }: Liveness): boolean {
  return phase === "awaited" && !isHung && (round !== undefined || lost.size > 0);
}

/** Whether the node is unreachable, and fell silent at about the same time as the other one. */
export function isAwayTogether(node: Liveness, other: Liveness, timing: HeartbeatTiming): boolean {
  return isUnreachable(node) && Math.abs(node.lastFrameAt - other.lastFrameAt) <= timing.graceMs;
}

/**
 * The length of a silence that ends now, if the node has kept its tasks through it. A daemon that has closed its session
 * is restarting, which is no silence.
 */
export function shortSilenceMs(
  state: Liveness,
  now: number,
  { patienceMs }: HeartbeatTiming,
): number | undefined {
  const { phase, lastFrameAt, closedAt } = state;
  if (phase === "suspected") return now - silentSince(state);
  const isPaused = (phase === "silent" || phase === "unknown") && closedAt < lastFrameAt;
  return isPaused && now - lastFrameAt < patienceMs ? now - lastFrameAt : undefined;
}

function silentSince({ lastFrameAt, answeredAt }: Liveness): number {
  return Math.max(lastFrameAt, answeredAt);
}

export function step(state: Liveness, event: LivenessEvent, world: LivenessWorld): LivenessStep {
  switch (event.kind) {
    case "tick":
      return tick(state, world);
    case "gossip suspects":
      return requestHeartbeat(state, world.now);
    case "dead":
      return declareDead(state, world.now);
    case "closed":
      if (state.phase !== "alive") return only(state);
      // Endpoints that do not answer are lost at once. The node's state waits, since most daemons return within `graceMs`.
      return probe({ ...state, closedAt: world.now }, world.now);
    case "peer connected":
      if (!hasDoubtfulProbes(state)) return only(state);
      return withEvidence({ ...state, round: undefined }, { lost: NOTHING });
    case "reported":
      return state.phase === "alive" && state.lost.size === 0
        ? withEvidence(state, { suspicions: new Map() })
        : only(state);
    case "keeper asked":
      return event.isHung === state.isHung ? only(state) : noteKeeper(state, event.isHung, world);
    case "probed":
      if (state.round?.startedAt !== event.startedAt) return only(state);
      if (!state.round.isEarly) return receiveAnswers(state, event.answers, world);
      return only({ ...state, round: { ...state.round, answers: event.answers } });
    default:
      return unreachable(event);
  }
}

function silentAt({ phase, lastFrameAt, deadAt }: Liveness, timing: HeartbeatTiming): number {
  if (phase === "alive") return Math.min(deadAt, lastFrameAt + timing.graceMs);
  return phase === "awaited" ? Math.min(deadAt, lastFrameAt + timing.patienceMs) : NEVER;
}

function tick(state: Liveness, world: LivenessWorld): LivenessStep {
  const { now, timing } = world;
  if (now >= nextExpiry(state.suspicions))
    return withEvidence(state, { suspicions: withoutExpired(state.suspicions, now) });
  if (now >= silentAt(state, timing)) return becomeSilent(state, world);
  if (now >= state.doubtAt) {
    return {
      state: { ...state, doubtAt: NEVER },
      effects: [{ kind: "absence", absence: DOUBTED }],
    };
  }
  if (now < state.probeAt) return only(state);
  if (state.phase === "awaited") {
    // The node may still return, but its endpoints must not get clients if they are gone.
    const waiting = { ...state, probeAt: now + Math.min(timing.periodMs, PROBE_PAUSE_MS_MAX) };
    return world.hasMesh() ? probe(waiting, now) : only(waiting);
  }
  const due = { ...state, probeAt: NEVER };
  const endsProbing = state.phase === "down" && now >= state.retryUntil && !world.isWaitedFor();
  return endsProbing ? only(due) : probe(due, now, state.phase === "alive");
}

/** Requests a heartbeat, so that the answer arrives before the gossip declares the node dead. */
function requestHeartbeat(state: Liveness, now: number): LivenessStep {
  if (state.phase !== "alive" || state.requestedAt !== NEVER) return only(state);
  return {
    state: { ...state, requestedAt: now, probeAt: now + EARLY_PROBE_MS },
    effects: [{ kind: "request heartbeat" }],
  };
}

/** A heartbeat still proves that the node is alive, because only its gossip traffic may be blocked. */
function declareDead(known: Liveness, now: number): LivenessStep {
  const { state, effects } = requestHeartbeat(known, now);
  // An awaited node has failed before this manager became the leader, perhaps together with the last leader.
  const deadAt =
    state.phase === "alive" ? state.requestedAt + HEARTBEAT_ANSWER_MS : now + DEAD_RECONNECT_MS;
  return { state: { ...state, deadAt: Math.min(state.deadAt, deadAt) }, effects };
}

/** The kernel of a hung host has answered probes meanwhile. Those answers must not prolong the wait for it. */
function noteKeeper(known: Liveness, isHung: boolean, world: LivenessWorld): LivenessStep {
  const hungSince = isHung ? world.now - HUNG_MS - world.timing.graceMs : NEVER;
  const state = { ...known, isHung, answeredAt: Math.min(known.answeredAt, hungSince) };
  return probe(state, world.now, known.phase === "alive");
}

function becomeSilent(known: Liveness, world: LivenessWorld): LivenessStep {
  const state: Liveness = { ...known, phase: "silent", doubtAt: NEVER, probeAt: NEVER };
  const { round } = state;
  const isFresh = round !== undefined && world.now - round.startedAt < EARLY_ANSWERS_MS;
  if (!isFresh) return probe({ ...state, round: undefined }, world.now);
  if (round.answers !== undefined) return receiveAnswers(state, round.answers, world);
  return only({ ...state, round: { ...round, isEarly: false } });
}

/** Starts a round, unless one is under way whose answers count. */
function probe(state: Liveness, now: number, isEarly = false): LivenessStep {
  if (state.round?.isEarly === false) return only(state);
  return {
    state: { ...state, round: { startedAt: now, isEarly } },
    effects: [{ kind: "probe", startedAt: now }],
  };
}

function receiveAnswers(known: Liveness, probed: ProbeAnswers, world: LivenessWorld): LivenessStep {
  const { now, timing } = world;
  const { phase, lastFrameAt, isHung } = known;
  const answers = evidenceOf(known, probed, isHung ? "hung" : "unreachable", now);
  const isThere = answers.answering.size > 0;
  const done = { ...known, round: undefined, answeredAt: isThere ? now : known.answeredAt };
  if (phase === "alive" || phase === "awaited") return withEvidence(done, answers);
  const again = { ...done, probeAt: now + Math.min(timing.periodMs, PROBE_PAUSE_MS_MAX) };
  if (phase === "suspected" || phase === "down") {
    if (!isThere) return becomeDown(again, world) ?? only(again);
    // The silence lasts until this answer, so `answeredAt` stays.
    const state = { ...again, answeredAt: known.answeredAt };
    return { state, effects: [{ kind: "returned", lost: answers.lost }] };
  }
  const { state, effects } = withEvidence(again, answers);
  const isPatienceOver = now - lastFrameAt >= timing.patienceMs;
  if (isThere) {
    const absence = isPatienceOver ? { ...UNKNOWN, lostTasks: [...answers.lost].sort() } : UNKNOWN;
    return {
      state: { ...state, phase: "unknown" },
      effects: [...effects, { kind: "absence", absence }],
    };
  }
  const suspected: Liveness = {
    ...state,
    phase: "suspected",
    downMessage: isPatienceOver ? FAILURE_WHILE_UNKNOWN : FAILURE,
    // A node without a daemon cannot correct its state if only the probes were lost.
    retryUntil: phase === "unknown" ? now + timing.patienceMs : now,
  };
  const message = isHung ? STATUS_MESSAGES.hung : STATUS_MESSAGES.silentHost;
  const next = becomeDown(suspected, world) ?? {
    state: suspected,
    effects: [{ kind: "absence", absence: { kind: "unknown", message } }],
  };
  return { state: next.state, effects: [...effects, ...next.effects] };
}

/** Ends the phase `suspected`. Undefined while it lasts, and for a node that is already down. */
function becomeDown(state: Liveness, world: LivenessWorld): LivenessStep | undefined {
  const { phase, downMessage, isHung } = state;
  if (phase !== "suspected") return undefined;
  const isPatienceOver = world.now - silentSince(state) >= world.timing.patienceMs;
  if (!isPatienceOver && !world.hasNoTasksLeft()) return undefined;
  const message = isHung ? STATUS_MESSAGES.hung : downMessage;
  return {
    state: { ...state, phase: "down" },
    effects: [{ kind: "absence", absence: { kind: "down", message } }],
  };
}

function evidenceOf(
  known: Liveness,
  probed: ProbeAnswers,
  failure: "hung" | "unreachable",
  now: number,
): EndpointEvidence {
  const lost = failure === "hung" ? probed.lost.union(probed.answering) : probed.lost;
  const suspected = withSuspected(known.suspicions, lost.difference(known.lost), failure, now);
  return {
    lost,
    answering: probed.answering.difference(lost),
    suspicions: withoutEnded(suspected, probed.ended),
  };
}

function withEvidence(known: Liveness, change: Partial<EndpointEvidence>): LivenessStep {
  const state = { ...known, ...change };
  return isDeepStrictEqual(state, known) ? only(known) : { state, effects: [{ kind: "evidence" }] };
}

function only(state: Liveness): LivenessStep {
  return { state, effects: [] };
}

/** Docker's texts (swarmkit dispatcher.go). */
const FAILURE = "heartbeat failure";
const FAILURE_WHILE_UNKNOWN = 'heartbeat failure for node in "unknown" state';
export const DOUBTED: Absence = {
  kind: "unknown",
  message: 'Node moved to "unknown" state due to leadership change in cluster',
};
export const UNKNOWN = {
  kind: "unknown",
  message: "the node's daemon does not answer, its host does",
} as const satisfies Absence;
