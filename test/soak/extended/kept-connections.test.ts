import assert from "node:assert/strict";
import { test } from "node:test";
import { keepConnections, withOwnPort } from "../checks/kept-connections.ts";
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

test("only a connection that shares its client, port and task with another is not judged", () => {
  const connection = (name: string, localPort: number, task: string) =>
    ({ client: { name } as Probe["client"], localPort, task }) as const;
  const shared = [connection("c1", 1, "a"), connection("c1", 1, "a")];
  const own = [connection("c1", 1, "b"), connection("c1", 2, "a"), connection("n1", 1, "a")];
  assert.deepEqual(withOwnPort([...shared, ...own]), own);
});
