import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { EngineClient } from "../../node/engine/docker/engine-client.ts";
import { readList } from "./swarm-snapshot.ts";

test("a list of configs may be longer than the Engine's other answers", async (t) => {
  const directory = mkdtempSync(join(tmpdir(), "weft-list-"));
  const socketPath = join(directory, "socket");
  const config = { Spec: { Data: "A".repeat(1024 * 1024) } };
  const configs = Array.from({ length: 65 }, () => config);
  const server = createServer(({ url = "" }, response) => {
    response.setHeader("Api-Version", "1.41");
    response.end(JSON.stringify(url.endsWith("/configs") ? configs : { ApiVersion: "1.41" }));
  });
  const client = new EngineClient({ socketPath });
  t.after(() => {
    client.close();
    server.close();
    rmSync(directory, { recursive: true });
  });
  await once(server.listen(socketPath), "listening");
  assert.deepEqual(await readList(client, "/configs"), configs);
  await assert.rejects(client.call("GET", "/configs"), /answer is too long/);
});
