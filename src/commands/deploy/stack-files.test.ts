import assert from "node:assert/strict";
import { it } from "node:test";
import { versionOf } from "./stack-files.ts";

it("no comment, quotation mark or layout changes a file's version", () => {
  for (const text of [
    "version: 3.8\nservices: {}",
    "\uFEFF# it's old\r\n---\r\n'version' : \"3.8\" # or 2\r\n",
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
