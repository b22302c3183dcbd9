/**
 * SWIM with Lifeguard as one pure function from state and event to the next state and effects. It reads no clock
 * and uses the given `random`, so a run replays from its seed.
 */
import { unreachable } from "../../base/assert.ts";
import { type Random, randomBelow } from "../../base/random.ts";
import { type Address, addressText, sameAddress } from "./address.ts";
import { EMPTY_QUEUE, hasBroadcast, isEmpty } from "./broadcast-queue.ts";
import { Draft } from "./draft.ts";
import { leave, receiveAlive, receiveDead, receiveState, receiveSuspect } from "./membership.ts";
import type { Message } from "./messages.ts";
import {
  indirectProbeTick,
  notifySuspect,
  probeTick,
  receiveAck,
  receiveNack,
  receivePing,
  receivePingReq,
} from "./probe.ts";
import { hasFewMembers } from "./probe-schedule.ts";
import { notifiesSuspectAt, remainingSuspicionTime } from "./suspicion.ts";
import {
  isLive,
  type Member,
  nextDeadline,
  type StatePush,
  type SwimEffect,
  type SwimEvent,
  type SwimState,
} from "./swim-state.ts";

/** Each doubling of the cluster above this size adds one interval between exchanges. */
const PUSH_PULL_SCALE_MEMBERS = 32;
/** Further seeds are dropped. */
const SEEDS_MAX = 64;
/** A join contacts this many seeds. One answer brings all other members. */
const JOIN_SEEDS = 3;
/** Number of checks for members to forget within `forgetMs`. */
const SWEEPS = 10;

/** `now` is in milliseconds of a monotonic clock. The given state is not changed. */
export function step(
  state: SwimState,
  event: SwimEvent,
  now: number,
  random: Random,
): { state: SwimState; effects: readonly SwimEffect[] } {
  if (state.phase === "left") return { state, effects: [] };
  const draft = new Draft(state, now, random);
  resetAfterStall(draft);
  handle(draft, event);
  gossipTick(draft);
  leaveTick(draft);
  return { state: draft.state, effects: draft.effects };
}

function handle(draft: Draft, event: SwimEvent): void {
  switch (event.kind) {
    case "tick":
      return tick(draft);
    case "packet":
      for (const message of event.messages) received(draft, message, event.from);
      return;
    case "pushPull":
      receiveState(draft, event.members, event.from);
      if (event.stream === undefined) return;
      draft.effects.push({ kind: "reply", stream: event.stream, message: push(draft, false) });
      return;
    case "streamPing":
      if (event.node !== "" && event.node !== draft.state.self) return;
      draft.effects.push({
        kind: "reply",
        stream: event.stream,
        message: { kind: "ack", sequence: event.sequence },
      });
      return;
    case "streamAck":
      return receiveAck(draft, event.sequence);
    case "join":
      draft.state.seeds = event.seeds.slice(0, SEEDS_MAX);
      for (const to of event.seeds.slice(0, JOIN_SEEDS)) exchange(draft, to, true);
      return;
    case "seeds": {
      draft.state.seeds = event.seeds.slice(0, SEEDS_MAX);
      const isAlone = draft.pickLive(1).length === 0;
      // A member that knows others does not have to ask: new ones contact it.
      if (isAlone) for (const to of event.seeds.slice(0, JOIN_SEEDS)) exchange(draft, to, true);
      return;
    }
    case "moved": {
      const known = draft.state.members.get(event.node);
      if (known === undefined || event.node === draft.state.self) return;
      return draft.put({ ...known, address: event.address });
    }
    case "digest":
      draft.state.digest = event.digest;
      return;
    case "exchange": {
      const known = draft.state.members.get(event.node);
      return known !== undefined && isLive(known)
        ? exchange(draft, known.address, false)
        : undefined;
    }
    case "leave":
      if (draft.state.phase !== "member") return;
      draft.state.phase = "leaving";
      draft.state.leaveBy = draft.now + draft.state.timings.leaveTimeoutMs;
      return leave(draft);
    case "broadcast":
      return draft.broadcast(`user ${event.key}`, { kind: "user", payload: event.payload });
    default:
      return unreachable(event);
  }
}

