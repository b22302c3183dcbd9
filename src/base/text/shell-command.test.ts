import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import * as fc from "fast-check";
import { command, commandLine } from "./shell-command.ts";

test("ordinary words stay as they are", () => {
  assert.equal(command("weft", "trace", "shop_web:80/tcp", 1), "'weft trace shop_web:80/tcp 1'");
  assert.equal(commandLine("echo", "a b", "a!=b", ""), 'echo "a b" "a!=b" ""');
});

test("bash reads any words back unchanged, also with history expansion", async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "weft-shell-"));
  const unit = fc.oneof(
    fc.constantFrom(
      ..."a0 \t\n\r\x03\x1b\x85!\"#$&'()*;<=>?[\\]^`{|}~".split(""),
      "!!",
      "!=",
      "$(echo x)",
      "{a,b}",
    ),
    fc.string({ unit: "grapheme", maxLength: 1 }),
  );
  const lists = fc.array(fc.string({ unit }), { minLength: 1, maxLength: 200, size: "max" });
  const isReadBack = (words: readonly string[]): void => {
    const lines = words.map((word) => commandLine("printf", "%s\\0", word));
    assert.doesNotMatch(lines.join(""), /\p{Cc}/u);
    const input = ["PATH= HISTFILE=", "set -o history -o histexpand", ...lines, ""].join("\n");
    const output = execFileSync("bash", ["--norc"], {
      input,
      cwd: directory.path,
      encoding: "utf8",
    });
    assert.deepEqual(output.split("\0"), [...words, ""]);
  };
  await fc.assert(fc.property(lists, isReadBack), { numRuns: 30 });
});
