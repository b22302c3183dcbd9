import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import type { LoggedPacket } from "../../../kernel/nft/packet-log.ts";
import { AF_INET, AF_INET6 } from "../../../kernel/system/sockets.ts";
import { askedAgain } from "./ask-again.ts";

const TCP = 6;
const UDP = 17;
const CLIENT = [192, 168, 99, 200];
const HOST = [192, 168, 99, 100];
const CLIENT6 = "20010db80099000000000000000000c8";
const HOST6 = "20010db8009900000000000000000064";

/** Destination address, source address and protocol. */
const LINK_HEADER = Buffer.from("0200c0a863640200c0a863c80800", "hex");

function from(link: number, packet: Buffer): LoggedPacket {
  return { link, packet, linkHeader: link > 1 ? LINK_HEADER : Buffer.alloc(0) };
}

interface Sent {
  readonly protocol?: number;
  readonly port?: number;
  /** After the ports. */
  readonly rest?: Buffer;
}

function segmentOf({ protocol = TCP, port = 40_000, rest }: Sent): Buffer {
  const header = Buffer.alloc(4);
  header.writeUInt16BE(port, 0);
  header.writeUInt16BE(8080, 2);
  return Buffer.concat([header, rest ?? Buffer.alloc(protocol === TCP ? 16 : 4)]);
}

function packet4(sent: Sent, fragment = 0): Buffer {
  const segment = segmentOf(sent);
  const header = Buffer.from([0x45, 0, 0, 0, 0, 7, 0, 0, 64, sent.protocol ?? TCP, 0, 0]);
  header.writeUInt16BE(20 + segment.length, 2);
  header.writeUInt16BE(fragment, 6);
  return Buffer.concat([header, Buffer.from([...CLIENT, ...HOST]), segment]);
}

function packet6(sent: Sent): Buffer {
  const segment = segmentOf(sent);
  const header = Buffer.from([0x60, 0, 0, 0, 0, 0, sent.protocol ?? TCP, 64]);
  header.writeUInt16BE(segment.length, 4);
  return Buffer.concat([header, Buffer.from(CLIENT6 + HOST6, "hex"), segment]);
}

/** RFC 1071: with a correct checksum, the sum of all words is all ones. */
function sumOf(packet: Buffer): number {
  const isIPv4 = packet.readUInt8(0) >> 4 === 4;
  const segment = packet.subarray(isIPv4 ? 20 : 40);
  const pseudo = Buffer.from([0, packet.readUInt8(isIPv4 ? 9 : 6), 0, 0]);
  pseudo.writeUInt16BE(segment.length, 2);
  const ends = isIPv4 ? packet.subarray(12, 20) : packet.subarray(8, 40);
  const padding = Buffer.alloc(segment.length % 2);
  const bytes = Buffer.concat([ends, pseudo, segment, padding]);
  let sum = 0;
  for (let at = 0; at < bytes.length; at += 2) sum += bytes.readUInt16BE(at);
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >>> 16);
  return sum;
}

describe("a packet for a port without a task", () => {
  it("is repeated to the same destination, with a correct checksum and all data", async () => {
    const anyRest = fc
      .uint8Array({ minLength: 16, maxLength: 100 })
      .map((bytes) => Buffer.from(bytes));
    await fc.assert(
      fc.property(anyRest, fc.constantFrom(TCP, UDP), (rest, protocol) => {
        for (const [packet, family, to, kind] of [
          [packet4({ protocol, rest }), AF_INET, Buffer.from(HOST), "0800"],
          [packet6({ protocol, rest }), AF_INET6, Buffer.from(HOST6, "hex"), "86dd"],
        ] as const) {
          const { own, others } = askedAgain([from(0, packet), from(7, packet)]);
          const [again, frame] = [own[0], others[0]];
          assert(again !== undefined && frame !== undefined);
          assert.equal(again.family, family);
          assert.equal(sumOf(again.packet), 0xffff);
          assert.deepEqual(
            again.to.subarray(family === AF_INET ? 4 : 8).subarray(0, to.length),
            to,
          );
          const carriedAt = packet.length - rest.length + (protocol === TCP ? 14 : 4);
          assert.deepEqual(again.packet.subarray(carriedAt), packet.subarray(carriedAt));
          assert.equal(frame.link, 7);
          assert.equal(frame.frame.toString("hex", 0, 14), `0200c0a86364024200000000${kind}`);
          assert.deepEqual(frame.frame.subarray(14), again.packet);
        }
      }),
    );
  });

  it("is repeated once for a retransmitted SYN, and for each datagram", () => {
    const sent = (protocol: number) =>
      [40_000, 40_001, 40_000].map((port) => from(7, packet4({ protocol, port })));
    assert.equal(askedAgain(sent(TCP)).others.length, 2);
    assert.equal(askedAgain(sent(UDP)).others.length, 3);
  });

  it("is not repeated if it is a fragment, has another protocol, or came by a link without addresses", () => {
    const whole = packet4({});
    const parts = [
      ...[whole.subarray(0, 30), whole.subarray(0, 10), packet4({}, 0x2000), packet4({}, 100)],
      ...[
        packet4({ protocol: 1 }),
        packet4({ rest: Buffer.alloc(3) }),
        packet6({}).subarray(0, 50),
      ],
    ].flatMap((packet) => [from(0, packet), from(7, packet)]);
    const bare = { link: 7, packet: whole, linkHeader: Buffer.alloc(0) };
    assert.deepEqual(askedAgain([...parts, bare]), { own: [], others: [] });
  });
});
