/**
 * How a member's state changes when another one reports it alive, suspect or dead. The higher incarnation wins.
 * With equal incarnations dead wins over suspect, and suspect over alive. Only the member itself raises its
 * incarnation.
 */
import { type Address, sameAddress } from "./address.ts";
import type { Draft } from "./draft.ts";
import type { Accusation, Description, MemberView } from "./messages.ts";
import { confirm, type Suspicion } from "./suspicion.ts";
import { isLive, type Member } from "./swim-state.ts";

/** Further members are refused. Each takes some 400 bytes. */
export const MEMBERS_MAX = 10_000;
const INCARNATION_MAX = 0xffff_ffff;

export function receiveAlive(draft: Draft, received: Description, from?: Address): void {
  if (received.node === draft.state.self) return receiveOwnState(draft, received, from);
  const known = draft.state.members.get(received.node);
  if (known === undefined) return addMember(draft, received);
  if (!sameAddress(known.address, received.address) && isLive(known)) {
    // Either two nodes have one name, or the node moved. The name stays with the first one until that is dead.
    draft.effects.push({ kind: "conflict", member: known, other: received.address });
    return;
  }
  if (received.incarnation <= known.incarnation) return;
  draft.suspect(known.node, undefined);
  const changedAt = known.state === "alive" ? known.changedAt : draft.now;
  const member: Member = { ...describedBy(received), state: "alive", changedAt };
  draft.put(member);
  draft.broadcast(member.node, { kind: "alive", ...describedBy(received) });
  if (!isLive(known)) draft.changed("joined", member);
  else if (known.state === "suspect") draft.changed("recovered", member);
  else if (!known.meta.equals(received.meta)) draft.changed("updated", member);
}

export function receiveSuspect(draft: Draft, received: Accusation, from?: Address): void {
  const known = draft.state.members.get(received.node);
  if (known?.node === draft.state.self) return answer(draft, received.incarnation, from);
  if (known === undefined || received.incarnation < known.incarnation) return;
  const suspicion = draft.state.suspicions.get(known.node);
  if (suspicion !== undefined) {
    const confirmed = confirm(suspicion, received.from);
    if (confirmed === undefined) return;
    draft.suspect(known.node, confirmed);
    draft.broadcast(known.node, { kind: "suspect", ...received });
    return;
  }
  if (known.state !== "alive") return;
  const { incarnation } = received;
  const member: Member = { ...known, incarnation, state: "suspect", changedAt: draft.now };
  draft.put(member);
  draft.suspect(known.node, newSuspicion(draft, received.from));
  draft.broadcast(known.node, { kind: "suspect", ...received });
  draft.changed("suspected", member);
}

export function receiveDead(draft: Draft, received: Accusation, from?: Address): void {
  const known = draft.state.members.get(received.node);
  if (known?.node === draft.state.self) return answer(draft, received.incarnation, from);
  if (known === undefined || received.incarnation < known.incarnation) return;
  const left = received.from === received.node;
  // A leave overrides a death, because it comes from the member itself.
  if (known.state === "left" || (known.state === "dead" && !left)) return;
  draft.suspect(known.node, undefined);
  const { incarnation } = received;
  const member: Member = {
    ...known,
    incarnation,
    state: left ? "left" : "dead",
    changedAt: draft.now,
  };
  draft.put(member);
  draft.broadcast(known.node, { kind: "dead", ...received });
  draft.changed(left ? "left" : "failed", member);
}

/**
 * Merges another member's complete view. A member that is dead there is only suspected here, so that it can
 * refute.
 */
export function receiveState(draft: Draft, members: readonly MemberView[], from: Address): void {
  for (const member of members) {
    const { node, incarnation } = member;
    if (member.state === "alive") receiveAlive(draft, member, from);
    else if (member.state === "left") receiveDead(draft, { node, incarnation, from: node }, from);
    else receiveSuspect(draft, { node, incarnation, from: draft.state.self }, from);
  }
}

/** This member leaves. It reports that itself, so no suspicion comes first. */
export function leave(draft: Draft): void {
  const { node, incarnation } = draft.self;
  draft.put({ ...draft.self, state: "left", changedAt: draft.now });
  draft.broadcast(node, { kind: "dead", node, incarnation, from: node });
}

function addMember(draft: Draft, received: Description): void {
  if (draft.state.members.size >= MEMBERS_MAX) {
    draft.effects.push({ kind: "refused", node: received.node });
    return;
  }
  const member: Member = { ...describedBy(received), state: "alive", changedAt: draft.now };
  draft.add(member);
  draft.broadcast(member.node, { kind: "alive", ...describedBy(received) });
  draft.changed("joined", member);
}

/** Handles a report about this member itself: from before its restart, or from another node with its name. */
function receiveOwnState(draft: Draft, received: Description, from: Address | undefined): void {
  const { self } = draft;
  if (draft.state.phase !== "member") return;
  const isHere = [self.address, ...draft.state.formerly].some((each) =>
    sameAddress(each, received.address),
  );
  if (!isHere) {
    // Two nodes with one name would raise their incarnations against each other for ever.
    draft.effects.push({ kind: "conflict", member: self, other: received.address });
    return;
  }
  if (received.incarnation < self.incarnation) return;
  const isSame = sameAddress(self.address, received.address) && received.meta.equals(self.meta);
  if (received.incarnation === self.incarnation && isSame) return;
  refute(draft, received.incarnation, from);
}

/**
 * An accusation that was refuted before comes from a member that missed the refutation. Only that member gets
 * the answer.
 */
function answer(draft: Draft, accused: number, from: Address | undefined): void {
  if (draft.state.phase !== "member") return;
  if (accused >= draft.self.incarnation) refute(draft, accused, from);
  else if (from !== undefined) draft.send(from, { kind: "alive", ...describedBy(draft.self) });
}

/**
 * Refutes an accusation with a higher incarnation. All members get it, and the sender of the accusation first.
 */
function refute(draft: Draft, accused: number, to: Address | undefined): void {
  if (draft.state.phase !== "member") return;
  draft.addAwareness(1);
  const incarnation = Math.min(Math.max(accused, draft.self.incarnation) + 1, INCARNATION_MAX);
  draft.put({ ...draft.self, incarnation });
  const alive = { kind: "alive", ...describedBy(draft.self) } as const;
  draft.broadcast(alive.node, alive);
  if (to !== undefined) draft.send(to, alive);
}

function newSuspicion(draft: Draft, from: string): Suspicion {
  const { timings, members } = draft.state;
  let others = -2; // without this node and the suspect
  for (const member of members.values()) if (isLive(member)) others++;
  return {
    startedAt: draft.now,
    from,
    confirmations: [],
    // With hardly any member left to confirm, the suspicion waits for no confirmation.
    wanted: others <= timings.confirmations ? 0 : timings.confirmations,
    timeoutMsMin: timings.suspicionTimeoutMsMin,
    timeoutMsMax: timings.suspicionTimeoutMsMax,
    suspectNotified: false,
  };
}

/** Only the fields that a member reports about itself, without state or time. */
function describedBy({ node, incarnation, address, meta, versions }: Description): Description {
  return { node, incarnation, address, meta, versions };
}
