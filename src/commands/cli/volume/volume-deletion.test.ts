import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempDisposableSync } from "node:fs";
import { createServer, type ServerResponse } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { deleteCopies } from "./volume-deletion.ts";

test("nodes delete their volumes side by side, and a failure stops no other deletion", async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "weft-"));
  const socket = join(directory.path, "socket");
  const waiting: ServerResponse[] = [];
  // The server answers only pairs of requests.
  await using server = createServer((_, response) => {
    if (waiting.push(response) < 2) return;
    for (const each of waiting.splice(0)) each.writeHead(409).end('{"message":"in use"}');
  });
  await once(server.listen(socket), "listening");
  const copies = ["n1", "n2"].flatMap((NodeID) =>
    ["data", "log"].map((Name) => ({ Name, NodeID, Hostname: NodeID })),
  );
  const failures = await deleteCopies(`unix://${socket}`, copies);
  assert.equal(failures.filter((failure) => failure.includes("in use")).length, 4);
});
