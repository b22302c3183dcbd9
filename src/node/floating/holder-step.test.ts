/** Cases that whole clusters in the simulation do not reach: blocked gossip, foreign users of a held address, and clouds. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { HOLDER_AWAY_MS_MAX } from "../keeper/protocol.ts";
import type { NodeClaims } from "./claims.ts";
import { type Contender, electionOf, type Member, plannedSuccessor } from "./election.ts";
import {
  type Action,
  afterCount,
  afterProbe,
  askedSuccessor,
  type HolderState,
  INITIAL_STATE,
  PROBE_MS,
  step,
} from "./holder-step.ts";
import { ADDRESS, macOf, member } from "./testing/members.ts";

/** Runs a node until it takes or releases the address or changes its term, for two minutes at most. `answers` reply to each probe until `silentAt`, and the nodes that are not dead to each count. */
function run(
  index: number,
  members: readonly Member[],
  answers: readonly string[] = [],
  silentAt = Infinity,
) {
  const election = electionOf(ADDRESS, members);
  const self = election.contenders.find(({ node }) => node.index === index) as Contender;
  const facts = { self, election, isWanted: true, mac: macOf(index), returns: 0 };
  let [state, now] = [INITIAL_STATE, 0];
  while (now < 120_000) {
    const next = step(state, { ...facts, now, isOnHost: self.term !== undefined });
    const action: Action = next.action;
    state = next.state;
    if (["take", "release", "set-term"].includes(action.kind)) return { ...action, at: now };
    const living = members.filter((one) => one.state === "alive" || one.state === "suspect");
    if (action.kind === "count")
      state = afterCount(state, living.length * 2 >= members.length, now);
    if (action.kind === "wait") now += action.ms ?? Number.POSITIVE_INFINITY;
    if (action.kind !== "probe" && action.kind !== "probe-hosts") continue;
    now += PROBE_MS;
    const found =
      action.kind === "probe" ? answers : action.hosts.filter((one) => answers.includes(one));
    state = afterProbe(state, now - PROBE_MS > silentAt ? [] : found, { now, tookMs: PROBE_MS });
  }
  return undefined;
}

test("nodes that do not gossip take a free address at different times, so the later one gets an answer", () => {
  const times = [1, 2, 3].map((self) => {
    const members = [1, 2, 3].map((index) => member(index, index === self ? "alive" : undefined));
    assert.equal(run(self, members, [macOf(9)]), undefined);
    return run(self, members)?.at;
  });
  assert.deepEqual(times, [500, 800, 1_100]);
});

test("of two holders that do not gossip, only the one with the higher MAC address gives way", () => {
  const higher = run(
    2,
    [member(1, "dead"), member(2, "alive", { term: 1 }), member(3, "alive")],
    [macOf(1)],
  );
  assert.equal(higher?.kind, "release");
  const members = [member(1, "alive", { term: 1 }), member(2, "dead"), member(3, "alive")];
  // If both gave way, clients would have no holder. That must not happen when the other one is up to a second late.
  for (let lateMs = 0; lateMs <= 1_000; lateMs += PROBE_MS)
    assert.equal(run(1, members, [macOf(2)], higher.at + lateMs), undefined, `${lateMs} ms late`);
  assert.partialDeepStrictEqual(run(1, members, [macOf(2)]), { kind: "release", holder: 2 });
});

test("a holder keeps its address while a living member still answers for it", () => {
  const members = [member(1, "alive", { term: 2 }), member(2, "alive", { term: 1 })];
  assert.equal(run(1, members, [macOf(2)]), undefined);
  assert.equal(run(2, members, [macOf(1)])?.at, PROBE_MS);
});

test("of two holders that do not gossip yet, the worse claim ends first, whatever the MAC addresses", () => {
  const yieldsAt = (term: number, rival: { term?: number }, index: 1 | 2) => {
    const members = [
      member(index, "alive", { term }),
      member(3 - index, "dead", rival),
      member(3, "alive"),
    ];
    return run(index, members, [macOf(3 - index)])?.at ?? Number.NaN;
  };
  // The second one may notice the conflict 5 s later.
  assert.ok(yieldsAt(0, { term: 4 }, 1) + 5_000 < yieldsAt(4, {}, 2));
  assert.ok(yieldsAt(4, {}, 1) + 5_000 < yieldsAt(5, { term: 4 }, 2));
});

test("a holder loses its term only after it has been cut off for ten seconds, and gains one likewise", () => {
  const holding = (term: number, state: Member["state"]) =>
    run(1, [member(1, "alive", { term }), member(2, "dead"), member(3, state)]);
  const changes = [holding(2, "dead"), holding(0, "suspect")];
  assert.deepEqual(
    changes.map((one) => one?.kind === "set-term" && one.term),
    [0, 1],
  );
  assert.ok(changes.every((one) => one !== undefined && one.at >= 10_000 && one.at < 16_000));
  assert.equal(holding(2, "suspect"), undefined);
});

test("a node that suspects the others still takes a vacant address with a term, if they answer", () => {
  const taken = run(1, [member(1, "alive"), member(2, "suspect"), member(3, "dead", { term: 4 })]);
  assert.equal(taken?.kind === "take" && taken.term, 5);
});

const unserved = (ports: number, isTotal = false) => ({
  obstacles: new Map(ports === 0 ? [] : [[ADDRESS, { ports, isTotal, reason: "" }]]),
});

