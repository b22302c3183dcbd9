/**
 * One node's decisions about one floating address, as a pure state machine. The gossip chooses the node, and
 * probes of the LAN show whether the address is free.
 */
import { HOLDER_AWAY_MS_MAX } from "../keeper/protocol.ts";
import { TERM_MAX } from "./claims.ts";
import {
  betterThan,
  byClaim,
  type Contender,
  type Election,
  hasMAC,
  plannedSuccessor,
} from "./election.ts";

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
/** A holder probes for other users and announces its address at this interval. */
const ANNOUNCE_MS = 5_000;
/** After a change it announces more often, because a broadcast may be lost. */
const BURST = { count: 4, intervalMs: 500 };
/** A better claim that the LAN does not confirm may be that of a host which has rebooted. It counts after this time. */
const UNCONFIRMED_MS = 2_000;
/** A holder gives way to a machine that the gossip cannot reach. The one with the lower MAC address waits longer. */
const YIELD_MS = { first: 2_000, forLower: 1_500 };
/** Added for each step by which its claim seems better. The other holder may notice the conflict one announcement later. */
const YIELD_STEP_MS = ANNOUNCE_MS + 2_000;
/** A holder announces again after another machine has answered for this time. One of two holders gives way before that. */
const QUIET_MS_MAX = 20_000;
/** A holder's term changes after its counts have found, or have not found, half of the nodes for this time. */
const SETTLED_MS = 10_000;
/** A holder passes the address to a node that has served more ports for this time. By then a common fault shows on both. */
const BETTER_MS = 5_000;
/**
 * A holder gives way after it has been cut off for this time, in which its side may replace the tasks. A node with some
 * tasks waits as long before it takes an address, so that a node with all tasks is faster.
 */
const CUT_OFF_MS = 5_000;

/** The node has lost its peers and stays in their LAN. It reaches no task of the address' services, or only of some. */
export type CutOff = "without tasks" | "with some tasks";
export const CUT_OFF_REASON = "it is cut off from the other nodes and their tasks";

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
  readonly cutOff?: CutOff | undefined;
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
  /** The result of the last count of the nodes, its time, and since when counts have that result. */
  readonly reach: Reach | undefined;
  /** The other fields concern a holder. This one is the start of its last round. */
  readonly roundAt: number;
  /** Whether that round has had its probe, and not yet its announcement. */
  readonly isProbed: boolean;
  readonly burst: number;
  readonly returns: number;
  readonly hasRival: boolean;
  /** The node has taken the address while it was cut off, because no better node did. So it does not offer it again. */
  readonly isLastResort: boolean;
  readonly cutOffSince: number | undefined;
  readonly outbidSince: number | undefined;
  /** Since when a machine answers that is no living member. */
  readonly strangerSince: number | undefined;
  /** The index of a candidate that serves more ports. */
  readonly better: { readonly index: number; readonly since: number } | undefined;
}

interface Reach {
  readonly isHalf: boolean;
  readonly at: number;
  readonly since: number;
}

export type Action =
  /** Until the situation changes, and for this time at most. */
  | { readonly kind: "wait"; readonly ms?: number }
  | { readonly kind: "probe" }
  /** In a cloud, the network answers for every address. So the node asks whether the hosts of possible holders live. */
  | { readonly kind: "probe-hosts"; readonly hosts: readonly string[] }
  /** Asks the nodes, to find out whether this one reaches half of them. */
  | { readonly kind: "count" }
  | {
      readonly kind: "take";
      readonly term: number;
      readonly from: number | undefined;
      readonly isPlanned: boolean;
    }
  | { readonly kind: "set-term"; readonly term: number }
  | { readonly kind: "announce" }
  /** `holder`: the index of the node that has the address too. */
  | { readonly kind: "release"; readonly reason: string; readonly holder: number | undefined };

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
  roundAt: NEVER,
  isProbed: false,
  burst: 0,
  returns: 0,
  hasRival: false,
  isLastResort: false,
  cutOffSince: undefined,
  outbidSince: undefined,
  reach: undefined,
  strangerSince: undefined,
  better: undefined,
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

export function afterCount(state: HolderState, isHalf: boolean, now: number): HolderState {
  const since = state.reach?.isHalf === isHalf ? state.reach.since : now;
  return { ...state, reach: { isHalf, at: now, since } };
}

/** The index of the node that this holder asks to take the address. */
export function askedSuccessor({ better }: HolderState, now: number): number | undefined {
  return better !== undefined && now - better.since >= BETTER_MS ? better.index : undefined;
}

