import assert from "node:assert/strict";
import { once } from "node:events";
import { Readable } from "node:stream";
import { test } from "node:test";
import { create } from "@bufbuild/protobuf";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { eventually, LoopbackCluster } from "../../daemon/testing/loopback-cluster.ts";
import { makeTask } from "../../shared/cluster/testing/factories.ts";
import type { LogSubscription, TaskLogMessage } from "../../shared/protocol/assignment.ts";
import { PublishLogsRequestSchema } from "../../shared/protocol/gen/weft_pb.ts";
import { encodeLogLine } from "../../shared/protocol/wire/objects.ts";
import { createMemoryStore } from "../store/testing/memory-store.ts";
import { LogBroker } from "./log-broker.ts";
import type { NodeSession } from "./node-session.ts";

function line(taskID: string, text: string): TaskLogMessage {
  return {
    taskID,
    nodeID: "set by the manager",
    stream: "stdout",
    timestamp: "2026-01-01T00:00:00.000000001Z",
    data: Buffer.from(`${text}\n`),
  };
}

function subscription(init: Partial<LogSubscription> = {}): LogSubscription {
  const taskIDs = ["t1", "t2"];
  return { id: "s", taskIDs, stdout: true, stderr: true, follow: false, ...init };
}

const textOf = (message: TaskLogMessage) => Buffer.from(message.data).toString().trim();

async function setUp(cluster: LoopbackCluster) {
  const [one, two] = [await cluster.startAgent("n1"), await cluster.startAgent("n2")];
  await eventually("sessions", () => one.mesh !== undefined && two.mesh !== undefined);
  one.lines = [line("t1", "one"), line("t1", "two"), line("not asked for", "secret")];
  two.lines = [line("t2", "three")];
  await cluster.store.update((tx) => {
    tx.put("task", makeTask({ id: "t1", nodeID: one.nodeID }));
    tx.put("task", makeTask({ id: "t2", nodeID: two.nodeID }));
  });
  return [one, two] as const;
}

test("lines come from all nodes that run a task, and end with the last one", async () => {
  await using cluster = await LoopbackCluster.start();
  const [one, two] = await setUp(cluster);
  const signal = new AbortController().signal;
  const lines: TaskLogMessage[] = [];
  for await (const batch of cluster.dispatcher.logs(subscription(), signal)) lines.push(...batch);
  assert.deepEqual(lines.map(textOf).toSorted(), ["one", "three", "two"]);
  assert.deepEqual(
    new Set(lines.map(({ taskID, nodeID }) => `${taskID} ${nodeID}`)),
    new Set([`t1 ${one.nodeID}`, `t2 ${two.nodeID}`]),
  );
  assert.equal(lines[0]?.timestamp, "2026-01-01T00:00:00.000000001Z");
});

test("an ordered log merges the nodes' lines by their time in UTC, and keeps a line's parts together", async () => {
  await using cluster = await LoopbackCluster.start();
  const [one, two] = await setUp(cluster);
  const at = (taskID: string, time: string, text: string) => ({
    ...line(taskID, text),
    timestamp: `2026-01-01T${time}`,
  });
  one.lines = [
    at("t1", "00:00:02Z", "b1"),
    at("t1", "00:00:02Z", "b2"),
    at("t1", "00:00:04Z", "e"),
  ];
  two.lines = [at("t2", "01:00:01+01:00", "a"), at("t2", "01:00:03.5+01:00", "d")];
  const all = cluster.dispatcher.logs(
    subscription({ isOrdered: true }),
    new AbortController().signal,
  );
  const lines = ((await Readable.from(all).toArray()) as TaskLogMessage[][]).flat();
  assert.deepEqual(lines.map(textOf), ["a", "b1", "b2", "d", "e"]);
  assert.equal(lines[3]?.timestamp, "2026-01-01T00:00:03.500000000Z");
});

test("when followed, it continues over new tasks until the reader ends", async () => {
  await using cluster = await LoopbackCluster.start();
  const [one, two] = await setUp(cluster);
  const controller = new AbortController();
  const seen: string[] = [];
  const taskIDs = ["t1", "t2", "later"];
  const reading = (async () => {
    const all = cluster.dispatcher.logs(subscription({ follow: true, taskIDs }), controller.signal);
    for await (const batch of all) seen.push(...batch.map(textOf));
  })();
  await eventually("three lines", () => seen.length === 3);
  two.lines = [line("later", "four")];
  await cluster.store.update((tx) => {
    tx.put("task", makeTask({ id: "later", nodeID: two.nodeID, state: "assigned" }));
  });
  await eventually("four lines", () => seen.length === 4);
  assert.equal(one.followed + two.followed, 3);
  controller.abort();
  await reading;
  await eventually("nodes have stopped", () => one.followed + two.followed === 0);
});

