import assert from "node:assert/strict";
import { test } from "node:test";
import { makeAddress } from "../../kernel/routes/testing/host-objects.ts";
import { marksOf } from "./passing-addresses.ts";

test("addresses that a router has replaced, or that change for privacy, will go; those given by hand stay", () => {
  const { passing, learned } = marksOf([
    makeAddress("eth0", "2001:db8:1::1/64", { isPermanent: false, isDeprecated: true }),
    makeAddress("eth0", "2001:db8:1::2/64", { isPermanent: false, isSecondary: true }),
    makeAddress("eth0", "2001:db8:1::3/64", { isPermanent: false }),
    makeAddress("eth0", "2001:db8:1::4/64", { isDeprecated: true }),
    makeAddress("eth0", "2001:db8:1::5/64"),
  ]);
  assert.deepEqual([...passing], ["2001:db8:1::1", "2001:db8:1::2"]);
  assert.deepEqual([...learned], ["2001:db8:1::1", "2001:db8:1::2", "2001:db8:1::3"]);
  assert.deepEqual(marksOf([]), { passing: new Set(), learned: new Set() });
});
