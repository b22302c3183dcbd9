/**
 * Finds out whether members are alive. If a member does not answer a ping, other
 * members ping it too, and TCP is tried. Without any answer within an interval it becomes suspect. A
 * member that finds itself slow or cut off waits longer before it suspects others.
 */
import type { Address } from "./address.ts";
import type { Draft } from "./draft.ts";
import { receiveSuspect } from "./membership.ts";
import type { Message } from "./messages.ts";
import { noteAnswer, notePing, takeTarget } from "./probe-schedule.ts";
import { type IndirectProbe, isLive, type Member, type Probe } from "./swim-state.ts";

/** Probes for other members at one time. Further requests are ignored, without a nack. */
export const INDIRECT_PROBES_MAX = 256;
/** A helper sends its nack after this share of the probe timeout, so that it arrives in time. */
const NACK_SHARE = 0.6;
/** Members support pings over TCP, and nacks, from these protocol versions on. */
const STREAM_PING_PROTOCOL_MIN = 3;
const NACK_PROTOCOL_MIN = 4;
/** Answers through helpers and over TCP carry no digest. */
const NO_DIGEST = Buffer.alloc(0);

/** Continues the current probe, or starts the next one. */
export function probeTick(draft: Draft): void {
  const { probe } = draft.state;
  const { now } = draft;
  if (probe !== undefined && probe.nacksExpected === undefined && now >= probe.timeoutAt) {
    askOthers(draft, probe);
  } else if (probe?.nacksExpected !== undefined && now >= probe.deadlineAt) {
    fail(draft, probe, probe.nacksExpected);
  }
  if (draft.state.probe === undefined && now >= draft.state.probeAt) begin(draft);
}

/** Sends a suspect the accusation directly, so that it can refute it. */
export function notifySuspect(draft: Draft, suspect: Member): void {
  const ping: Message = { kind: "ping", sequence: draft.nextSequence(), node: suspect.node };
  draft.send(suspect, ping, ...accusations(draft, suspect));
}

/** Sends a nack for probes without an answer, and drops old ones. */
export function indirectProbeTick(draft: Draft): void {
  for (const [sequence, indirect] of draft.state.indirectProbes) {
    if (indirect.nackAt !== undefined && draft.now >= indirect.nackAt) {
      draft.send(indirect.requester, { kind: "nack", sequence: indirect.requesterSequence });
      putIndirectProbe(draft, sequence, { ...indirect, nackAt: undefined });
    } else if (draft.now >= indirect.expiresAt) putIndirectProbe(draft, sequence, undefined);
  }
}

export function receivePing(draft: Draft, sequence: number, node: string, from: Address): void {
  // This ping was sent to a wrong or reused address. An answer would keep the other member alive.
  if (node !== "" && node !== draft.state.self) return;
  const { digest } = draft.state;
  draft.send(from, { kind: "ack", sequence, ...(digest.length > 0 && { payload: digest }) });
  notePing(draft, from);
}

export function receivePingReq(
  draft: Draft,
  request: Extract<Message, { kind: "pingReq" }>,
  from: Address,
): void {
  if (draft.state.indirectProbes.size >= INDIRECT_PROBES_MAX) return;
  const { probeTimeoutMs, probeIntervalMs } = draft.state.timings;
  const sequence = draft.nextSequence();
  putIndirectProbe(draft, sequence, {
    requester: from,
    requesterSequence: request.sequence,
    nackAt: request.nack ? draft.now + probeTimeoutMs * NACK_SHARE : undefined,
    expiresAt: draft.now + probeIntervalMs,
  });
  draft.send(request.target, { kind: "ping", sequence, node: request.node });
}

export function receiveAck(draft: Draft, sequence: number, digest?: Buffer): void {
  const { probe, indirectProbes } = draft.state;
  if (probe?.sequence === sequence) {
    draft.effects.push({ kind: "digest", node: probe.node, digest: digest ?? NO_DIGEST });
    draft.state.probe = undefined;
    draft.state.probeAt = Math.max(draft.state.probeAt, draft.now);
    if (probe.nacksExpected === undefined) noteAnswer(draft, probe.node);
    draft.addAwareness(-1);
    return;
  }
  const indirect = indirectProbes.get(sequence);
  if (indirect === undefined) return;
  draft.send(indirect.requester, { kind: "ack", sequence: indirect.requesterSequence });
  putIndirectProbe(draft, sequence, undefined);
}

export function receiveNack(draft: Draft, sequence: number): void {
  const { probe } = draft.state;
  if (probe?.sequence === sequence) draft.state.probe = { ...probe, nacks: probe.nacks + 1 };
}

function begin(draft: Draft): void {
  const { timings, awareness } = draft.state;
  const target = takeTarget(draft);
  if (target === undefined) return;
  const sequence = draft.nextSequence();
  const intervalMs = timings.probeIntervalMs * (awareness + 1);
  draft.state.probe = {
    node: target.node,
    sequence,
    timeoutAt: draft.now + timings.probeTimeoutMs,
    deadlineAt: draft.now + intervalMs,
    nacksExpected: undefined,
    nacks: 0,
  };
  draft.send(target, { kind: "ping", sequence, node: target.node }, ...accusations(draft, target));
}

/** The ping to a suspect contains the accusation, so that its answer can refute it. */
function accusations(draft: Draft, { node, incarnation, state }: Member): Message[] {
  return state === "suspect"
    ? [{ kind: "suspect", node, incarnation, from: draft.state.self }]
    : [];
}

function askOthers(draft: Draft, probe: Probe): void {
  const target = draft.state.members.get(probe.node);
  if (target === undefined || !isLive(target)) {
    draft.state.probe = undefined; // other members decided meanwhile
    return;
  }
  const { sequence, node } = probe;
  let nacksExpected = 0;
  for (const helper of draft.pickLive(draft.state.timings.indirectChecks, node)) {
    const nack = (helper.versions[1] ?? 0) >= NACK_PROTOCOL_MIN;
    if (nack) nacksExpected++;
    draft.send(helper, { kind: "pingReq", sequence, node, target: target.address, nack });
  }
  if ((target.versions[1] ?? 0) >= STREAM_PING_PROTOCOL_MIN) {
    draft.effects.push({ kind: "streamPing", to: target.address, sequence, node });
  }
  // If this happens late, the helpers still get their full time.
  const { probeIntervalMs, probeTimeoutMs } = draft.state.timings;
  const deadlineAt = Math.max(probe.deadlineAt, draft.now + probeIntervalMs - probeTimeoutMs);
  draft.state.probe = { ...probe, deadlineAt, nacksExpected };
}

function fail(draft: Draft, probe: Probe, nacksExpected: number): void {
  draft.state.probe = undefined;
  // Missing nacks mean that this node is probably cut off, not all of its helpers.
  draft.addAwareness(nacksExpected > 0 ? Math.max(0, nacksExpected - probe.nacks) : 1);
  const target = draft.state.members.get(probe.node);
  if (target === undefined) return;
  const { node, incarnation } = target;
  receiveSuspect(draft, { node, incarnation, from: draft.state.self });
}

function putIndirectProbe(
  draft: Draft,
  sequence: number,
  indirect: IndirectProbe | undefined,
): void {
  const indirectProbes = new Map(draft.state.indirectProbes);
  if (indirect === undefined) indirectProbes.delete(sequence);
  else indirectProbes.set(sequence, indirect);
  draft.state.indirectProbes = indirectProbes;
}
