import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { it } from "node:test";
import { storeWith } from "../../../../manager/local-volumes/testing/stored-copies.ts";
import { body, ReleasedStack } from "../../../../manager/releases/testing/released-stack.ts";
import type { Snapshot } from "../../../../manager/store/store.ts";
import { makeNode, makeService, makeTask } from "../../../../shared/cluster/testing/factories.ts";
import { testApi } from "../../testing/test-api.ts";
import { whyOf } from "../reports/why.ts";
import { sightingOf } from "./sighting.ts";

const api = testApi();
const whyIn = (snapshot: Snapshot, nowMs: number) =>
  whyOf(snapshot, new URLSearchParams(), { nodeID: "" }, nowMs);

it("stores a URL only after its test, and shows no more than its host", async () => {
  const requests: unknown[] = [];
  await using server = createServer((request, response) => {
    const got = request.method === "POST" ? json(request) : Promise.resolve("beat");
    void got.then((content) => {
      requests.push(content);
      response.writeHead(Number(request.url?.slice(1, 4)), { Location: "/200" }).end(request.url);
    });
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const Host = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const set = await api.post("/weft/notify", {
    URL: `http://${Host}/200/KEY`,
    Heartbeat: `http://${Host}/204`,
  });
  assert.deepEqual(set, { Receiver: { Host, Open: 0, Waiting: 0 }, Heartbeat: { Host } });
  assert.partialDeepStrictEqual(requests, ["beat", { events: [{ event: "test" }] }]);
  for (const URL of [
    `http://${Host}/403/KEY`,
    `http://${Host}/302/KEY`,
    `https://${Host}/KEY`,
    "file:///KEY",
    "KEY",
  ]) {
    const [status, message] = await api.refusal("/weft/notify", {
      method: "POST",
      body: JSON.stringify({ URL }),
    });
    assert.ok(status >= 400 && !message.includes("KEY"), message);
  }
  assert.deepEqual(await api.get("/weft/notify"), set);
  assert.deepEqual(await api.list("/secrets"), []);
  assert.deepEqual(await api.post("/weft/notify", { URL: "off" }), { Heartbeat: { Host } });
});

it("leaves out the words that a cause takes from a log, a check or an error", () => {
  const failures = [
    { containerStatus: { exitCode: 127 }, findings: { logLines: ["sh: hunter2: not found"] } },
    { findings: { failedCheck: { exitCode: 1, output: "hunter2" } } },
    { state: "rejected", err: "cannot mount //share: password=hunter2" },
    { err: "hunter2" },
  ] as const;
  for (const status of failures) {
    const [node, service] = [makeNode(), makeService({ name: "web" })];
    const task = makeTask({ serviceID: service.id, nodeID: node.id, state: "failed", status });
    const snapshot = storeWith([node], [service], [task]);
    const why = whyIn(snapshot, Date.parse(task.createdAt));
    const { problems } = sightingOf(snapshot, why, 0);
    assert.match(JSON.stringify(why), /hunter2/);
    assert.ok(problems.length > 0);
    assert.doesNotMatch(JSON.stringify(problems), /hunter2/);
  }
});

it("sees an undone release once, and no lasting problem beside it", async () => {
  await using stack = await ReleasedStack.start();
  await stack.deploy([body("web", "web:1")]);
  await stack.deploy([body("web", "crash")]);
  const [snapshot, nowMs] = [stack.cluster.store.view(), stack.cluster.clock.now()];
  const { problems, releases } = sightingOf(snapshot, whyIn(snapshot, nowMs), 0);
  assert.deepEqual(
    problems.filter(({ about }) => about === "service"),
    [],
  );
  assert.deepEqual(
    [...releases.values()],
    [{ stack: "shop", release: 2, service: "shop_web", user: "ada", undone: true }],
  );
  assert.equal(sightingOf(snapshot, whyIn(snapshot, nowMs), nowMs).releases.size, 0);
});
