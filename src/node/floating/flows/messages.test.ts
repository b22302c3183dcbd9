import assert from "node:assert/strict";
import { test } from "node:test";
import { gzipSync } from "node:zlib";
import { seededRandom } from "../../../base/testing/seeded-random.ts";
import { STREAM_BYTES_MAX } from "../../gossip/stream.ts";
import {
  decodeAnswer,
  decodeRequest,
  encode,
  FLOWS_MAX,
  type MovingFlow,
  type Request,
} from "./messages.ts";

const handover = { id: 1, address: "192.168.99.50", from: 1, to: 2 };
const client = { address: "192.168.99.200", port: 40_000 };
const target = { address: "10.255.0.9", port: 80 };
const flow: MovingFlow = {
  id: 7,
  protocol: "tcp",
  phase: "established",
  client,
  port: 8080,
  source: client,
  target,
};
const request: Request = { kind: "prepare", handover, flows: [flow] };

test("a request and an answer arrive as they were sent", async () => {
  const answer = { flows: [flow], ticket: 5 };
  assert.deepEqual(await decodeRequest(await encode(request)), request);
  assert.deepEqual(await decodeAnswer(await encode(answer), handover.address), answer);
});

test("values that cannot be part of a rule are refused", async () => {
  const withFlow = (change: object) => ({ ...request, flows: [{ ...flow, ...change }] });
  const wrong = [
    { ...request, kind: "flush" },
    { ...request, handover: { ...handover, address: "192.168.99.50 accept" } },
    { ...request, handover: { ...handover, to: 65_536 } },
    withFlow({ protocol: "sctp" }),
    withFlow({ port: 1.5 }),
    withFlow({ target: { ...target, port: 65_536 } }),
    withFlow({ client: { ...client, address: "fe80::1%eth0" } }),
  ];
  for (const one of wrong)
    await assert.rejects(decodeRequest(gzipSync(JSON.stringify(one))), /Invalid/);
  await assert.rejects(decodeRequest(Buffer.from("{}")), /header/);
});

test("flows of the other address family are left out", async () => {
  assert.deepEqual(await decodeAnswer(await encode({ flows: [flow] }), "fd99::50"), { flows: [] });
});

test("a full list of unrelated IPv6 clients fits into a message of the gossip", async () => {
  const random = seededRandom(1);
  const below = (bound: number) => Math.floor(random.next() * bound);
  const share = 16;
  const flows = Array.from({ length: FLOWS_MAX / share }, (): MovingFlow => {
    const address = ["2001", ...Array.from({ length: 7 }, () => below(65_536).toString(16))].join(
      ":",
    );
    const from = { address, port: below(65_536) };
    return {
      ...flow,
      id: below(2 ** 32),
      client: from,
      source: from,
      target: { address: `fd5a:9c3e:71b2::${below(99)}`, port: 80 },
    };
  });
  const { length } = await encode({ flows });
  assert.ok(length * share < STREAM_BYTES_MAX, `${length * share} bytes`);
});
