import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { isWithin, withoutPrefixLength } from "../../../base/net/ip-address.ts";
import { parseNetworks } from "../labels/address-values.ts";
import { areApart } from "./shared-ports.ts";

const anyNetwork = fc.oneof(
  fc.tuple(fc.nat(15), fc.integer({ min: 28, max: 32 })).map(([n, bits]) => `10.0.0.${n}/${bits}`),
  fc.tuple(fc.nat(9), fc.integer({ min: 125, max: 128 })).map(([n, bits]) => `fd00::${n}/${bits}`),
  fc.constantFrom("::/0", "0.0.0.0/1", "255.255.255.255", "::1", "0.0.0.1"),
);
const anyLimit = fc
  .array(anyNetwork, { minLength: 1, maxLength: 3 })
  .map((networks) => parseNetworks(networks.join()));

test("two limits are apart if no network of one begins within the other", async () => {
  const beginsIn = (some: readonly string[], others: readonly string[]) =>
    some.some((one) => others.some((other) => isWithin(withoutPrefixLength(one), other)));
  await fc.assert(
    fc.property(anyLimit, anyLimit, (a, b) => {
      assert.equal(areApart({ boundTo: a }, { boundTo: b }), !beginsIn(a, b) && !beginsIn(b, a));
    }),
    { numRuns: 1_000 },
  );
});
