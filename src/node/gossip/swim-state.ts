/** The state of the protocol core, the events it handles, and the effects it asks for. */
import type { Random } from "../../base/random.ts";
import type { Address } from "./address.ts";
import { type BroadcastQueue, EMPTY_QUEUE, isEmpty } from "./broadcast-queue.ts";
import { type MemberView, type Message, OUR_VERSIONS, type PushPull } from "./messages.ts";
import { notifiesSuspectAt, remainingSuspicionTime, type Suspicion } from "./suspicion.ts";
import type { Timings } from "./timings.ts";

export interface Member extends MemberView {
  /** Time of the last change of `state`. */
  readonly changedAt: number;
}

/** The current probe of one member. */
export interface Probe {
  readonly node: string;
  readonly sequence: number;
  readonly timeoutAt: number;
  readonly deadlineAt: number;
  /** Set when helpers were asked: how many of them support nacks. */
  readonly nacksExpected: number | undefined;
  readonly nacks: number;
}

/** When a member is probed next. */
export interface Turn {
  readonly dueAt: number;
  /** When it answered the last probe. Absent if that answer is missing, was late, or came another way. */
  readonly answeredAt?: number;
}

/** A probe on behalf of another member. */
export interface IndirectProbe {
  readonly requester: Address;
  readonly requesterSequence: number;
  /** When a nack is due. Undefined when it was sent or is not wanted. */
  readonly nackAt: number | undefined;
  readonly expiresAt: number;
}

export interface SwimState {
  readonly self: string;
  readonly timings: Timings;
  readonly phase: "member" | "leaving" | "left";
  /** Sent with each answer to a ping. */
  readonly digest: Buffer;
  /** Earlier addresses of this node. Members that still use them have only missed the change. */
  readonly formerly: readonly Address[];
  readonly sequence: number;
  /** All members, this one included. Dead ones, and those that left, stay until they are forgotten. */
  readonly members: ReadonlyMap<string, Member>;
  /** The other members in probe order. New ones are inserted at random positions. */
  readonly ring: readonly string[];
  readonly ringAt: number;
  readonly suspicions: ReadonlyMap<string, Suspicion>;
  /** Local health score; 0 is healthy (Lifeguard §IV.A). */
  readonly awareness: number;
  readonly probe: Probe | undefined;
  readonly indirectProbes: ReadonlyMap<number, IndirectProbe>;
  readonly queue: BroadcastQueue;
  readonly gossipedAt: number;
  /** Position in the ring for the next updates. */
  readonly gossipRingAt: number;
  /** Addresses where members may be. They are tried now and then while no known member has them. */
  readonly seeds: readonly Address[];
  readonly probeAt: number;
  /** By member, in a small cluster. */
  readonly turns: ReadonlyMap<string, Turn>;
  readonly pushPullAt: number;
  readonly reconnectAt: number;
  readonly sweepAt: number;
  readonly leaveBy: number;
}

export type SwimEvent =
  | { readonly kind: "tick" }
  | { readonly kind: "packet"; readonly from: Address; readonly messages: readonly Message[] }
  /** Another member's complete view. With `stream`, it waits there for ours. */
  | {
      readonly kind: "pushPull";
      readonly from: Address;
      readonly members: readonly MemberView[];
      readonly stream?: number;
    }
  | {
      readonly kind: "streamPing";
      readonly stream: number;
      readonly sequence: number;
      readonly node: string;
    }
  | { readonly kind: "streamAck"; readonly sequence: number }
  | { readonly kind: "join"; readonly seeds: readonly Address[] }
  /** Addresses where members may be. They are contacted only while no member is known. */
  | { readonly kind: "seeds"; readonly seeds: readonly Address[] }
  /** A member has a new address, according to a reliable source. */
  | { readonly kind: "moved"; readonly node: string; readonly address: Address }
  | { readonly kind: "digest"; readonly digest: Buffer }
  /** Start an exchange with this member. */
  | { readonly kind: "exchange"; readonly node: string }
  | { readonly kind: "leave" }
  | { readonly kind: "broadcast"; readonly key: string; readonly payload: Buffer };

