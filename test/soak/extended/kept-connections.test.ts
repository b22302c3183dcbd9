import assert from "node:assert/strict";
import { test } from "node:test";
import { keepConnections } from "../checks/kept-connections.ts";
import type { Probe } from "../checks/probes.ts";
import type { Call, Outcome } from "../programs/client.ts";

const REFUSED: Outcome = { kind: "failure", error: "ECONNREFUSED" };

test("the check fails if it gets no connection to keep", async () => {
  const client = { call: async ({ requests }: Call) => requests.map(() => REFUSED) };
  const probe = { client, request: { kind: "http" } } as unknown as Probe;
  await assert.rejects(keepConnections([], [probe], 0), /a connection to keep/);
});

test("it needs none before the first deploy", async () => {
  const reuse = await keepConnections([], [], 0);
  const look = await reuse();
  assert.deepEqual(await look(), []);
});
