import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";

it("a package gets Weft's library for X.509, although npm has given it a copy of its own", () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "weft-sources-"));
  const copy = join(directory.path, "node_modules/@peculiar/x509");
  mkdirSync(copy, { recursive: true });
  writeFileSync(join(copy, "index.js"), "");
  const client = join(directory.path, "client.cjs");
  writeFileSync(client, 'console.log(typeof require("@peculiar/x509").X509Certificate)');
  const imports = ["--import=./strip-types.mjs", "--import=reflect-metadata"];
  const printed = execFileSync(process.execPath, [...imports, client], {
    cwd: import.meta.dirname,
    encoding: "utf8",
  });
  assert.equal(printed, "function\n");
});