test("when followed, a node that was away is asked again for the missed lines", async () => {
  await using cluster = await LoopbackCluster.start();
  const [one] = await setUp(cluster);
  const asked: LogSubscription[] = [];
  const note = (agent: typeof one) => {
    const onLogs = agent.onLogs.bind(agent);
    agent.onLogs = (wanted, signal) => {
      asked.push(wanted);
      return onLogs(wanted, signal);
    };
  };
  note(one);
  const controller = new AbortController();
  const seen: string[] = [];
  const reading = (async () => {
    const wanted = subscription({ follow: true, taskIDs: ["t1"], tail: 5 });
    for await (const batch of cluster.dispatcher.logs(wanted, controller.signal)) {
      seen.push(...batch.map(textOf));
    }
  })();
  await eventually("two lines", () => seen.length === 2);
  await one.session.stop();
  await eventually("closed", () => cluster.dispatcher.sessions === 1);
  const back = cluster.startAgentWith(one.certificates, {});
  note(back);
  back.lines = [{ ...line("t1", "after"), timestamp: "2026-01-01T00:00:01Z" }];
  await eventually("it goes on", () => seen.at(-1) === "after");
  assert.deepEqual(
    asked.map(({ tail, after }) => [tail, after]),
    [
      [5, undefined],
      [5, { t1: "2026-01-01T00:00:00.000000001Z" }],
    ],
  );
  controller.abort();
  await reading;
});

test("followed, of two tasks of a node that was away no line is missing, and none is there twice", async () => {
  const [store, clock] = [createMemoryStore(), new FakeClock()];
  const asked: LogSubscription[] = [];
  const session = {
    nodeID: "n1",
    subscribeLogs: (wanted: LogSubscription) => void asked.push(wanted),
    unsubscribeLogs: () => {},
  } as unknown as NodeSession;
  const broker = new LogBroker({ store, clock, sessionOf: () => session });
  await store.update((tx) => {
    for (const id of ["t1", "t2", "t3"]) tx.put("task", makeTask({ id, nodeID: "n1" }));
  });
  const reported = (taskID: string, second: number) => ({
    ...line(taskID, `${taskID} at ${second}`),
    timestamp: `2026-01-01T00:00:0${second}.000000000Z`,
  });
  const all = [
    reported("t1", 1),
    reported("t2", 2),
    reported("t1", 3),
    reported("t2", 4),
    reported("t3", 2),
  ];
  /** A node's answer to a subscription, out of these lines. */
  const answer = async (wanted: LogSubscription | undefined, there: readonly TaskLogMessage[]) => {
    const { id, taskIDs, after } = wanted ?? assert.fail("not asked");
    const lines = there.filter(
      ({ taskID, timestamp }) => taskIDs.includes(taskID) && timestamp > (after?.[taskID] ?? ""),
    );
    const request = { subscriptionId: id, lines: lines.map(encodeLogLine) };
    await broker.publish("n1", Readable.from([create(PublishLogsRequestSchema, request)]));
  };
  const controller = new AbortController();
  const seen: string[] = [];
  const reading = (async () => {
    const wanted = subscription({ follow: true, taskIDs: ["t1", "t2", "t3"], tail: 5 });
    for await (const batch of broker.logs(wanted, controller.signal))
      seen.push(...batch.map(textOf));
  })();
  // The node's daemon ends when it has sent all of one task, of another the first line, and of the third none.
  const first = asked.shift();
  const stream = new Readable({ objectMode: true, read() {} });
  const cut = broker.publish("n1", stream);
  const lines = [reported("t2", 2), reported("t1", 1), reported("t1", 3)].map(encodeLogLine);
  stream.push(create(PublishLogsRequestSchema, { subscriptionId: first?.id ?? "", lines }));
  await eventually("three lines", () => seen.length === 3);
  stream.destroy(new Error("cut"));
  await assert.rejects(cut);
  broker.sessionOpened("n1");
  for (const wanted of asked.splice(0)) await answer(wanted, all);
  await eventually("five lines", () => seen.length >= 5);
  assert.deepEqual(seen.toSorted(), ["t1 at 1", "t1 at 3", "t2 at 2", "t2 at 4", "t3 at 2"]);
  controller.abort();
  await reading;
  await store.close();
});

test("when followed, it continues in a node's next session although the end of the last one went unnoticed", async () => {
  await using cluster = await LoopbackCluster.start();
  const [one] = await setUp(cluster);
  const controller = new AbortController();
  const seen: string[] = [];
  const reading = (async () => {
    const wanted = subscription({ follow: true, taskIDs: ["t1"] });
    for await (const batch of cluster.dispatcher.logs(wanted, controller.signal)) {
      seen.push(...batch.map(textOf));
    }
  })();
  await eventually("two lines", () => seen.length === 2);
  const back = cluster.startAgentWith(one.certificates, {});
  back.lines = [{ ...line("t1", "after"), timestamp: "2026-01-01T00:00:01Z" }];
  await eventually("the newer session", () => back.mesh !== undefined);
  await one.session.stop();
  await eventually("it goes on", () => seen.at(-1) === "after");
  controller.abort();
  await reading;
});

