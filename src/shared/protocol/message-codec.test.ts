import assert from "node:assert/strict";
import { test } from "node:test";
import { create } from "@bufbuild/protobuf";
import { type ManagerFrame, ManagerFrameSchema } from "./gen/weft_pb.ts";
import { deserializer, repeated, serializer } from "./message-codec.ts";

const encode = serializer<ManagerFrame>(ManagerFrameSchema);
const answer = (nextMs: number) =>
  create(ManagerFrameSchema, { kind: { case: "heartbeat", value: { nextMs, graceMs: 2_250 } } });

test("a repeated message is encoded once, to the usual bytes", () => {
  const frame = repeated(ManagerFrameSchema, answer(900));
  assert.equal(encode(frame), encode(frame));
  assert.deepEqual(encode(frame), encode(answer(900)));
});

test("the same short bytes are decoded once, and other bytes in the same buffer again", () => {
  const decode = deserializer<ManagerFrame>(ManagerFrameSchema);
  const bytes = encode(answer(900));
  const first = decode(bytes);
  assert.equal(decode(encode(answer(900))), first);
  encode(answer(901)).copy(bytes);
  assert.deepEqual(decode(bytes), answer(901));
  assert.deepEqual(first, answer(900));
});

test("bytes that cannot be decoded fail each time", () => {
  const decode = deserializer<ManagerFrame>(ManagerFrameSchema);
  decode(encode(answer(900)));
  const cut = encode(answer(900)).subarray(0, 3);
  assert.throws(() => decode(cut));
  assert.throws(() => decode(cut));
});
