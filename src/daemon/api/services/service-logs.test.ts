/** Logs of services over the API. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { UnavailableError } from "../../../base/errors.ts";
import { makeService, makeTask } from "../../../shared/cluster/testing/factories.ts";
import { ask } from "../testing/fake-engine-api.ts";
import { NODE_ID } from "../testing/fake-manager.ts";
import { testApi } from "../testing/test-api.ts";
import { frame } from "./service-logs.ts";

const api = testApi();
const { put, follow } = api;

describe("logs", () => {
  it("come from all assigned tasks, with the details that the CLI reads", async () => {
    await put(makeService({ id: "s1", name: "web" }));
    await api.backend.store.update((tx) => {
      tx.put("task", makeTask({ id: "t1", serviceID: "s1", nodeID: NODE_ID }));
      tx.put("task", makeTask({ id: "t2", serviceID: "s1" }));
    });
    const { text } = await ask(api.host, "/services/web/logs?stdout=1&stderr=1&details=1&tail=5");
    const details = `a=1,com.docker.swarm.node.id=${NODE_ID},com.docker.swarm.service.id=s1,com.docker.swarm.task.id=t1`;
    const line = Buffer.from(`${details} hello from t1\n`);
    assert.equal(text, Buffer.concat([frame("stdout", line), frame("stderr", line)]).toString());
    assert.deepEqual(api.backend.calls, [
      'logs {"stdout":true,"stderr":true,"follow":false,"tail":5,"id":"","taskIDs":["t1"]}',
    ]);
  });

  it("keep their details after their task was removed", async () => {
    await put(makeService({ id: "s1", name: "web" }));
    await api.backend.store.update((tx) =>
      tx.put("task", makeTask({ id: "t1", serviceID: "s1", nodeID: NODE_ID })),
    );
    api.backend.afterLine = () => api.backend.store.update((tx) => tx.delete("task", "t1"));
    const { text } = await ask(api.host, "/services/web/logs?stdout=1&stderr=1&details=1");
    assert.equal(text.match(/service\.id=s1,/g)?.length, 2, text);
  });

  it("have the media type of their format, as far as the client knows it", async () => {
    await put(makeService({ id: "s1", name: "web" }));
    const task = { containerSpec: { image: "busybox", tty: true } };
    await put(makeService({ id: "s2", name: "shell", task }));
    const formatOf = async (path: string) =>
      (await ask(api.host, `${path}/logs?stdout=1`)).headers["content-type"];
    assert.equal(await formatOf("/services/web"), "application/vnd.docker.multiplexed-stream");
    assert.equal(await formatOf("/v1.41/services/web"), "application/vnd.docker.raw-stream");
    assert.equal(await formatOf("/services/shell"), "application/vnd.docker.raw-stream");
  });
});

it("logs are refused with an invalid number of lines", async () => {
  const refusal = async (tail: string) =>
    (await ask(api.host, `/services/web/logs?stdout=1&tail=${tail}`)).text;
  assert.match(await refusal("-1"), /negative tail values not supported/);
  assert.match(await refusal("1e3"), /tail value must be a positive integer or/);
});

it("logs of an unavailable node end with the reason", async () => {
  await put(makeService({ id: "s1", name: "web" }));
  await api.backend.store.update((tx) => {
    tx.put("task", makeTask({ id: "t1", serviceID: "s1", nodeID: NODE_ID }));
  });
  api.backend.logFailure = new UnavailableError("warning: incomplete log stream");
  const { text } = await ask(api.host, "/services/web/logs?stdout=1");
  const reason =
    "Error grabbing logs: rpc error: code = Unknown desc = warning: incomplete log stream\n";
  assert.ok(text.endsWith(frame("system", Buffer.from(reason)).toString()), text);
});

it("followed logs include those of later tasks until the client disconnects", async () => {
  await put(makeService({ id: "s1", name: "web" }));
  await api.backend.store.update((tx) =>
    tx.put("task", makeTask({ id: "t1", serviceID: "s1", nodeID: NODE_ID })),
  );
  const log = await follow("/services/web/logs?stdout=1&follow=1&tail=0");
  await log.next("hello from t1");
  await api.backend.store.update((tx) =>
    tx.put("task", makeTask({ id: "t2", serviceID: "s1", nodeID: NODE_ID })),
  );
  await log.next("hello from t2");
  assert.equal(api.backend.calls.length, 2);
  assert.doesNotMatch(api.backend.calls[1] ?? "", /"tail"/);
  log.end();
});

it("a log that cannot be read ends the answer with an error, after the other tasks' lines", async () => {
  await put(makeService({ id: "s1", name: "web" }));
  await api.backend.store.update((tx) => {
    for (const id of ["unreadable", "v"])
      tx.put("task", makeTask({ id, serviceID: "s1", nodeID: NODE_ID }));
  });
  const { text } = await ask(api.host, "/services/web/logs?stdout=1");
  assert.match(text, /hello from v\n.*incomplete log stream.*task unreadable: no reader\n$/s);
  assert.equal(text.match(/no reader/g)?.length, 1);
});

it("a followed log ends with an error when the leadership ends, also without a task", async () => {
  await put(makeService({ id: "s1", name: "web" }));
  const log = await follow("/services/web/logs?stdout=1&follow=1");
  api.backend.leadership.abort();
  await log.next("the leader has changed");
  log.end();
});