function received(draft: Draft, message: Message, from: Address): void {
  switch (message.kind) {
    case "ping":
      receivePing(draft, message.sequence, message.node, from);
      return reconnectIfDead(draft, from);
    case "pingReq":
      return receivePingReq(draft, message, from);
    case "ack":
      return receiveAck(draft, message.sequence, message.payload);
    case "nack":
      return receiveNack(draft, message.sequence);
    case "alive":
      return receiveAlive(draft, message, from);
    case "suspect":
      return receiveSuspect(draft, message, from);
    case "dead":
      return receiveDead(draft, message, from);
    case "user":
      draft.effects.push({ kind: "user", payload: message.payload });
      return;
    case "error":
      return; // only on streams, where it is read
    default:
      return unreachable(message);
  }
}

function tick(draft: Draft): void {
  suspicionTick(draft);
  probeTick(draft);
  indirectProbeTick(draft);
  pushPullTick(draft);
  reconnectTick(draft);
  sweepTick(draft);
}

/**
 * A process that slept finds all its timers due, while the answers wait unread in its sockets. So all timeouts
 * are extended by the delay, and the local health score rises.
 */
function resetAfterStall(draft: Draft): void {
  const lateMs = draft.now - nextDeadline(draft.state, draft.now);
  if (!(lateMs > draft.state.timings.stallMs)) return;
  const { state } = draft;
  draft.addAwareness(1);
  for (const timer of TIMERS) state[timer] += lateMs;
  if (state.probe !== undefined) {
    const { timeoutAt, deadlineAt } = state.probe;
    state.probe = {
      ...state.probe,
      timeoutAt: timeoutAt + lateMs,
      deadlineAt: deadlineAt + lateMs,
    };
  }
  state.suspicions = mapValues(state.suspicions, (each) => ({
    ...each,
    startedAt: each.startedAt + lateMs,
  }));
  state.indirectProbes = mapValues(state.indirectProbes, (each) => ({
    ...each,
    nackAt: each.nackAt === undefined ? undefined : each.nackAt + lateMs,
    expiresAt: each.expiresAt + lateMs,
  }));
}

const TIMERS = [
  "probeAt",
  "gossipedAt",
  "pushPullAt",
  "reconnectAt",
  "sweepAt",
  "leaveBy",
] as const satisfies readonly (keyof SwimState)[];

function mapValues<K, V>(map: ReadonlyMap<K, V>, change: (value: V) => V): ReadonlyMap<K, V> {
  return new Map([...map].map(([key, value]) => [key, change(value)]));
}

function suspicionTick(draft: Draft): void {
  for (const [node, suspicion] of draft.state.suspicions) {
    const member = draft.state.members.get(node);
    if (member === undefined) continue;
    if (remainingSuspicionTime(suspicion, draft.now) <= 0) {
      receiveDead(draft, { node, incarnation: member.incarnation, from: draft.state.self });
    } else if (!suspicion.suspectNotified && draft.now >= notifiesSuspectAt(suspicion)) {
      draft.suspect(node, { ...suspicion, suspectNotified: true });
      notifySuspect(draft, member);
    }
  }
}

function gossipTick(draft: Draft): void {
  const { timings, gossipedAt } = draft.state;
  if (isEmpty(draft.state.queue)) return;
  if (draft.now < gossipedAt + timings.gossipIntervalMs) return;
  draft.state.gossipedAt = draft.now;
  const receives = (member: Member) =>
    isLive(member) ||
    (member.state === "dead" && draft.now - member.changedAt < timings.gossipToDeadMs);
  const others = draft.nextInTurn(timings.gossipFanout, receives);
  for (const other of others) draft.send(other);
  // Without other members the updates are dropped. A member that joins gets everything in its exchange.
  if (others.length === 0) draft.state.queue = EMPTY_QUEUE;
}

