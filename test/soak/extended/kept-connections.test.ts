import assert from "node:assert/strict";
import { test } from "node:test";
import { keepConnections } from "../checks/kept-connections.ts";
import type { Probe } from "../checks/probes.ts";
import type { Call } from "../programs/client.ts";

const ADDRESSES = { answering: "192.0.2.1", silent: "192.0.2.2" };
const ANSWER = { kind: "answer", body: '{"task":"a"}' };
const TIMEOUT = { kind: "failure", error: "timeout" };

const client = {
  call: async ({ requests }: Call) =>
    requests.map(({ address }) => (address === ADDRESSES.answering ? ANSWER : TIMEOUT)),
};
const PROBES = Object.entries(ADDRESSES).map(
  ([service, address]) => ({ service, client, request: { address } }) as unknown as Probe,
);

test("the check fails for an address at which no connection opens", async () => {
  await assert.rejects(keepConnections([], PROBES, [], 0), /192\.0\.2\.2 does not answer/);
});

test("a service whose tasks are all cut off need not answer", async () => {
  await assert.doesNotReject(keepConnections([], PROBES, ["silent"], 0));
});
