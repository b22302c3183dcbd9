import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

test("--watch continues after a restart of the daemon", async (t) => {
  const directory = mkdtempSync(join(tmpdir(), "weft-mesh-"));
  t.after(() => rmSync(directory, { recursive: true }));
  const path = join(directory, "weft.sock");
  let asked = 0;
  const daemon = createServer((request, response) => {
    asked += 1;
    if (asked === 2) request.socket.destroy();
    else response.end(JSON.stringify({ Revision: asked, Nodes: [], Services: [] }));
  });
  daemon.listen(path);
  t.after(() => daemon.close());
  await once(daemon, "listening");
  const words = ["mesh", "--watch", "--format", "json", "--host", `unix://${path}`];
  const watching = spawn(process.execPath, [join(import.meta.dirname, "../main.ts"), ...words], {
    stdio: ["ignore", "pipe", "ignore"],
  });
  t.after(() => watching.kill());
  let printed = "";
  for await (const text of watching.stdout.setEncoding("utf8")) {
    printed += text;
    if (printed.includes('"Revision": 3')) break;
  }
  assert.match(printed, /"Revision": 1,[^]*"Revision": 3,/);
});
