import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { addressOfBytes, isWithin } from "../../base/net/ip-address.ts";
import { networkKeys } from "./checked-routes.ts";

test("a network's keys are prefixes of its own addresses only", async () => {
  const cases = fc.constantFrom(4, 16).chain((size) =>
    fc.record({
      // Without a byte 0 the address is not IPv4-mapped.
      bytes: fc.uint8Array({ min: 1, minLength: size, maxLength: size }),
      length: fc.nat(size * 8),
      flipped: fc.nat(size * 8 - 1),
    }),
  );
  await fc.assert(
    fc.property(cases, ({ bytes, length, flipped }) => {
      const network = `${addressOfBytes(bytes)}/${length}`;
      const client = Buffer.from(bytes);
      client.writeUInt8(client.readUInt8(flipped >> 3) ^ (0x80 >> (flipped & 7)), flipped >> 3);
      const digits = client.toString("hex").toUpperCase();
      const matches = (index: number) =>
        networkKeys(1, network).some((key) =>
          `${digits.length}/${index}/${digits}`.startsWith(key),
        );
      assert.equal(matches(1), isWithin(addressOfBytes(client) ?? "", network));
      assert.equal(matches(12), false);
    }),
    { numRuns: 500 },
  );
});
