import assert from "node:assert/strict";
import { endianness } from "node:os";
import { describe, test } from "node:test";
import { makeNode, makeView } from "../testing/datapath-views.ts";
import { carriedIn, endpointIn, entryOf, hostsOf, meshValue } from "./layout.ts";

const ZERO = "00000000";
const HOST = {
  tunnel: 7,
  hz: 100,
  ports: [32_768, 60_999],
  udpKeptS: [120, 30],
  routesByMark: true,
} as const;
const skip = endianness() === "LE" ? false : "the bytes below are of little-endian machines";

describe("values that the daemon shares with its kernel program", { skip }, () => {
  test("the mesh: networks as addresses and masks, this node's MAC address", () => {
    const value = meshValue(makeView(), HOST);
    const words = value.toString("hex").match(/.{8}/g) ?? [];
    assert.deepEqual(words, [
      "07000000",
      // 90, 29, 10 and 300 seconds.
      ...[9_000, 2_900, 1_000, 30_000].map((jiffies) => hexOf(jiffies)),
      ...["0aff0000", ZERO, ZERO, ZERO, "ffff0000", ZERO, ZERO, ZERO],
      ...["fd5a9c3e", "71b20000", ZERO, ZERO, "ffffffff", "ffffffff", ZERO, ZERO],
      // MAC address, UDP port and underlay address, VNI, source ports.
      ...["02420aff", "000212b5", "c0a86364", "00100000", "0080476e"],
      "01000000",
    ]);
  });

  test("times after which conntrack must see a UDP flow again, within the host's own timeouts", () => {
    const times = (...udpKeptS: [number, number]) => {
      const value = meshValue(makeView(), { ...HOST, hz: 1, udpKeptS });
      return [value.readUInt32LE(4), value.readUInt32LE(8)];
    };
    assert.deepEqual(times(600, 60), [570, 59]);
    assert.deepEqual(times(20, 2), [15, 1]);
  });

  test("the other nodes' addresses in the underlay, if no packet has to take the device", () => {
    const view = makeView();
    const [first] = hostsOf(view);
    assert.deepEqual(first, ["03000000", Buffer.from("0aff0200c0a86365", "hex")]);
    const over6 = { ...view.self, underlayAddress: "2001:db8::1" };
    const barred = [{ encrypted: true }, { tunnelBroken: true }, { self: over6 }] as const;
    for (const one of barred) assert.equal(hostsOf({ ...view, ...one }).size, 0);
  });

  test("without IPv6 no address is a task's", () => {
    const { subnet6: _none, ...view } = makeView();
    const value = meshValue(view, HOST);
    const [subnet6, mask6] = [value.subarray(52, 68), value.subarray(68, 84)];
    assert.equal(subnet6.toString("hex"), ZERO.repeat(4));
    assert.equal(mask6.toString("hex"), "f".repeat(32));
  });

  test("a node that clients come by, by its conntrack zone", () => {
    const { key, value } = entryOf(makeNode(3));
    assert.equal(key.toString("hex"), "03000000");
    assert.equal(value.toString("hex"), "0aff0004");
  });

  for (const [name, address, key] of [
    ["IPv4", "10.255.0.9", `0aff0009${ZERO.repeat(3)}1f90${"06"}${"02"}`],
    ["IPv6", "fd5a::9", `fd5a0000${ZERO.repeat(2)}000000091f90${"06"}${"0a"}`],
  ] as const) {
    test(`what an endpoint has carried over ${name}, of all processors`, () => {
      const ofEach = [2, 3, 200, 3_000].map((number) => BigInt(number));
      const value = Buffer.from(new BigUint64Array([...ofEach, ...ofEach]).buffer);
      assert.equal(endpointIn(Buffer.from(key, "hex")), address);
      assert.deepEqual(carriedIn(Buffer.from(key, "hex"), value), {
        key: `tcp 8080 ${address}`,
        isAnswered: false,
        receivedPackets: 4,
        sentPackets: 6,
        receivedBytes: 400,
        sentBytes: 6_000,
      });
    });
  }
});

function hexOf(word: number): string {
  return Buffer.from(new Uint32Array([word]).buffer).toString("hex");
}
