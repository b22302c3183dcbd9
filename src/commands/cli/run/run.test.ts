/** `weft run` against a daemon that answers in a fixed order. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempDisposableSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { test } from "node:test";

const MAIN = join(import.meta.dirname, "../main.ts");
const STDOUT_FRAME = Buffer.from("\x01\0\0\0\0\0\0\x03hi\n");

test("a wait is named before the program's first output, and not after it", async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "weft-run-"));
  const [printed, exited] = [Promise.withResolvers(), Promise.withResolvers<void>()];
  async function* states() {
    yield { State: "preparing", Message: "waits for its image" };
    yield { State: "prepared" };
    await printed.promise;
    yield { State: "preparing", Message: "is starting" };
    exited.resolve();
    yield { State: "exited", ExitCode: 3 };
    await new Promise(() => {});
  }
  const next = states();
  await using server = createServer(({ method }, response) => {
    if (method === "POST") response.end(JSON.stringify({ ID: "task", Warnings: [] }));
    else void next.next().then(({ value }) => response.end(JSON.stringify(value)));
  });
  server.on("upgrade", (_request, socket) => {
    socket.write("HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n");
    socket.resume().write(STDOUT_FRAME);
    void exited.promise.then(() => socket.end());
  });
  const path = join(directory.path, "weft.sock");
  await once(server.listen(path), "listening");
  const child = spawn(process.execPath, [MAIN, "run", "--host", `unix://${path}`, "web", "true"], {
    env: { ...process.env, NODE_NO_WARNINGS: "1" },
    stdio: ["ignore", "pipe", "pipe"],
  });
  child.stdout.once("data", printed.resolve);
  const [errors, [status]] = await Promise.all([text(child.stderr), once(child, "close")]);
  assert.deepEqual([status, errors], [3, "weft run: the task waits for its image\n"]);
});