test("a holder asks the node that serves the most ports", () => {
  const asked = (own: Partial<NodeClaims>, ...others: Partial<NodeClaims>[]) => {
    const members = [{ ...own, term: 1 }, ...others].map((one, at) => member(at + 1, "alive", one));
    const election = electionOf(ADDRESS, members);
    const facts = { isWanted: true, mac: macOf(1), isOnHost: true, now: 0, returns: 0 };
    const { state } = step(INITIAL_STATE, {
      ...facts,
      election,
      self: election.contenders[0] as Contender,
    });
    assert.equal(askedSuccessor(state, 4_999), undefined);
    return askedSuccessor(state, 5_000);
  };
  assert.equal(asked(unserved(3), unserved(2), unserved(1)), 3);
  assert.equal(asked(unserved(1), unserved(1), unserved(2)), undefined);
  assert.equal(asked(unserved(1, true), unserved(0)), 2);
});

test("a holder that shuts down passes its address even to a node that serves less", () => {
  const holder = member(1, "alive", { term: 1, isLeaving: true });
  const election = electionOf(ADDRESS, [
    holder,
    member(2, "alive", unserved(2)),
    member(3, "alive", unserved(1)),
  ]);
  assert.equal(plannedSuccessor(election)?.node.index, 3);
});

test("a second node begins no planned move while the first successor is only suspected", () => {
  const third = (successor: Member) =>
    run(3, [member(1, "alive", { term: 2, isLeaving: true }), successor, member(3, "alive")]);
  assert.equal(third(member(2, "suspect")), undefined);
  assert.equal(third(member(2, "suspect", { term: 3 })), undefined);
  assert.equal(third(member(2, "dead"))?.kind, "take");
});

test("the second candidate takes an address that the first one leaves vacant", () => {
  const members = [member(1, "alive"), member(2, "alive"), member(3, "dead", { term: 4 })];
  const take = { kind: "take", term: 5, from: 3, isPlanned: false };
  assert.deepEqual(run(1, members), { ...take, at: 500 });
  assert.deepEqual(run(2, members), { ...take, at: 3_500 });
});

test("a living holder that has no claims any more is not asked for its flows", () => {
  const [self, holder] = [member(1, "alive"), member(2, "alive", { term: 1 })];
  const stepWith = (state: HolderState, other: Member) => {
    const election = electionOf(ADDRESS, [self, other]);
    const facts = { isWanted: true, mac: macOf(1), isOnHost: false, now: 0, returns: 0 };
    return step(state, { ...facts, election, self: election.contenders[0] as Contender });
  };
  const silent = {
    ...stepWith(INITIAL_STATE, holder).state,
    silentMs: 1_000,
    reach: { isHalf: true, at: 0, since: 0 },
  };
  const take = { kind: "take", term: 2, from: 2 };
  assert.deepEqual(stepWith(silent, member(2, "alive")).action, { ...take, isPlanned: true });
  const { action } = stepWith(silent, { ...holder, claims: undefined });
  assert.deepEqual(action, { ...take, isPlanned: false });
});

test("in a cloud, a holder without a daemon keeps its address for a minute if its host answers", () => {
  const inCloud = { hasProgram: true, links: [] };
  const members = [member(1, "dead", { ...inCloud, term: 1 }), member(2, "alive", inCloud)];
  assert.equal(run(2, members)?.at, 500);
  const late = run(2, members, ["192.168.99.1"])?.at ?? 0;
  assert.ok(late > HOLDER_AWAY_MS_MAX && late < HOLDER_AWAY_MS_MAX + 2_000, String(late));
});

/** The times at which node 1 announces its address after a member's return. Node 2 answers until `silentAt`. */
function announcementsAfterReturn(term: number, rival: Member, silentAt = 1_000) {
  const election = electionOf(ADDRESS, [member(1, "alive", { term }), rival, member(3, "alive")]);
  const self = election.contenders[0] as Contender;
  const facts = { self, election, isWanted: true, mac: macOf(1), isOnHost: true, returns: 1 };
  const times: number[] = [];
  // This probe was sent during the cut.
  let [state, now] = [afterProbe(INITIAL_STATE, [], { now: 0, tookMs: PROBE_MS }), 0];
  while (now < silentAt + 4_000) {
    const { action, state: next } = step(state, { ...facts, now });
    state = next;
    if (action.kind === "announce") times.push(now);
    if (action.kind === "count") state = afterCount(state, true, now);
    if (action.kind === "wait") now += action.ms ?? Number.POSITIVE_INFINITY;
    if (action.kind !== "probe") continue;
    now += PROBE_MS;
    state = afterProbe(state, now < silentAt ? [macOf(2)] : [], { now, tookMs: PROBE_MS });
  }
  return times;
}

test("a returning holder does not announce its address while another node answers, whatever its last known claim", () => {
  for (const [term, rival] of [
    [4, member(2, "dead")],
    [4, member(2, "alive")],
    [4, member(2, "dead", { term: 3 })],
    [0, member(2, "dead", { term: 4 })],
  ] as const)
    assert.deepEqual(announcementsAfterReturn(term, rival), [1_100, 1_600, 2_100, 2_600]);
});

test("a holder announces its address again if a member without a claim answers for good", () => {
  const times = announcementsAfterReturn(5, member(2, "alive"), 60_000);
  assert.deepEqual(times.slice(0, 2), [20_100, 20_600]);
});

test("a holder counts the nodes as soon as it suspects one, and not while one stays dead", () => {
  const actions = (["alive", "suspect", "dead"] as const).map((third) => {
    const members = [member(1, "alive", { term: 1 }), member(2, "alive"), member(3, third)];
    const election = electionOf(ADDRESS, members);
    const self = election.contenders[0] as Contender;
    const facts = { self, election, isWanted: true, mac: macOf(1), returns: 0, isOnHost: true };
    return step({ ...INITIAL_STATE, roundAt: 0 }, { ...facts, now: 1 }).action.kind;
  });
  assert.deepEqual(actions, ["wait", "count", "wait"]);
});
