import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { readEnvFile } from "./env-file.ts";

test("a file is read as users type it", () => {
  const lines = [
    "# DNS",
    "",
    " export A = b#c=$d  # note",
    'B="x \\"y\\" #"',
    "C='{",
    "\\n}' ",
    "D=",
    "E= # none",
    "F=#1",
  ];
  const expected = { A: "b#c=$d", B: 'x "y" #', C: "{\n\\n}", D: "", E: "", F: "#1" };
  assert.deepEqual(readEnvFile(lines.join("\r\n")), new Map(Object.entries(expected)));
});

test("a wrong line is named", () => {
  for (const line of ["token", "A: b", "A='b", 'A="b"c', "A=\0", "=b"])
    assert.equal(readEnvFile(`Z=1\n${line}\nY=2`), 2, line);
});

test("any quoted value is kept, and any other text gives variables or one of its lines", async () => {
  const texts = fc.string({ unit: fc.constantFrom(..."A= \t\n#'\"\\$".split("")) });
  await fc.assert(
    fc.property(texts, (text) => {
      const quoted = `A="${text.replaceAll(/["\\]/g, "\\$&")}"`;
      assert.deepEqual(readEnvFile(quoted), new Map([["A", text]]));
      const result = readEnvFile(text);
      assert.ok(typeof result !== "number" || result <= text.split("\n").length);
    }),
  );
});