export type MemberChange =
  "joined" | "updated" | "suspected" | "recovered" | "failed" | "left" | "forgotten";

export type SwimEffect =
  | {
      readonly kind: "packet";
      readonly to: Address;
      readonly crc: boolean;
      readonly messages: readonly Message[];
    }
  | { readonly kind: "pushPull"; readonly to: Address; readonly push: StatePush }
  | {
      readonly kind: "streamPing";
      readonly to: Address;
      readonly sequence: number;
      readonly node: string;
    }
  | { readonly kind: "reply"; readonly stream: number; readonly message: StatePush | Message }
  | { readonly kind: "change"; readonly change: MemberChange; readonly member: Member }
  | { readonly kind: "user"; readonly payload: Buffer }
  /** A member answered with this digest. It is empty when the answer came through a helper or over TCP. */
  | { readonly kind: "digest"; readonly node: string; readonly digest: Buffer }
  /** Another node at `other` uses this member's name. */
  | { readonly kind: "conflict"; readonly member: Member; readonly other: Address }
  /** The member limit is reached. */
  | { readonly kind: "refused"; readonly node: string }
  /** The leave has been sent, or timed out. */
  | { readonly kind: "left" };

/** The members' part of a push/pull. The application's state is added outside. */
export type StatePush = Omit<PushPull, "user">;

export interface SwimInit {
  readonly node: string;
  readonly address: Address;
  readonly timings: Timings;
  readonly meta?: Buffer;
  readonly formerly?: readonly Address[];
}

/**
 * A cluster of one member. The first probe and exchange come at random times, so that nodes do not act in step.
 */
export function initialState(init: SwimInit, now: number, random: Random): SwimState {
  const { node, address, timings, meta = Buffer.alloc(0), formerly = [] } = init;
  const self: Member = {
    node,
    incarnation: 1,
    address,
    meta,
    versions: OUR_VERSIONS,
    state: "alive",
    changedAt: now,
  };
  return {
    self: node,
    timings,
    phase: "member",
    digest: Buffer.alloc(0),
    formerly,
    sequence: 0,
    members: new Map([[node, self]]),
    ring: [],
    ringAt: 0,
    suspicions: new Map(),
    awareness: 0,
    probe: undefined,
    indirectProbes: new Map(),
    queue: EMPTY_QUEUE,
    gossipedAt: Number.NEGATIVE_INFINITY,
    gossipRingAt: 0,
    seeds: [],
    probeAt: now + random.next() * timings.probeIntervalMs,
    turns: new Map(),
    pushPullAt: now + random.next() * timings.pushPullIntervalMs,
    reconnectAt: now + random.next() * timings.reconnectIntervalMs,
    sweepAt: now + timings.forgetMs,
    leaveBy: Number.POSITIVE_INFINITY,
  };
}

/**
 * When the next tick is due. Exchanges, attempts to reconnect and the removal of old members wait for the next probe.
 */
export function nextDeadline(state: SwimState, now: number): number {
  if (state.phase === "left") return Number.POSITIVE_INFINITY;
  const { probe, queue, timings } = state;
  let at = state.leaveBy;
  if (probe === undefined) at = Math.min(at, state.probeAt);
  else at = Math.min(at, probe.nacksExpected === undefined ? probe.timeoutAt : probe.deadlineAt);
  if (!isEmpty(queue)) at = Math.min(at, state.gossipedAt + timings.gossipIntervalMs);
  for (const suspicion of state.suspicions.values()) {
    at = Math.min(at, now + remainingSuspicionTime(suspicion, now));
    if (!suspicion.suspectNotified) at = Math.min(at, notifiesSuspectAt(suspicion));
  }
  for (const { nackAt, expiresAt } of state.indirectProbes.values())
    at = Math.min(at, nackAt ?? expiresAt);
  return at;
}

/** Whether the member is alive or suspect. */
export function isLive({ state }: MemberView): boolean {
  return state === "alive" || state === "suspect";
}
