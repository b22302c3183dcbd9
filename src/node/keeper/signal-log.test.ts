import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type ServerResponse } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { systemClock } from "../../base/clock.ts";
import { readIfPresent } from "../../base/disk/files.ts";
import { silentLogger } from "../../base/logger.ts";
import { until } from "../../lab/until.ts";
import { SignalLog } from "./signal-log.ts";

const line = (Action: string, taskID: string, signal?: string, timeNano = 1) =>
  `${JSON.stringify({ Action, timeNano, Actor: { Attributes: { "weft.task.id": taskID, signal } } })}\n`;

/** An Engine that has these events from before the first request. */
async function host(t: TestContext, history = "") {
  const directory = mkdtempSync(join(tmpdir(), "weft-signals-"));
  const [socket, path] = [join(directory, "engine.sock"), join(directory, "signals.json")];
  const readers: ServerResponse[] = [];
  const engine = createServer(({ url = "" }, response) => {
    if (url.includes("until=")) return void response.end(history);
    response.flushHeaders();
    readers.push(response);
  }).listen(socket);
  await once(engine, "listening");
  const logs: SignalLog[] = [];
  t.after(async () => {
    for (const log of logs) await log.stop();
    engine.close().closeAllConnections();
    rmSync(directory, { recursive: true });
  });
  const startKeeper = () => {
    const log = new SignalLog({ clock: systemClock, log: silentLogger, path });
    log.load();
    logs.push(log);
    return log;
  };
  return { engine, socket, path, readers, startKeeper };
}

test("signals outlive the Engine and the keeper, and end with their container", async (t) => {
  const { engine, socket, path, readers, startKeeper } = await host(t);
  const first = startKeeper();
  await first.follow(socket);
  await first.follow(socket);
  await until(() => readers.length > 0, { what: "a reader" });
  const events = [line("kill", "gone", "15"), line("destroy", "gone"), line("kill", "web", "3")];
  readers[0]?.write(events.join(""));
  await until(() => readIfPresent(path)?.includes("web") === true, { what: "the file" });
  engine.close().closeAllConnections();
  assert.equal(readers.length, 1);
  assert.deepEqual(await startKeeper().follow(socket), [{ taskID: "web", signal: "3" }]);
});

test("the Engine's earlier events count once, also beside a damaged file", async (t) => {
  const { socket, path, startKeeper } = await host(t, line("kill", "web", "15").repeat(2));
  writeFileSync(path, "{");
  assert.deepEqual(await startKeeper().follow(socket), [{ taskID: "web", signal: "15" }]);
});

test("the keeper follows an Engine again after its connection has broken", async (t) => {
  const { socket, readers, startKeeper } = await host(t);
  const log = startKeeper();
  await log.follow(socket);
  await until(() => readers.length === 1, { what: "a reader" });
  readers[0]?.destroy();
  await until(() => log.follow(socket).then(() => readers.length === 2), {
    what: "a second reader",
  });
});

test("a signal is a user's command while the Engine that has sent it accepts clients", async (t) => {
  const { engine, socket, path, readers, startKeeper } = await host(t);
  const log = startKeeper();
  await log.follow(socket);
  await until(() => readers.length === 1, { what: "a reader" });
  const nowNano = (systemClock.now() + 1) * 1e6;
  // An Engine that was killed sends the first signal when it starts again.
  readers[0]?.write(line("kill", "old", "15") + line("kill", "db", "15", nowNano));
  await until(() => readIfPresent(path)?.includes("db") === true, { what: "the file" });
  const [old, db] = ["old", "db"].map((taskID) => ({ taskID, signal: "15" }));
  assert.deepEqual(await log.follow(socket), [old, { ...db, isCommand: true }]);

  engine.close();
  assert.deepEqual(await log.follow(socket), [old, db], "the Engine is stopping");
  engine.closeAllConnections();
  await once(engine.listen(socket), "listening");
  await until(() => log.follow(socket).then(() => readers.length === 2), { what: "a new reader" });
  assert.deepEqual(await log.follow(socket), [old, db], "another Engine runs");
});

test("the signals and the removal of a user's copy do not count for the task's container", async (t) => {
  const Attributes = { "weft.task.id": "web", signal: "15" };
  const event = (Action: string, ID: string) =>
    `${JSON.stringify({ Action, Actor: { ID, Attributes } })}\n`;
  const history = event("kill", "copy") + event("kill", "own") + event("destroy", "copy");
  const { socket, startKeeper } = await host(t, history);
  assert.deepEqual(await startKeeper().follow(socket), [
    { taskID: "web", containerID: "own", signal: "15" },
  ]);
});
