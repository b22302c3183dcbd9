/**
 * Decides which member is probed next, and when. In a large cluster, each member probes one other per interval, in the order
 * of its ring. In a small one, that would probe the same few members all the time. There a member is probed only after a
 * silence, and its own pings end a silence too.
 */
import { type Address, sameAddress } from "./address.ts";
import type { Draft } from "./draft.ts";
import { isLive, type Member, type SwimState, type Turn } from "./swim-state.ts";

/** With up to this many other members, probes after silences are never more than those of a ring. */
const FEW_MAX = 4;
/** The other member's ping is expected after one silence. It may be late by this share. */
const LATE = 0.05;
/** A ping does not prove that its answer arrives. So it replaces only every second probe, and two members take turns. */
const PINGED_SILENCES_MAX = 2 + LATE;

/** Whether members are probed after silences. */
export function hasFewMembers({ ring }: SwimState): boolean {
  return ring.length <= FEW_MAX;
}

/** The member to probe now, if any. Sets the time of the next probe. */
export function takeTarget(draft: Draft): Member | undefined {
  if (hasFewMembers(draft.state)) return takeSilent(draft);
  draft.state.probeAt = draft.now + draft.state.timings.probeIntervalMs;
  return takeNextOfRing(draft);
}

/** The member has answered a probe directly and over UDP. */
export function noteAnswer(draft: Draft, node: string): void {
  if (!hasFewMembers(draft.state)) return;
  // Two members whose pings have crossed would do so again after the same time.
  const late = LATE * (1 - draft.random.next() / 2);
  const dueAt = draft.now + draft.state.timings.silenceMs * (1 + late);
  putTurn(draft, node, { dueAt, answeredAt: draft.now });
}

/** A ping from a member without a suspicion postpones its probe. */
export function notePing(draft: Draft, from: Address): void {
  if (!hasFewMembers(draft.state)) return;
  const { members, turns, timings } = draft.state;
  for (const [node, { dueAt, answeredAt }] of turns) {
    const member = members.get(node);
    if (member?.state !== "alive" || !sameAddress(member.address, from)) continue;
    if (answeredAt === undefined) continue;
    const postponedTo = Math.min(
      draft.now + timings.silenceMs,
      answeredAt + timings.silenceMs * PINGED_SILENCES_MAX,
    );
    if (postponedTo > dueAt) putTurn(draft, node, { dueAt: postponedTo, answeredAt });
  }
}

function takeNextOfRing(draft: Draft): Member | undefined {
  const { ring, members } = draft.state;
  for (let tries = 0; tries < ring.length; tries++) {
    const member = members.get(ring[draft.state.ringAt % ring.length] ?? "");
    draft.state.ringAt = (draft.state.ringAt + 1) % ring.length;
    if (member !== undefined && isLive(member)) return member;
  }
  return undefined;
}

function takeSilent(draft: Draft): Member | undefined {
  const { member, dueAt } = firstDue(draft);
  draft.state.probeAt = dueAt;
  if (member === undefined || dueAt > draft.now) return undefined;
  // Until the member answers directly, nothing postpones its probes.
  putTurn(draft, member.node, { dueAt: draft.now + draft.state.timings.silenceMs });
  return member;
}

/** The live member whose probe is due first. A new member is due at once. Without any, the time for another check. */
function firstDue({ state, now }: Draft): { member: Member | undefined; dueAt: number } {
  let first: Member | undefined;
  let firstAt = Number.POSITIVE_INFINITY;
  for (const node of state.ring) {
    const member = state.members.get(node);
    const dueAt = state.turns.get(node)?.dueAt ?? Number.NEGATIVE_INFINITY;
    if (dueAt >= firstAt || member === undefined || !isLive(member)) continue;
    first = member;
    firstAt = dueAt;
  }
  // A deadline in the past would look like a stall of this process.
  const dueAt = first === undefined ? now + state.timings.silenceMs : Math.max(firstAt, now);
  return { member: first, dueAt };
}

function putTurn(draft: Draft, node: string, turn: Turn): void {
  draft.state.turns = new Map(draft.state.turns).set(node, turn);
  draft.state.probeAt = firstDue(draft).dueAt;
}
