import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { test } from "node:test";

test("waits for an earlier rebalancing, then for its own, across a restart of the daemon", async (t) => {
  const directory = mkdtempSync(join(tmpdir(), "weft-rebalance-"));
  t.after(() => rmSync(directory, { recursive: true }));
  const path = join(directory, "weft.sock");
  const answer = (name: string, State: string, Reason?: string) => ({
    ID: name,
    Moves: [{ Task: `${name}.1`, From: "n1", To: "n2", State, Reason }],
    Staying: [],
  });
  const answers = [
    answer("api", "moving"),
    answer("api", "moved"),
    answer("web", "planned"),
    undefined,
    answer("web", "failed", "the program exits with status 1"),
  ];
  const daemon = createServer((request, response) => {
    const next = answers.shift();
    if (next === undefined) request.socket.destroy();
    else response.end(JSON.stringify(next));
  });
  daemon.listen(path);
  t.after(() => daemon.close());
  await once(daemon, "listening");
  const words = [join(import.meta.dirname, "../main.ts"), "rebalance", "--host", `unix://${path}`];
  const command = spawn(process.execPath, words, { stdio: ["ignore", "pipe", "ignore"] });
  const [printed] = await Promise.all([text(command.stdout), once(command, "exit")]);
  assert.deepEqual(printed.trim().split("\n"), [
    "Waiting for the rebalancing that is in progress.",
    "api.1 moved from n1 to n2",
    "TASK    FROM   TO",
    "web.1   n1     n2",
    "web.1 did not move to n2: the program exits with status 1",
  ]);
  assert.equal(command.exitCode, 1);
});
