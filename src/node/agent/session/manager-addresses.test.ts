import assert from "node:assert/strict";
import { test } from "node:test";
import { hostOf } from "../../../base/net/host-port.ts";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { ManagerAddresses } from "./manager-addresses.ts";

test("a moved manager tries the leader that another one has named before its own port", () => {
  const addresses = new ManagerAddresses({
    clock: new FakeClock(),
    managers: ["own:1"],
    undecryptableHosts: () => [],
  });
  addresses.setManagers(["leader:1", "other:1"], "other:1");
  const tried = Array.from({ length: 3 }, () => {
    addresses.addInitial();
    addresses.tryAnother();
    return addresses.next;
  });
  assert.deepEqual(tried, ["leader:1", "own:1", "other:1"]);
});

test("a searching node tries the leader that a manager has named, and then all other addresses", () => {
  const clock = new FakeClock();
  const addresses = new ManagerAddresses({
    clock,
    managers: ["own:1"],
    undecryptableHosts: () => ["restored"],
  });
  clock.advance(60_000);
  addresses.setManagers(["leader:1", "third:1", "other:1"], "other:1");
  const tried = Array.from({ length: 5 }, () => {
    addresses.tryAnother();
    return addresses.next;
  });
  assert.deepEqual(tried, ["leader:1", "third:1", "own:1", "restored:1", "other:1"]);
});

/** Each manager that answers has its list here. The other addresses are silent. */
const CYCLES: Record<string, Record<string, string>> = {
  "three managers have no leader": { a: "b c a", b: "c a b", c: "a b c" },
  "two followers name each other": { a: "b c a", b: "a c b" },
  "an outdated manager omits one": { a: "b c a", b: "a b", own: "b c a" },
  "the node's own port leads back to a manager whose successor is silent": {
    own: "b c d e a",
    a: "b c d e a",
    b: "c d e a b",
  },
};

for (const [name, lists] of Object.entries(CYCLES)) {
  test(`a searching node keeps trying every address if ${name}`, () => {
    const hosts = new Set(["own", "restored", ...(lists["a"]?.split(" ") ?? [])]);
    const attempt = search(lists, () => ["restored"]);
    for (let round = 0; round < 5; round++)
      assert.deepEqual(new Set(Array.from({ length: 3 * hosts.size }, attempt)), hosts);
  });
}

test("ever new unknown hosts do not keep a searching node from its managers", () => {
  let count = 0;
  const attempt = search({ a: "b c a" }, () => [`stranger${count++}`]);
  for (let round = 0; round < 5; round++) {
    const tried = Array.from({ length: 15 }, attempt);
    for (const host of ["a", "b", "c", "own"]) assert.ok(tried.includes(host), tried.join(" "));
  }
});

/** The node has lost its session with "a" a minute ago. The returned function makes one attempt, and returns its host. */
function search(lists: Record<string, string>, undecryptableHosts: () => string[]) {
  const clock = new FakeClock();
  const addresses = new ManagerAddresses({ clock, managers: ["own:1"], undecryptableHosts });
  const hearFrom = (host: string) => {
    const listed = lists[host]?.split(" ").map((each) => `${each}:1`);
    if (listed !== undefined) addresses.setManagers(listed, `${host}:1`);
  };
  hearFrom("a");
  clock.advance(60_000);
  return () => {
    addresses.tryAnother();
    const host = hostOf(addresses.next ?? "");
    hearFrom(host);
    return host;
  };
}
