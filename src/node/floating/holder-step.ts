/**
 * One node's decisions about one floating address, as a pure state machine. The gossip chooses the node, and
 * probes of the LAN show whether the address is free.
 */
import { HOLDER_AWAY_MS_MAX } from "../keeper/protocol.ts";
import { TERM_MAX } from "./claims.ts";
import { byClaim, type Contender, type Election, hasMAC, plannedSuccessor } from "./election.ts";

/** One probe waits so long for answers. */
export const PROBE_MS = 100;
/** The silence after which an address counts as free. */
const FREE_MS = 500;
/** The same while its holder is only suspected. A host that sleeps for less keeps its addresses. */
const FREE_OF_SUSPECT_MS = 1_000;
/** Added for each node that comes earlier and may probe too, without the gossip to tell. */
const SILENT_RIVAL_MS = 300;
const SILENT_RIVALS_MAX = 4;
/** Added for each earlier candidate, which should have taken the address by then. Later candidates do not probe. */
const CANDIDATE_MS = 3_000;
const CANDIDATES_PROBING = 3;
/** The pause after a probe that was answered. */
const ANSWERED_PAUSE_MS = 500;
/** A holder announces its address and probes for other users at this interval. */
const ANNOUNCE_MS = 5_000;
/** After a change it announces more often, because a broadcast may be lost. */
const BURST = { count: 4, intervalMs: 500 };
/** A better claim that the LAN does not confirm may be that of a host which has rebooted. It counts after this time. */
const UNCONFIRMED_MS = 2_000;
/** A holder gives way to a machine that the gossip cannot reach. The holder with the higher MAC address does so first. */
const YIELD_MS = { higher: 2_000, lower: 6_000 };
/** A holder's term changes after the holder has reached, or has not reached, half of the nodes for this time. */
const SETTLED_MS = 10_000;

export interface Situation {
  readonly now: number;
  readonly self: Contender;
  readonly election: Election;
  /** Whether a service names the address. */
  readonly isWanted: boolean;
  /** The MAC address of the interface for the address. Undefined without a working one. */
  readonly mac: string | undefined;
  /** Whether the host has the address, from whatever source. */
  readonly isOnHost: boolean;
  /** Counts the members that have joined or returned. */
  readonly returns: number;
}

export interface HolderState {
  readonly highestTerm: number;
  /** The index of the other node that held the address last. */
  readonly lastHolder: number | undefined;
  /** Since when no living node claims the address. */
  readonly vacantSince: number | undefined;
  /** The MAC addresses that answered the last probe, its time, and since when probes get answers. */
  readonly answers: readonly string[];
  readonly askedAt: number;
  readonly answeredSince: number | undefined;
  /** The sum of the unanswered probes in a row. A stall of the process adds nothing. */
  readonly silentMs: number;
  /** The other fields concern a holder. */
  readonly announcedAt: number;
  readonly burst: number;
  readonly returns: number;
  readonly hasRival: boolean;
  readonly outbidSince: number | undefined;
  /** Whether it reaches half of the nodes, and since when that is so. */
  readonly reach: { readonly isHalf: boolean; readonly since: number } | undefined;
}

export type Action =
  /** Until the situation changes, and for this time at most. */
  | { readonly kind: "wait"; readonly ms?: number }
  | { readonly kind: "probe" }
  /** In a cloud, the network answers for every address. So the node asks whether the hosts of possible holders live. */
  | { readonly kind: "probe-hosts"; readonly hosts: readonly string[] }
  | {
      readonly kind: "take";
      readonly term: number;
      readonly from: number | undefined;
      readonly isPlanned: boolean;
    }
  | { readonly kind: "set-term"; readonly term: number }
  | { readonly kind: "announce" }
  | { readonly kind: "release"; readonly reason: string };

export interface Step {
  readonly state: HolderState;
  readonly action: Action;
}

const NEVER = Number.NEGATIVE_INFINITY;
const UNASKED = { answers: [], askedAt: NEVER, answeredSince: undefined, silentMs: 0 } as const;

