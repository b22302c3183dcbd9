import assert from "node:assert/strict";
import { test } from "node:test";
import { makeFlow } from "../../../kernel/conntrack/testing/make-flow.ts";
import { lastInboundPingMs } from "./last-inbound-ping.ts";

const PEER = "10.255.0.3";
const client = { address: PEER, port: 0 };
const PINGS = [
  makeFlow({ client, isPing: true, leftS: 12 }),
  makeFlow({ client, isPing: true, leftS: 27 }),
  makeFlow({ client, isPing: false, leftS: 29 }),
  makeFlow({ isPing: true, leftS: 30 }),
];

test("a peer was alive when its latest ping arrived, according to conntrack", () => {
  assert.equal(lastInboundPingMs(PEER, PINGS, 30), 3_000);
  assert.equal(lastInboundPingMs(PEER, [], 30), undefined);
  assert.equal(lastInboundPingMs(PEER, PINGS, Number.NaN), undefined);
});
