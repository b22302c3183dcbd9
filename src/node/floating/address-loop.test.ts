import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { systemClock } from "../../base/clock.ts";
import { silentLogger } from "../../base/logger.ts";
import { AddressLoop, type AddressLoopComponents } from "./address-loop.ts";
import { electionOf, type Member } from "./election.ts";
import { ADDRESS, macOf, member } from "./testing/members.ts";

/** Node 1 decides to succeed the dead node 2. While it prepares its kernel, node 3 becomes `third`, and `macs` begin to answer. */
async function takeSlowly(third: Member, macs: readonly string[] = []) {
  const members = [member(1, "alive"), member(2, "dead", { term: 1 }), member(3, "alive")];
  const ended = Promise.withResolvers<void>();
  let hasTaken = false;
  const components = {
    clock: systemClock,
    log: silentLogger,
    lan: { probe: () => turn(members[2] === third ? macs : []) },
    holdings: { links: [], terms: new Map(), take: async () => void (hasTaken = true) },
    flows: {
      takeOver: (_: unknown, hold: () => Promise<void>) => {
        members[2] = third;
        return hold().finally(ended.resolve);
      },
    },
    situation: () => {
      const election = electionOf(ADDRESS, members);
      const facts = { now: 0, isWanted: true, mac: macOf(1), isOnHost: hasTaken, returns: 0 };
      return { ...facts, self: election.contenders[0], election };
    },
    linkFor: () => ({ name: "eth0" }),
    reachesHalf: async () => true,
    onChange: () => {},
    onTaken: () => {},
  };
  const loop = new AddressLoop(components as unknown as AddressLoopComponents, ADDRESS);
  loop.markDirty();
  await ended.promise;
  await loop.stop();
  return { hasTaken, problem: loop.status.problem };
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
