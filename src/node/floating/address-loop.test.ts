import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { systemClock } from "../../base/clock.ts";
import { silentLogger } from "../../base/logger.ts";
import { AddressLoop, type AddressLoopComponents } from "./address-loop.ts";
import { electionOf, type Member } from "./election.ts";
import type { Takeover } from "./flows/handover.ts";
import { ADDRESS, macOf, member } from "./testing/members.ts";

/** The loop of node 1, which succeeds the dead node 2. `parts` has its LAN and its handover. */
function startLoop(parts: object, third = () => member(3, "alive")) {
  let hasTaken = false;
  const components = {
    clock: systemClock,
    log: silentLogger,
    holdings: {
      links: [],
      terms: new Map(),
      get: () => undefined,
      take: async () => void (hasTaken = true),
    },
    situation: () => {
      const members = [member(1, "alive"), member(2, "dead", { term: 1 }), third()];
      const election = electionOf(ADDRESS, members);
      const facts = { now: 0, isWanted: true, mac: macOf(1), isOnHost: hasTaken, returns: 0 };
      return { ...facts, self: election.contenders[0], election };
    },
    linkFor: () => ({ name: "eth0" }),
    reachesHalf: async () => true,
    onChange: () => {},
    onTaken: () => {},
    ...parts,
  };
  const loop = new AddressLoop(components as unknown as AddressLoopComponents, ADDRESS);
  loop.markDirty();
  return { loop, hasTaken: () => hasTaken };
}

/** While node 1 prepares its kernel, node 3 becomes `third`, and `macs` begin to answer. */
async function takeSlowly(third: Member, macs: readonly string[] = []) {
  const ended = Promise.withResolvers<void>();
  let hasBegun = false;
  const takeOver = (_: Takeover, hold: () => Promise<void>) => {
    hasBegun = true;
    return hold().finally(ended.resolve);
  };
  const { loop, hasTaken } = startLoop(
    { lan: { probe: () => turn(hasBegun ? macs : []) }, flows: { takeOver } },
    () => (hasBegun ? third : member(3, "alive")),
  );
  await ended.promise;
  await loop.stop();
  return { hasTaken: hasTaken(), problem: loop.status.problem };
}

test("a slow node takes an address that is still free", async () => {
  assert.deepEqual(await takeSlowly(member(3, "alive")), { hasTaken: true, problem: undefined });
});

test("a slow node leaves an address with the next candidate, which has taken it meanwhile", async () => {
  assert.deepEqual(await takeSlowly(member(3, "alive", { term: 2 })), {
    hasTaken: false,
    problem: undefined,
  });
});

test("a slow node leaves an address with its holder, which answers again after a cut", async () => {
  assert.deepEqual(await takeSlowly(member(3, "alive"), [macOf(2)]), {
    hasTaken: false,
    problem: undefined,
  });
});

test("a handover ends without a problem if another node has claimed the address since its start", async () => {
  const begun = Promise.withResolvers<Takeover>();
  let third = member(3, "alive");
  const takeOver = async (takeover: Takeover) => begun.resolve(takeover);
  const parts = { lan: { probe: () => turn([]) }, flows: { takeOver } };
  const { loop, hasTaken } = startLoop(parts, () => third);
  const { assertUnclaimed } = await begun.promise;
  assertUnclaimed();
  third = member(3, "alive", { term: 2 });
  assert.throws(assertUnclaimed, /another node has taken/);
  await loop.stop();
  assert.deepEqual([hasTaken(), loop.status.problem], [false, undefined]);
});

test("the handover of a node that was cut off learns when the real holder answers again", async (t) => {
  const taken = Promise.withResolvers<Takeover>();
  let macs: readonly string[] = [];
  const takeOver = (takeover: Takeover, hold: () => Promise<void>) =>
    hold().then(() => taken.resolve(takeover));
  const { loop } = startLoop({
    lan: { probe: () => turn(macs) },
    flows: { takeOver, delayResets: async () => {} },
    reachesHalf: async () => false,
  });
  t.after(() => loop.stop());
  const { hasRival } = await taken.promise;
  assert.equal(await hasRival?.(), false);
  macs = [macOf(2)];
  assert.equal(await hasRival?.(), true);
});

test("only a node that is cut off delays its resets, and it does so before it takes the address", async (t) => {
  const delayedAtTakeover = (isHalf: boolean) =>
    new Promise((resolve) => {
      const delayed: string[] = [];
      const flows = {
        delayResets: async (address: string) => delayed.push(await turn(address)),
        takeOver: (_: Takeover, hold: () => Promise<void>) => {
          resolve([...delayed]);
          return hold();
        },
      };
      const lan = { probe: () => turn([]) };
      const { loop } = startLoop({ lan, flows, reachesHalf: async () => isHalf });
      t.after(() => loop.stop());
    });
  assert.deepEqual(await delayedAtTakeover(false), [ADDRESS]);
  assert.deepEqual(await delayedAtTakeover(true), []);
});