test("a line with a false time, or under another task's name, is not taken, and ends no manager", async () => {
  const lies = [{ timestamp: "now" }, { details: "a=b,com.docker.swarm.task.id=t2 it is I" }];
  for (const lie of lies) {
    await using cluster = await LoopbackCluster.start();
    const [one] = await setUp(cluster);
    let asked = 0;
    one.onLogs = async function* (_, signal) {
      asked += 1;
      yield [asked > 1 ? line("t1", "the truth") : { ...line("t1", "a lie"), ...lie }];
      if (asked === 1) await once(signal, "abort");
    };
    const controller = new AbortController();
    const seen: string[] = [];
    const reading = (async () => {
      const wanted = subscription({ follow: true, taskIDs: ["t1"] });
      for await (const batch of cluster.dispatcher.logs(wanted, controller.signal)) {
        seen.push(...batch.map(textOf));
      }
    })();
    // A node with a wrong answer is asked again after the next change of its task.
    let slot = 0;
    await eventually("its lines arrive again", () => {
      const task = makeTask({ id: "t1", nodeID: one.nodeID, slot: ++slot });
      void cluster.store.update((tx) => tx.put("task", task));
      return seen.length > 0;
    });
    assert.equal(seen[0], "the truth");
    controller.abort();
    await reading;
  }
});

test("when followed, it ends with its tasks, after their last lines", async () => {
  const [store, clock] = [createMemoryStore(), new FakeClock()];
  const asked: string[] = [];
  const session = {
    nodeID: "n1",
    subscribeLogs: ({ id }: LogSubscription) => void asked.push(id),
    unsubscribeLogs: () => {},
  } as unknown as NodeSession;
  const broker = new LogBroker({ store, clock, sessionOf: () => session });
  await store.update((tx) => {
    for (const id of ["t1", "t2"]) tx.put("task", makeTask({ id, nodeID: "n1" }));
  });
  const read = async (taskID: string) => {
    const wanted = subscription({ follow: true, taskIDs: [taskID] });
    const seen: string[] = [];
    const { signal } = new AbortController();
    for await (const batch of broker.logs(wanted, signal)) seen.push(...batch.map(textOf));
    return seen;
  };
  const [spoken, silent] = [read("t1"), read("t2")];
  assert.equal(asked.length, 2);
  await store.update((tx) => {
    for (const id of ["t1", "t2"]) tx.delete("task", id);
  });
  const lines = [encodeLogLine(line("t1", "bye"))];
  const answer = create(PublishLogsRequestSchema, { subscriptionId: asked[0] ?? "", lines });
  await broker.publish("n1", Readable.from([answer]));
  assert.deepEqual(await spoken, ["bye"]);
  clock.advance(10_000);
  assert.deepEqual(await silent, [], "a node that knows nothing of a task is not waited for");
  await store.close();
});

test("a node without a session is reported with Docker's message, after the lines of the others", async () => {
  await using cluster = await LoopbackCluster.start();
  const [, two] = await setUp(cluster);
  const { nodeID } = two;
  await two.session.stop();
  await eventually("closed", () => cluster.logged.some((line) => line.includes("session closed")));
  const seen: string[] = [];
  const reading = async () => {
    const all = cluster.dispatcher.logs(subscription(), new AbortController().signal);
    for await (const batch of all) seen.push(...batch.map(textOf));
  };
  await assert.rejects(reading(), {
    message:
      "warning: incomplete log stream. some logs could not be retrieved for the following " +
      `reasons: node ${nodeID} is not available`,
  });
  assert.deepEqual(seen, ["one", "two"]);
});

test("a slow reader slows the node down: what waits for it is bounded", async () => {
  await using cluster = await LoopbackCluster.start();
  const [one] = await setUp(cluster);
  const big = "x".repeat(100_000);
  let made = 0;
  one.onLogs = async function* () {
    for (; made < 200; made++) yield [line("t1", big)];
  };
  const all = cluster.dispatcher
    .logs(subscription({ taskIDs: ["t1"] }), new AbortController().signal)
    [Symbol.asyncIterator]();
  let next = await all.next();
  let last = -1;
  await eventually("the node waits", () => {
    const waits = made === last && made > 10;
    last = made;
    return waits;
  });
  assert.ok(made < 150, `${made} of 200 lines of 100 kB were made for a reader of one batch`);
  let read = 0;
  for (; next.done !== true; next = await all.next()) read += next.value.length;
  assert.equal(read, 200);
});
