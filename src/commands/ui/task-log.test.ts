import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { test } from "node:test";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { frame } from "../../daemon/api/services/service-logs.ts";
import { WORKERS_REFUSAL } from "../../shared/cluster/stored-texts.ts";
import { followLog, type OpenLog } from "./task-log.ts";
import type { LogMessage } from "./ui-state.ts";

const TIME = "2026-01-02T03:04:05.123456789Z";

function answering(chunks: readonly Buffer[]): OpenLog {
  return async () => Readable.from(chunks);
}

async function read(openLog: OpenLog | undefined, taskID = "task1"): Promise<string[]> {
  const seen: string[] = [];
  const { signal } = new AbortController();
  for await (const message of followLog(
    { clock: new FakeClock(), openLog },
    { of: "task", id: taskID },
    signal,
  )) {
    if (message.kind === "line") seen.push(`${message.line.stream}: ${message.line.text}`);
    if (message.kind === "end") seen.push(message.reason);
  }
  return seen;
}

test("a log's lines keep their stream and markup, and lose colours and control characters", async () => {
  const frames = [
    frame("stdout", Buffer.from(`${TIME} <b>grün</b>\tok\n`)),
    frame("stderr", Buffer.from(`${TIME} \x1b[31mred\x1b[0m\x00a\u202eb\r\n`)),
    frame("stdout", Buffer.from(`${TIME} \n`)),
    frame("system", Buffer.from("Error grabbing logs: node n2 is not available\n")),
  ];
  const bytes = Array.from(Buffer.concat(frames), (byte) => Buffer.of(byte));
  assert.deepEqual(await read(answering(bytes)), [
    "stdout: <b>grün</b>\tok",
    "stderr: red a b",
    "stdout: ",
    "system: Error grabbing logs: node n2 is not available",
    "The log was interrupted.",
  ]);
});

test("a terminal's output is split into lines, and a long line is cut", async () => {
  const output = Buffer.from(`${TIME} one\r\n${TIME} ${"x".repeat(9_000)}\r\n`);
  const [first, second] = await read(answering([output]));
  assert.equal(first, "stdout: one");
  assert.equal(second, `stdout: ${"x".repeat(4_000)}…`);
});

test("a flood is read at a thousand lines a second", async () => {
  const clock = new FakeClock();
  const openLog = answering([Buffer.from(`${TIME} line\n`.repeat(2_500))]);
  const log = followLog(
    { clock, openLog },
    { of: "task", id: "task1" },
    new AbortController().signal,
  );
  const messages = log[Symbol.asyncIterator]();
  for (let n = 0; n <= 1_000; n++) await messages.next();
  assert.deepEqual((await messages.next()).value, { kind: "pause" });
  let late: LogMessage | undefined;
  const next = messages.next().then(({ value }) => (late = value));
  await new Promise(setImmediate);
  assert.equal(late, undefined);
  clock.advance(1_000);
  assert.equal((await next).kind, "line");
});

test("the page learns why it gets no log", async () => {
  const refusing = (message: string) => () => Promise.reject(new Error(message));
  const worker = refusing(WORKERS_REFUSAL);
  assert.match(String(await read(worker)), /served by a worker.*on a manager/);
  assert.match(String(await read(refusing("task x not found"))), /cannot be read: task x not/);
  assert.match(String(await read(undefined)), /--no-logs/);
});

test("only a task's ID becomes part of the daemon's path", async () => {
  const openLog = () => assert.fail("the daemon is asked");
  for (const id of ["", "..", "../secrets", "a?b", "a/b", "a\n"]) {
    assert.deepEqual(await read(openLog, id), ["The address names no task."]);
  }
});

test("a line of a service's log names its task, and has no other detail", async () => {
  const line = `${TIME} PASSWORD=secret,com.docker.swarm.task.id=t1 ready\n`;
  const components = {
    clock: new FakeClock(),
    openLog: answering([frame("stdout", Buffer.from(line))]),
  };
  const [, message]: unknown[] = await Readable.from(
    followLog(components, { of: "service", id: "web" }, new AbortController().signal),
  ).toArray();
  assert.deepEqual(message, {
    kind: "line",
    line: { stream: "stdout", time: TIME, text: "ready", taskID: "t1" },
  });
});
