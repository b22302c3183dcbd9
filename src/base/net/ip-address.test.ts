import assert from "node:assert/strict";
import { SocketAddress } from "node:net";
import { test } from "node:test";
import * as fc from "fast-check";
import {
  addressBytes,
  addressOfBytes,
  byFamily,
  canonicalIPv6,
  ipv6OfDigits,
  isWithin,
} from "./ip-address.ts";

const CASES = [
  ["127.0.0.1", "7f000001"],
  ["::", "00000000000000000000000000000000"],
  ["::1", "00000000000000000000000000000001"],
  ["fd00::", "fd000000000000000000000000000000"],
  ["2001:db8::2:1", "20010db8000000000000000000020001"],
  ["::10.0.0.1", "0000000000000000000000000a000001"],
  ["1:0:0:2::3", "00010000000000020000000000000003"],
] as const;

for (const [text, hex] of CASES) {
  test(`${text} and its bytes`, () => {
    assert.equal(addressBytes(text)?.toString("hex"), hex);
    assert.equal(addressOfBytes(Buffer.from(hex, "hex")), text);
  });
}

test("an IPv4-mapped address is read as IPv4, also in dotted notation", () => {
  assert.equal(addressOfBytes(addressBytes("::ffff:10.0.0.7") ?? Buffer.alloc(0)), "10.0.0.7");
});

test("other texts have no bytes, and other lengths are no address", () => {
  for (const text of ["", "host", "1.2.3", "010.0.0.1", "0x7f.0.0.1", "16777217", "fe80::1%eth0"])
    assert.equal(addressBytes(text), undefined);
  assert.equal(addressOfBytes(Buffer.alloc(5)), undefined);
});

test("any IPv6 address survives both conversions", async () => {
  await fc.assert(
    fc.property(fc.ipV6(), (text) => {
      const bytes = addressBytes(text) ?? Buffer.alloc(0);
      const back = addressOfBytes(bytes) ?? "";
      assert.deepEqual(addressOfBytes(addressBytes(back) ?? Buffer.alloc(0)), back);
    }),
  );
});

test("an address is within a network of its own family, and within itself", () => {
  for (const [address, network, expected] of [
    ["10.0.1.9", "10.0.0.0/23", true],
    ["10.0.2.0", "10.0.0.0/23", false],
    ["10.0.0.1", "10.0.0.2", false],
    ["fd00::1", "fd00:0::1", true],
    ["fd00::1", "::/0", true],
    ["10.0.0.1", "::/0", false],
  ] as const) {
    assert.equal(isWithin(address, network), expected, `${address} in ${network}`);
  }
});

test("addresses, networks and objects with them are separated by family", () => {
  assert.deepEqual(byFamily(["10.0.0.0/8", "fd00::/64", "127.0.0.1", "::1"]), {
    ipv4: ["10.0.0.0/8", "127.0.0.1"],
    ipv6: ["fd00::/64", "::1"],
  });
  const [a, b] = [{ subnet: "fd00::/64" }, { subnet: "10.0.0.0/8" }];
  assert.deepEqual(
    byFamily([a, b], ({ subnet }) => subnet),
    { ipv4: [b], ipv6: [a] },
  );
});

test("IPv6 addresses are written as the system writes them", async () => {
  const group = fc.oneof(fc.constant(0), fc.integer({ min: 0, max: 0xffff }));
  const any = fc.tuple(...Array.from({ length: 8 }, () => group));
  // These are written with an IPv4 address inside.
  const embedding = fc
    .tuple(fc.constantFrom(0, 0xffff), group, group)
    .map((last) => [0, 0, 0, 0, 0, ...last]);
  const groups = fc.oneof(any, embedding);
  await fc.assert(
    fc.property(groups, (made) => {
      const whole = made.map((each) => each.toString(16).padStart(4, "0"));
      const text = new SocketAddress({ address: whole.join(":"), family: "ipv6" }).address;
      assert.equal(addressBytes(text)?.toString("hex"), whole.join(""));
      assert.equal(ipv6OfDigits(whole.join("")), text);
      assert.equal(canonicalIPv6(whole.join(":").toUpperCase()), text);
    }),
  );
});
