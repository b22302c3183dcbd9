import assert from "node:assert/strict";
import { test } from "node:test";
import { abortOf, completeSCTP } from "./sctp-packet.ts";

test("the checksum is CRC32c, with its least significant byte first", () => {
  // RFC 3720, appendix B.4: 32 zero bytes have the sum 0x8a9136aa.
  const packet = Buffer.alloc(32);
  completeSCTP(packet);
  assert.equal(packet.toString("hex", 8, 12), "aa36918a");
});

test("an ABORT has the receiver's tag, over IPv4 and IPv6", () => {
  for (const [from, to, headerBytes] of [
    ["10.255.0.9", "192.168.99.200", 20],
    ["fd00::9", "fd00::200", 40],
  ] as const) {
    const { packet } = abortOf({ address: from, port: 80 }, { address: to, port: 40_001 }, 7);
    const segment = packet.subarray(headerBytes);
    assert.deepEqual([segment.readUInt16BE(0), segment.readUInt16BE(2)], [80, 40_001]);
    assert.equal(segment.readUInt32BE(4), 7);
    assert.equal(segment.toString("hex", 12), "06000004");
  }
});
