import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { UnavailableError } from "../../base/errors.ts";
import { askDaemon } from "./ask-daemon.ts";
import { UsageError } from "./usage-error.ts";

test("status 400 is a usage error, and any other one an error of the daemon", async () => {
  const directory = mkdtempSync(join(tmpdir(), "weft-ask-"));
  const server = createServer(({ url = "" }, response) => {
    response.writeHead(Number(url.slice(1)));
    response.end(JSON.stringify({ message: "invalid port '99999'" }));
  });
  try {
    const path = join(directory, "weft.sock");
    await once(server.listen(path), "listening");
    await assert.rejects(askDaemon(`unix://${path}`, "/400"), UsageError);
    await assert.rejects(askDaemon(`unix://${path}`, "/503"), UnavailableError);
  } finally {
    server.close();
    rmSync(directory, { recursive: true });
  }
});