function standBy(before: HolderState, situation: Situation): Step {
  // A count is valid only between two unanswered probes. Otherwise it may be from before a partition, or from after it.
  const reach = before.silentMs === 0 ? undefined : before.reach;
  const state = { ...before, reach, better: undefined };
  const { self, election, isWanted, isOnHost, now, returns, cutOff } = situation;
  const idle: Step = { state: { ...state, ...UNASKED }, action: { kind: "wait" } };
  const place = election.candidates.indexOf(self);
  if (!isWanted || isOnHost || place < 0 || cutOff === "without tasks") return idle;
  const last = election.contenders.find(({ node }) => node.index === state.lastHolder);
  // A node without claims has no flows to list.
  const isPlanned = last?.state === "alive" && last.claims !== undefined;
  const take = (term: number): Step => ({
    state: {
      ...INITIAL_STATE,
      highestTerm: state.highestTerm,
      burst: BURST.count,
      returns,
      isLastResort: cutOff !== undefined,
    },
    action: { kind: "take", term, from: last?.node.index, isPlanned },
  });
  if (state.vacantSince === undefined) {
    return plannedSuccessor(election) === self ? take(nextTerm(state)) : idle;
  }
  if (place >= CANDIDATES_PROBING) return idle;
  if (state.silentMs > 0 && reach === undefined) return { state, action: { kind: "count" } };
  if (state.silentMs >= silenceNeeded(situation, last)) {
    // A node that was cut off must not win against the real holder when it returns.
    return take(reach?.isHalf === true ? nextTerm(state) : 0);
  }
  const pauseMs = state.answers.length === 0 ? 0 : state.askedAt + ANSWERED_PAUSE_MS - now;
  if (pauseMs > 0) return { state, action: { kind: "wait", ms: pauseMs } };
  if (self.claims?.hasProgram !== true) return { state, action: { kind: "probe" } };
  const isLongVacant = now - state.vacantSince > HOLDER_AWAY_MS_MAX;
  // The kernel of a hung holder answers, although managers have found it down.
  const mayHold = (other: Contender) =>
    other === last && other.state !== "alive" && other.node.down !== true;
  const hosts = election.contenders
    .filter((other) => other.state === undefined || mayHold(other))
    .map(({ node }) => node.underlayAddress);
  return { state, action: { kind: "probe-hosts", hosts: isLongVacant ? [] : hosts } };
}

function silenceNeeded({ self, election, cutOff }: Situation, last: Contender | undefined): number {
  const { contenders, candidates } = election;
  const silentRivals = contenders
    .slice(0, contenders.indexOf(self))
    .filter((other) => other !== last && other.node.down !== true)
    .filter(({ state, claims }) => state !== "alive" || claims === undefined);
  return (
    (last?.state === "suspect" ? FREE_OF_SUSPECT_MS : FREE_MS) +
    Math.min(silentRivals.length, SILENT_RIVALS_MAX) * SILENT_RIVAL_MS +
    candidates.indexOf(self) * CANDIDATE_MS +
    (cutOff === undefined ? 0 : CUT_OFF_MS)
  );
}

function hold(before: HolderState, situation: Situation): Step {
  const { self, election, isWanted, mac, isOnHost, now, returns, cutOff } = situation;
  if (!isWanted) return release(before, "no service names it");
  if (mac === undefined || !isOnHost) return release(before, "its interface has lost it");
  const mustOffer = cutOff === "without tasks" || (cutOff !== undefined && !before.isLastResort);
  const cutOffSince = mustOffer ? (before.cutOffSince ?? now) : undefined;
  if (now - (cutOffSince ?? now) >= CUT_OFF_MS) return release(before, CUT_OFF_REASON);
  const [best = self] = election.claimants;
  if (best !== self) return giveWay(before, situation, best);
  const hasRival = election.claimants.length > 1;
  // The neighbours may have learned another holder's MAC address.
  const isContested = returns !== before.returns || hasRival !== before.hasRival;
  const stranger = strangerOf(before, election);
  const isInDoubt = !hasRival && (self.term === 0 || mayBeCutOff(election));
  const state = {
    ...before,
    ...(isContested ? { burst: BURST.count, roundAt: NEVER } : {}),
    returns,
    hasRival,
    isLastResort: before.isLastResort && !election.reachesHalf,
    cutOffSince,
    outbidSince: undefined,
    reach: isInDoubt ? before.reach : undefined,
    strangerSince: stranger === undefined ? undefined : (before.strangerSince ?? now),
    better: hasRival ? undefined : betterCandidate(before, situation),
  };
  const strangeMs = state.askedAt - (state.strangerSince ?? now);
  if (stranger !== undefined && strangeMs >= yieldMs(situation, stranger)) {
    const rival = election.contenders.find((other) => hasMAC(other, stranger));
    return release(state, `${stranger} has it too`, rival);
  }
  const term = settledTerm(state, self.term ?? 0);
  if (term !== self.term) return { state, action: { kind: "set-term", term } };
  const isCountDue = isInDoubt && now - (state.reach?.at ?? NEVER) >= ANNOUNCE_MS;
  const next = self.claims?.hasProgram === true ? repeatProgram(state) : defend(state, now);
  return isCountDue && next.action.kind === "wait" ? { ...next, action: { kind: "count" } } : next;
}

