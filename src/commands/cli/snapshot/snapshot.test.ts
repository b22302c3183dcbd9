import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdtempDisposableSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { describeRun } from "./snapshot-text.ts";

test("a snapshot names the volumes that it leaves out for lack of a service", () => {
  const run = { ID: "a", Request: 1, Volumes: 0, Bytes: 0, PauseMs: 0, Problems: [] };
  assert.match(describeRun(run, ["shop_data"]), /leaves out shop_data, which no service mounts/);
});

test("an interrupted restore says that the cluster continues", async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "weft-"));
  const socket = join(directory.path, "socket");
  await using server = createServer(({ url }, response) => {
    if (url?.endsWith("/status")) run.child.kill("SIGINT");
    else response.end(JSON.stringify({ Time: "", Plan: [], ID: "a" }));
  });
  await once(server.listen(socket), "listening");
  const script = `const { restore } = await import("${import.meta.resolve("./snapshot-restore.ts")}");
    await restore({ host: "unix://${socket}", yes: true }, ["shop", "4f2a91c7"]);`;
  const run = promisify(execFile)(process.execPath, ["--input-type=module", "--eval", script]);
  await assert.rejects(run, {
    code: 130,
    stderr: /interrupted\. The cluster continues the restore/,
  });
});
