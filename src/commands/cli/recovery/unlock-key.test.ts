import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { test } from "node:test";

const MODULE = JSON.stringify(join(import.meta.dirname, "unlock-key.ts"));
const SCRIPT = `import { askUnlockKey } from ${MODULE}; console.log(JSON.stringify(await askUnlockKey()))`;

test("the unlock key can come from a file of another system", () => {
  const files = [
    Buffer.from("SWMKEY-1-abc"),
    Buffer.from("SWMKEY-1-abc\r\nmore\r\n"),
    Buffer.from("\uFEFFSWMKEY-1-abc\r\n", "utf16le"),
    Buffer.from("SWMKEY-1-abc\n"),
  ];
  for (const input of files) {
    const options = { input, encoding: "utf8" } as const;
    const { stdout } = spawnSync(process.execPath, ["--input-type=module", "-e", SCRIPT], options);
    assert.equal(stdout, '"SWMKEY-1-abc"\n');
  }
});