function pushPullTick(draft: Draft): void {
  const { timings, pushPullAt, members } = draft.state;
  if (draft.now < pushPullAt) return;
  draft.state.pushPullAt = draft.now + pushPullEveryMs(timings.pushPullIntervalMs, members.size);
  for (const { address } of draft.pickLive(1)) exchange(draft, address, false);
}

/** The interval between full exchanges in a cluster of this size. */
export function pushPullEveryMs(intervalMs: number, members: number): number {
  const scale = Math.ceil(Math.log2(Math.max(1, members / PUSH_PULL_SCALE_MEMBERS))) + 1;
  return intervalMs * scale;
}

/**
 * Reconnects to dead members. The whole cluster tries each one about once per interval. Seeds without a known
 * member are tried too, so two halves of a cluster that never met find each other.
 */
function reconnectTick(draft: Draft): void {
  const { timings, reconnectAt, members, seeds, self } = draft.state;
  if (draft.now < reconnectAt) return;
  draft.state.reconnectAt = draft.now + timings.reconnectIntervalMs;
  const lost: Address[] = [];
  const unusedSeeds = new Map(seeds.map((seed) => [addressText(seed), seed]));
  for (const member of members.values()) {
    if (member.state === "dead") lost.push(member.address);
    else if (unusedSeeds.size > 0 && (isLive(member) || member.node === self)) {
      unusedSeeds.delete(addressText(member.address));
    }
  }
  const dead = lost.length;
  lost.push(...unusedSeeds.values());
  // A lone member may try in every interval.
  const live = members.size - dead;
  if (lost.length === 0 || draft.random.next() >= lost.length / live) return;
  const to = lost[randomBelow(draft.random, lost.length)];
  if (to !== undefined) exchange(draft, to, true);
}

/**
 * A member that was cut off has missed the news of its death. In a small cluster it has lost all others meanwhile, and
 * reconnects by itself. In a large one it only continues its probes.
 */
function reconnectIfDead(draft: Draft, sender: Address): void {
  if (hasFewMembers(draft.state)) return;
  const known = [...draft.state.members.values()].filter(({ address }) =>
    sameAddress(address, sender),
  );
  // A host that has joined again has a dead member and a live one.
  if (known.some(isLive) || !known.some(({ state }) => state === "dead")) return;
  exchange(draft, sender, true);
}

function sweepTick(draft: Draft): void {
  const { timings, sweepAt, members, self } = draft.state;
  if (draft.now < sweepAt) return;
  draft.state.sweepAt = draft.now + timings.forgetMs / SWEEPS;
  for (const member of members.values()) {
    if (isLive(member) || member.node === self) continue;
    if (draft.now - member.changedAt < timings.forgetMs) continue;
    draft.remove(member.node);
    draft.changed("forgotten", member);
  }
}

/** A leave is over when it has been sent often enough, no other member is left, or it timed out. */
function leaveTick(draft: Draft): void {
  const { phase, queue, self, leaveBy } = draft.state;
  if (phase !== "leaving") return;
  if (draft.now < leaveBy && hasBroadcast(queue, self)) return;
  draft.state.phase = "left";
  draft.effects.push({ kind: "left" });
}

function exchange(draft: Draft, to: Address, join: boolean): void {
  draft.effects.push({ kind: "pushPull", to, push: push(draft, join) });
}

function push(draft: Draft, join: boolean): StatePush {
  const members = [...draft.state.members.values()].map(
    ({ node, incarnation, address, meta, versions, state }) => ({
      node,
      incarnation,
      address,
      meta,
      versions,
      state,
    }),
  );
  return { kind: "pushPull", join, members };
}
