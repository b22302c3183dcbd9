import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { openSource } from "./swarm-source.ts";

test("a manager that SSH does not reach is named by its address", async (t) => {
  const directory = mkdtempSync(join(tmpdir(), "weft-ssh-"));
  const { PATH } = process.env;
  t.after(() => {
    process.env["PATH"] = PATH;
    rmSync(directory, { recursive: true });
  });
  writeFileSync(join(directory, "ssh"), "#!/bin/sh\nexit 255\n", { mode: 0o755 });
  process.env["PATH"] = `${directory}:${PATH}`;
  await using source = await openSource("ssh://root@n1");
  assert.ok("client" in source);
  await assert.rejects(source.client.call("GET", "/swarm"), /Docker daemon at ssh:\/\/root@n1 /);
});
