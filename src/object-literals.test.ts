import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";

const ROOT = join(import.meta.dirname, "..");

it("no object literal is spread into another, which would hide excess properties from the compiler", () => {
  const files = globSync("{src,test,bench,scripts}/**/*.{ts,tsx}", { cwd: ROOT });
  assert.ok(files.includes("src/base/clock.ts"));
  assert.deepEqual(
    files.filter((file) => /\.{3}\{/.test(readFileSync(join(ROOT, file), "utf8"))),
    [],
  );
});
