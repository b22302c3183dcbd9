import assert from "node:assert/strict";
import { mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import type { ComposeOptions } from "../compose/compose-program.ts";
import { isStackFile, versionOf } from "./stack-files.ts";

it("no comment, quotation mark or layout changes a file's version", () => {
  for (const text of [
    "version: 3.8\nservices: {}",
    "# it's old\r\n---\r\n'version' : \"3.8\" # or 2\r\n",
    "services:\n  web:\n    command: echo it's\n    version: 2\n\"version\": # why\n  '3.8'\n",
    "\n  services:\n    version: 2\n  version: 3.8\n",
    '{"services":{"a":{"version":"2","command":"a #{"}},"version":"3.8"}',
    "# {\n{ services: {}, # version: 2\n version: 3.8 }",
  ])
    assert.equal(versionOf(text), "3.8", text);
});

it("a version in a comment or below another key is none", () => {
  for (const text of [
    "# version: 3\nservices: {}",
    'x-app:\n  "version": "3"\n',
    "{ x-app: { version: 3 }, name: version }",
    "",
  ])
    assert.equal(versionOf(text), undefined, text);
});

it("a byte order mark does not turn a stack file into a Compose file, and Latin-1 is refused", async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "weft-stack-"));
  const file = join(directory.path, "stack.yml");
  const options: ComposeOptions = {
    file: [file],
    profile: [],
    "env-file": [],
    "project-name": undefined,
    "project-directory": undefined,
  };
  const text = "version: 3.8\n# Müller\n";
  for (const encoding of ["utf8", "utf16le"] as const) {
    writeFileSync(file, `\uFEFF${text}`, encoding);
    assert.equal(await isStackFile(options, ""), true, encoding);
  }
  writeFileSync(file, text, "latin1");
  await assert.rejects(isStackFile(options, ""), /stack.yml: .* not UTF-8 in line 2/);
});
