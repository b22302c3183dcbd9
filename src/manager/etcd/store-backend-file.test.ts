import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { StoreBackendFile } from "./store-backend-file.ts";

test("the managers' addresses come back, also from a file without a format number", (t) => {
  const directory = mkdtempSync(join(tmpdir(), "weft-backend-file-"));
  t.after(() => rmSync(directory, { recursive: true }));
  const path = join(directory, "engine.json");
  const file = new StoreBackendFile(directory);
  const managers = { n1: "192.0.2.7:2377" };
  file.write(managers);
  assert.deepEqual(file.read(), managers);
  const { format, needs, ...earlier } = JSON.parse(readFileSync(path, "utf8"));
  assert.deepEqual([format, needs], [1, "0.2.0"]);
  writeFileSync(path, JSON.stringify(earlier));
  assert.deepEqual(file.read(), managers);
  writeFileSync(path, JSON.stringify({ ...earlier, format: 2, needs: "0.9.0" }));
  assert.throws(() => file.read(), /engine\.json has format 2, .*install Weft 0\.9\.0/);
  writeFileSync(path, "{");
  assert.throws(() => file.read(), /engine\.json is damaged/);
});
