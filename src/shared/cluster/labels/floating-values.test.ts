import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { InvalidParameterError } from "../../../base/errors.ts";
import { checkLabels } from "../testing/label-checks.ts";
import { isFloatingAddress, parseFloatingAddresses } from "./floating-values.ts";
import { LABELS } from "./label-table.ts";
import { meantLabel } from "./misspelled-keys.ts";

test("the label accepts addresses as users type them", () => {
  for (const [value, addresses] of [
    ["192.168.99.50", ["192.168.99.50"]],
    [" '192.168.99.50', ", ["192.168.99.50"]],
    ["192.168.99.50/24", ["192.168.99.50"]],
    ["10.0.1.0/16", ["10.0.1.0"]],
    ["[FD00:99:0::50] 192.168.99.50/32", ["192.168.99.50", "fd00:99::50"]],
  ] as const) {
    checkLabels({ [LABELS.floating.name]: value });
    assert.deepEqual(LABELS.floating.of({ [LABELS.floating.name]: value }), addresses);
  }
});

test("the label refuses what no node can hold, and a stored one names no address", () => {
  for (const [value, problem] of [
    [",", /is empty/],
    ["true", /"true" is not an address: expected/],
    ["192.168.99.50:80", /is not an address/],
    ["192.168.99.50/33", /is not an address/],
    ["192.168.99.0/24", /the address of a whole network/],
    ["192.168.99.255/24", /the address of a whole network/],
    ["127.0.0.2", /loopback/],
    ["0.0.0.0", /no host's address/],
    ["224.0.0.18", /multicast/],
    ["fe80::1", /link-local/],
    ["10.0.0.1,10.0.0.2", /one IPv4 and one IPv6 address at most/],
  ] as const) {
    assert.throws(() => checkLabels({ [LABELS.floating.name]: value }), problem);
    assert.deepEqual(LABELS.floating.of({ [LABELS.floating.name]: value }), []);
  }
});

test("a misspelled label is recognized", () => {
  assert.equal(meantLabel("weft.publish.floting"), LABELS.floating.name);
  assert.equal(meantLabel("weft.publish.floating-ip"), LABELS.floating.name);
});

test("any value gives addresses that nodes accept, or an error for the user", async () => {
  const word = fc.oneof(fc.ipV4(), fc.ipV6(), fc.constantFrom("/", ",", "24", "::"), fc.string());
  await fc.assert(
    fc.property(fc.array(word, { maxLength: 4 }), (words) => {
      try {
        return parseFloatingAddresses(words.join("")).every(isFloatingAddress);
      } catch (error) {
        return error instanceof InvalidParameterError;
      }
    }),
  );
});
