import assert from "node:assert/strict";
import { test } from "node:test";
import { attribute, hostU16, messagesIn, nested, request } from "../netlink/message.ts";
import { writeU32 } from "../system/byte-order.ts";
import { socketAddress } from "../system/sockets.ts";
import { changeDevice, readDevice, type WireGuardDevice } from "./wireguard-messages.ts";

const KEY = Buffer.alloc(32, "k");
const FAMILY = 30;

/** A message of the kernel about a device with these peers. */
function answer(...peers: readonly Buffer[]): Buffer {
  const header = Buffer.from([0, 1, 0, 0]);
  const own = [attribute(4, Buffer.alloc(32, "o")), hostU16(6, 61_001)];
  return request(FAMILY, 0, 1, [header, ...own, nested(8, peers)]);
}

function read(bytes: Buffer, before?: WireGuardDevice): WireGuardDevice {
  const [message] = messagesIn(bytes);
  return readDevice(bytes, message ?? assert.fail(), before);
}

test("a device is read with its peers, also from several messages", () => {
  const time = Buffer.alloc(16);
  writeU32(time, 1_700_000_000, 0);
  const allowed = nested(0, [hostU16(1, 2), attribute(2, Buffer.from([10, 0, 0, 2]))]);
  const peer = nested(0, [
    attribute(1, KEY),
    attribute(4, socketAddress("192.168.99.101", 4_789)),
    hostU16(5, 25),
    attribute(6, time),
    nested(9, [allowed]),
  ]);
  const again = nested(0, [attribute(1, KEY), nested(9, [])]);
  const other = nested(0, [attribute(1, Buffer.alloc(32, "x"))]);
  const device = read(answer(again, other), read(answer(peer)));
  assert.equal(device.publicKey, Buffer.alloc(32, "o").toString("base64"));
  assert.equal(device.listenPort, 61_001);
  assert.equal(device.peers.size, 2);
  assert.deepEqual(device.peers.get(KEY.toString("base64")), {
    endpoint: "192.168.99.101",
    port: 4_789,
    allowed: "10.0.0.2",
    keepalive: 25,
    handshakeAt: 1_700_000_000,
    receivedBytes: 0,
    sentBytes: 0,
  });
});

test("a change of the keepalive alone does not replace the peer's address", () => {
  const publicKey = KEY.toString("base64");
  const whole = { endpoint: "10.0.0.2", port: 4_789, allowed: "10.0.0.2", keepalive: 0 };
  const lengthOf = (peer: typeof whole | { readonly keepalive: number }) =>
    changeDevice(FAMILY, "key1", { peers: [{ publicKey, peer }] }, 1).length;
  assert.ok(lengthOf({ keepalive: 0 }) < lengthOf(whole));
});
