import assert from "node:assert/strict";
import { test } from "node:test";
import { keepConnections, withoutPortClashes } from "../checks/kept-connections.ts";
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
  await assert.rejects(
    keepConnections([], PROBES, { floating: [], stranded: [] }, 0),
    /192\.0\.2\.2 does not answer/,
  );
});

test("a service whose tasks are all cut off need not answer", async () => {
  await assert.doesNotReject(
    keepConnections([], PROBES, { floating: [], stranded: ["silent"] }, 0),
  );
});

test("the check ignores only a connection to a floating address that shares its port and task", () => {
  const connection = (address: string, localPort: number, task: string) => ({
    ...({ client: { name: "c1" }, request: { address } } as Probe),
    localPort,
    task,
  });
  const atNodes = [connection("n1", 1, "a"), connection("n2", 1, "a")];
  const judged = [...atNodes, connection("floating", 1, "b"), connection("floating", 2, "a")];
  const all = [connection("floating", 1, "a"), ...judged];
  assert.deepEqual(withoutPortClashes(all, ["floating"]), judged);
});
