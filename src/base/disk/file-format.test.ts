import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { type FileFormat, formatFields, readFormatted } from "./file-format.ts";

const FORMAT: FileFormat = {
  current: 3,
  since: "0.9.0",
  migrations: [
    ({ name, ...rest }) => ({ ...rest, names: [name] }),
    ({ names, ...rest }) => ({ ...rest, all: names }),
  ],
};

test("a file of an older format is migrated step by step, and a copy of it is kept", () => {
  const directory = mkdtempSync(join(tmpdir(), "weft-format-"));
  try {
    const path = join(directory, "state.json");
    for (const [text, all] of [
      ['{"name":"a"}', ["a"]],
      ['{"format":2,"names":["b"]}', ["b"]],
    ] as const) {
      writeFileSync(path, text);
      assert.deepEqual(readFormatted(path, text, FORMAT)["all"], all);
    }
    assert.equal(readFileSync(`${path}.format-1`, "utf8"), '{"name":"a"}');
    assert.equal(readFileSync(`${path}.format-2`, "utf8"), '{"format":2,"names":["b"]}');
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test("a file of the current format is read as it is, with fields of later versions", () => {
  const text = JSON.stringify({ ...formatFields(FORMAT), all: [], later: true });
  assert.equal(readFormatted("/nowhere", text, FORMAT)["later"], true);
});

test("a file of a newer format is refused with the version that reads it", () => {
  const text = JSON.stringify({ format: 4, needs: "1.2.0" });
  assert.throws(() => readFormatted("/var/lib/weft/node.json", text, FORMAT), {
    name: "NewerFormatError",
    message: /^\/var\/lib\/weft\/node\.json has format 4, .*install Weft 1\.2\.0 or newer$/,
  });
});

test("a text that is not a JSON object is refused", () => {
  for (const text of ["", "[]", "null", "7"])
    assert.throws(() => readFormatted("/nowhere", text, FORMAT), SyntaxError);
});
