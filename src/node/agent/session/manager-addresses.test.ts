import assert from "node:assert/strict";
import { test } from "node:test";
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
  const tried = Array.from({ length: 6 }, () => {
    addresses.tryAnother();
    return addresses.next;
  });
  assert.deepEqual([...new Set(tried)], ["leader:1", "own:1", "restored:1", "third:1", "other:1"]);
});