export const INITIAL_STATE: HolderState = {
  ...UNASKED,
  highestTerm: 0,
  lastHolder: undefined,
  vacantSince: undefined,
  announcedAt: NEVER,
  burst: 0,
  returns: 0,
  hasRival: false,
  outbidSince: undefined,
  reach: undefined,
};

export function step(before: HolderState, situation: Situation): Step {
  const { self, election, now } = situation;
  const { contenders, claimants } = election;
  const [holder] = claimants;
  const [lastClaimant] = byClaim(contenders);
  const last = holder?.node.index ?? before.lastHolder ?? lastClaimant?.node.index;
  const state = {
    ...before,
    highestTerm: Math.max(before.highestTerm, lastClaimant?.term ?? 0),
    lastHolder: last === self.node.index ? undefined : last,
    vacantSince: holder === undefined ? (before.vacantSince ?? now) : undefined,
  };
  return self.term === undefined ? standBy(state, situation) : hold(state, situation);
}

/** The state after a probe that took this long. */
export function afterProbe(
  state: HolderState,
  answers: readonly string[],
  { now, tookMs }: { readonly now: number; readonly tookMs: number },
): HolderState {
  return answers.length === 0
    ? { ...state, ...UNASKED, askedAt: now, silentMs: state.silentMs + tookMs }
    : { ...state, answers, askedAt: now, answeredSince: state.answeredSince ?? now, silentMs: 0 };
}

function standBy(state: HolderState, situation: Situation): Step {
  const { self, election, isWanted, isOnHost, now, returns } = situation;
  const idle: Step = { state: { ...state, ...UNASKED }, action: { kind: "wait" } };
  const place = election.candidates.indexOf(self);
  if (!isWanted || isOnHost || place < 0) return idle;
  const last = election.contenders.find(({ node }) => node.index === state.lastHolder);
  // A node without claims has no flows to list, and one of 0.2.0 does not know the request.
  const isPlanned = last?.state === "alive" && last.claims !== undefined;
  const take = (term: number): Step => ({
    state: { ...INITIAL_STATE, highestTerm: state.highestTerm, burst: BURST.count, returns },
    action: { kind: "take", term, from: last?.node.index, isPlanned },
  });
  if (state.vacantSince === undefined) {
    return plannedSuccessor(election) === self ? take(nextTerm(state)) : idle;
  }
  if (place >= CANDIDATES_PROBING) return idle;
  if (state.silentMs >= silenceNeeded(situation, last)) {
    // A node that was cut off must not win against the real holder when it returns.
    return take(election.reachesHalf ? nextTerm(state) : 0);
  }
  const pauseMs = state.answers.length === 0 ? 0 : state.askedAt + ANSWERED_PAUSE_MS - now;
  if (pauseMs > 0) return { state, action: { kind: "wait", ms: pauseMs } };
  if (self.claims?.hasProgram !== true) return { state, action: { kind: "probe" } };
  const isOverdue = now - state.vacantSince > HOLDER_AWAY_MS_MAX;
  const hosts = election.contenders
    .filter((other) => other.state === undefined || (other === last && other.state !== "alive"))
    .map(({ node }) => node.underlayAddress);
  return { state, action: { kind: "probe-hosts", hosts: isOverdue ? [] : hosts } };
}

function silenceNeeded({ self, election }: Situation, last: Contender | undefined): number {
  const { contenders, candidates } = election;
  const silentRivals = contenders
    .slice(0, contenders.indexOf(self))
    .filter((other) => other !== last && other.node.down !== true)
    .filter(({ state, claims }) => state !== "alive" || claims === undefined);
  return (
    (last?.state === "suspect" ? FREE_OF_SUSPECT_MS : FREE_MS) +
    Math.min(silentRivals.length, SILENT_RIVALS_MAX) * SILENT_RIVAL_MS +
    candidates.indexOf(self) * CANDIDATE_MS
  );
}

