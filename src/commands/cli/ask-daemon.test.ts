import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { NotFoundError, UnavailableError } from "../../base/errors.ts";
import { askDaemon, askPatiently } from "./ask-daemon.ts";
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

test("a patient question outlasts a missing daemon and a broken answer, but not an unknown name", async () => {
  const directory = mkdtempSync(join(tmpdir(), "weft-ask-"));
  const path = join(directory, "weft.sock");
  let requests = 0;
  const server = createServer(({ url }, response) => {
    if (++requests === 1) response.write("{", () => response.destroy());
    else response.writeHead(url === "/gone" ? 404 : 200).end("1");
  });
  try {
    const answer = askPatiently(`unix://${path}`, "/");
    await assert.rejects(askDaemon(`unix://${path}`, "/"), /systemctl start weft/);
    server.listen(path);
    assert.equal(await answer, 1);
    await assert.rejects(askPatiently(`unix://${path}`, "/gone"), NotFoundError);
  } finally {
    server.close();
    rmSync(directory, { recursive: true });
  }
});

test("a request that the daemon does not know names the upgrade", async (t) => {
  const directory = mkdtempSync(join(tmpdir(), "weft-ask-"));
  t.after(() => rmSync(directory, { recursive: true }));
  const path = join(directory, "weft.sock");
  await using server = createServer((_, response) => {
    response.writeHead(404).end(JSON.stringify({ message: "page not found" }));
  });
  await once(server.listen(path), "listening");
  await assert.rejects(askDaemon(`unix://${path}`, "/weft/later"), /upgrade the nodes$/);
});