/** The gossip tests one member at a time. So in a large cluster, a single suspicion is the first sign of a cut. */
function mayBeCutOff({ reachesHalf, contenders }: Election): boolean {
  return !reachesHalf || contenders.some(({ state }) => state === "suspect");
}

/** A holder that is cut off has the term 0, so that it gives way to the holder of the other side. */
function settledTerm(state: HolderState, term: number): number {
  const { reach, answers } = state;
  if (reach === undefined || reach.at - reach.since < SETTLED_MS) return term;
  if (!reach.isHalf) return 0;
  return term === 0 && answers.length === 0 ? nextTerm(state) : term;
}

/** After a partition the LAN may show the other holder before the gossip does. The worse claim has to end first. */
function yieldMs({ self, election, mac = "" }: Situation, stranger: string): number {
  const rival = election.contenders.find((other) => hasMAC(other, stranger));
  const { term = 0 } = self;
  const isBetter = rival?.term !== undefined && rival.term < term;
  const steps = rival === undefined || term === 0 ? 0 : 1 + Number(isBetter);
  return YIELD_MS.first + steps * YIELD_STEP_MS + (mac < stranger ? YIELD_MS.forLower : 0);
}

/** The choice stays as long as that node is better. */
function betterCandidate({ better }: HolderState, { self, election, now }: Situation) {
  const indexes = betterThan(self, election).map(({ node }) => node.index);
  if (better !== undefined && indexes.includes(better.index)) return better;
  const [index] = indexes;
  return index === undefined ? undefined : { index, since: now };
}

function giveWay(before: HolderState, { self, now }: Situation, best: Contender): Step {
  const { outbidSince = now } = before;
  const state = { ...before, outbidSince, hasRival: true, better: undefined };
  const isConfirmed =
    self.claims?.hasProgram === true ||
    state.answers.some((mac) => hasMAC(best, mac)) ||
    now - outbidSince >= UNCONFIRMED_MS;
  return isConfirmed
    ? release(state, "another node holds it", best)
    : { state, action: { kind: "probe" } };
}

/**
 * A node that returns from a cut must not draw the clients from a better holder, because it would reset their connections.
 * Its gossip has outdated claims then. So each round begins with a probe, and an answer suppresses the announcement.
 */
function defend(before: HolderState, now: number): Step {
  const { isProbed, answers, answeredSince = NEVER } = before;
  // The neighbours may learn the other machine's MAC address, so a whole burst follows its last answer.
  const burst = answers.length > 0 ? BURST.count : Math.max(0, before.burst - Number(isProbed));
  const state = { ...before, burst, isProbed: false };
  if (isProbed && now - answeredSince >= QUIET_MS_MAX)
    return { state, action: { kind: "announce" } };
  const dueMs = state.roundAt + (burst > 0 ? BURST.intervalMs : ANNOUNCE_MS) - now;
  if (dueMs > 0) return { state, action: { kind: "wait", ms: dueMs } };
  return { state: { ...state, roundAt: now, isProbed: true }, action: { kind: "probe" } };
}

/** The user's program runs again only after a change, because another node may have run its own. */
function repeatProgram(state: HolderState): Step {
  if (state.burst === 0) return { state, action: { kind: "wait", ms: ANNOUNCE_MS } };
  return { state: { ...state, burst: 0 }, action: { kind: "announce" } };
}

/** The MAC address of a machine that answered the last probe and is no living member. */
export function strangerOf({ answers }: HolderState, { contenders }: Election): string | undefined {
  return answers.find(
    (mac) => !contenders.some((other) => other.state === "alive" && hasMAC(other, mac)),
  );
}

function release(
  { highestTerm, lastHolder }: HolderState,
  reason: string,
  holder?: Contender,
): Step {
  return {
    state: { ...INITIAL_STATE, highestTerm, lastHolder },
    action: { kind: "release", reason, holder: holder?.node.index },
  };
}

function nextTerm({ highestTerm }: HolderState): number {
  return Math.min(highestTerm + 1, TERM_MAX);
}