function hold(before: HolderState, situation: Situation): Step {
  const { self, election, isWanted, mac, isOnHost, now, returns } = situation;
  if (!isWanted) return release(before, "no service names it");
  if (mac === undefined || !isOnHost) return release(before, "its interface has lost it");
  const [best = self] = election.claimants;
  if (best !== self) return giveWay(before, situation, best);
  const hasRival = election.claimants.length > 1;
  // The neighbours may have learned another holder's MAC address.
  const isContested = returns !== before.returns || hasRival !== before.hasRival;
  const isHalf = election.reachesHalf;
  const reach = before.reach?.isHalf === isHalf ? before.reach : { isHalf, since: now };
  const state = {
    ...before,
    ...(isContested ? { burst: BURST.count, announcedAt: NEVER } : {}),
    returns,
    hasRival,
    outbidSince: undefined,
    reach,
  };
  const stranger = strangerOf(state, election);
  const yieldMs = mac > (stranger ?? "") ? YIELD_MS.higher : YIELD_MS.lower;
  if (stranger !== undefined && state.askedAt - (state.answeredSince ?? now) >= yieldMs) {
    return release(state, `${stranger} has it too`);
  }
  // A node that returns spreads its suspicions, and the others refute them a moment later.
  const isSettled = !hasRival && now - reach.since >= SETTLED_MS;
  const term = isSettled ? settledTerm(state, situation) : self.term;
  if (term !== undefined && term !== self.term)
    return { state, action: { kind: "set-term", term } };
  return self.claims?.hasProgram === true ? repeatProgram(state) : defend(state, now);
}

/** A holder that is cut off has the term 0, so that it gives way to the holder of the other side. */
function settledTerm(state: HolderState, { self, election }: Situation) {
  if (election.reachesHalf) return self.term === 0 ? nextTerm(state) : self.term;
  // After a start, the gossip has not met the others yet.
  const hasLostMembers = election.contenders.some((other) => other.state === "dead");
  return hasLostMembers ? 0 : self.term;
}

function giveWay(before: HolderState, { self, now }: Situation, best: Contender): Step {
  const { outbidSince = now } = before;
  const state = { ...before, outbidSince, hasRival: true };
  const isConfirmed =
    self.claims?.hasProgram === true ||
    state.answers.some((mac) => hasMAC(best, mac)) ||
    now - outbidSince >= UNCONFIRMED_MS;
  return isConfirmed
    ? release(state, "another node holds it")
    : { state, action: { kind: "probe" } };
}

/** Announces the address and probes for other users, each when it is due. */
function defend(state: HolderState, now: number): Step {
  const isAlert = state.burst > 0 || state.answers.length > 0;
  const dueMs = state.announcedAt + (isAlert ? BURST.intervalMs : ANNOUNCE_MS) - now;
  if (dueMs <= 0) {
    const burst = Math.max(0, state.burst - 1);
    return { state: { ...state, burst, announcedAt: now }, action: { kind: "announce" } };
  }
  const isAsked = state.askedAt > state.announcedAt;
  return { state, action: isAsked ? { kind: "wait", ms: dueMs } : { kind: "probe" } };
}

/** The user's program runs again only after a change, because another node may have run its own. */
function repeatProgram(state: HolderState): Step {
  if (state.burst === 0) return { state, action: { kind: "wait", ms: SETTLED_MS } };
  return { state: { ...state, burst: 0 }, action: { kind: "announce" } };
}

/** The MAC address of a machine that answered the last probe and is no living member. */
export function strangerOf({ answers }: HolderState, { contenders }: Election): string | undefined {
  return answers.find(
    (mac) => !contenders.some((other) => other.state === "alive" && hasMAC(other, mac)),
  );
}

function release({ highestTerm, lastHolder }: HolderState, reason: string): Step {
  return {
    state: { ...INITIAL_STATE, highestTerm, lastHolder },
    action: { kind: "release", reason },
  };
}

function nextTerm({ highestTerm }: HolderState): number {
  return Math.min(highestTerm + 1, TERM_MAX);
}
