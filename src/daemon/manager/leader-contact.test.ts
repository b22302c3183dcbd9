import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { LeaderContact } from "./leader-contact.ts";

/** The manager "c" of three, which follows "a". */
function follower() {
  const clock = new FakeClock();
  const replica = {
    leader: { nodeID: "a", addr: "a:2377" } as { nodeID: string; addr: string } | undefined,
    leaderlessMs: 0,
    hasMajority: true,
    managers: { a: "a:2377", b: "b:2377", c: "c:2377" },
    isReachable: (nodeID: string) => nodeID !== "a",
    quietMs: (): number => 0,
    refresh: async () => {},
  };
  return { clock, replica, contact: new LeaderContact({ clock, replica: () => replica }) };
}

const unanswered = () => Promise.reject(new Error("deadline exceeded"));

test("a manager warns while the leader does not confirm its state", async () => {
  const { replica, contact } = follower();
  const { refresh } = replica;
  replica.refresh = unanswered;
  await contact.refreshAfterElection();
  assert.match(contact.outdated?.warning.problem ?? "", /the leader has not confirmed/);
  replica.refresh = refresh;
  await contact.refresh();
  assert.equal(contact.outdated, undefined);
});

test("a read waits for an election, and then has the next leader's state", async () => {
  const { clock, replica, contact } = follower();
  const { refresh } = replica;
  Object.assign(replica, { refresh: unanswered, quietMs: () => 1_000 });
  const reading = contact.refreshAfterElection().then(() => contact.outdated);
  for (const next of [
    { leader: undefined },
    { leader: { nodeID: "b", addr: "b:2377" }, refresh },
  ]) {
    await setImmediate();
    Object.assign(replica, next);
    clock.advance(1_000);
  }
  assert.equal(await reading, undefined);
});

for (const lost of [{ hasMajority: false }, { leaderlessMs: 10_000 }]) {
  test(`with ${JSON.stringify(lost)} a read does not wait, and names the managers in reach`, async () => {
    const { replica, contact } = follower();
    Object.assign(replica, { leader: undefined, ...lost });
    await contact.refreshAfterElection();
    assert.deepEqual(contact.outdated?.withoutLeader, { reachable: ["b", "c"] });
  });
}
