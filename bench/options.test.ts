import assert from "node:assert/strict";
import { test } from "node:test";
import { PARTS, parseOptions } from "./options.ts";

test("all parts are measured by default", () => {
  assert.deepEqual(parseOptions([]), {
    parts: PARTS,
    isQuick: false,
    rows: [],
    format: "table",
    chart: undefined,
    page: undefined,
    help: false,
  });
});

test("--only selects parts", () => {
  const { parts, isQuick, format } = parseOptions([
    "--only",
    "paths",
    "--only=control",
    "--quick",
    "--format",
    "json",
  ]);
  assert.deepEqual(
    { parts, isQuick, format },
    { parts: ["paths", "control"], isQuick: true, format: "json" },
  );
});

test("an unknown part, format or option is refused, and the error lists the valid ones", () => {
  assert.throws(
    () => parseOptions(["--only", "all"]),
    /--only is one of paths, scale, .*, wear, not all/,
  );
  assert.throws(() => parseOptions(["--format", "xml"]), /--format is table or json, not xml/);
  assert.throws(() => parseOptions(["--row", "fsync", "--page", "page"]), /needs all rows/);
  assert.throws(() => parseOptions(["--fast"]), /--fast/);
});
