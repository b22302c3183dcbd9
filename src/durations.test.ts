/** docs/internals/architecture.md names the constant beside a duration, as in "5 s (`REJOIN_MS_MAX`)". The code must agree. */
import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { runInNewContext } from "node:vm";
import { heartbeatTiming } from "./manager/dispatcher/nodes/heartbeat.ts";

const ROOT = join(import.meta.dirname, "..");
const read = (file: string) => readFileSync(join(ROOT, file), "utf8");

const FILES = [
  "src/{manager,node,shared}/**/*.ts",
  "test/sim/cluster/checks/{limits,short-silences}.ts",
];
const DEFINITIONS = globSync(FILES, { cwd: ROOT })
  .filter((file) => !file.endsWith(".test.ts"))
  .flatMap((file) => [...read(file).matchAll(/^(?:export )?const ([A-Z_]+) = (.*);$/gm)]);

/** The defaults of times that follow from the cluster's spec. */
const FIELDS: Readonly<Record<string, number>> = {
  ...heartbeatTiming(undefined),
};

/** Reads the source, so that a constant need not be exported for this test. */
function millisecondsOf(name: string): unknown {
  if (name in FIELDS) return FIELDS[name];
  const formulas = DEFINITIONS.flatMap(([, found, formula = ""]) =>
    found === name ? formula : [],
  );
  assert.equal(formulas.length, 1, `the number of constants with the name ${name}`);
  return runInNewContext(
    formulas.join().replaceAll(/[A-Z][A-Z_]+/g, (other) => String(millisecondsOf(other))),
  );
}

test("the constants that internals/architecture.md names have the durations that it states", () => {
  const stated = [...read("docs/internals/architecture.md").matchAll(/([\d.]+) s \(`(\w+)`\)/g)];
  assert.ok(stated.length >= 15, `only ${stated.length} durations name a constant`);
  for (const [text, seconds, name = ""] of stated) {
    assert.equal(millisecondsOf(name), Number(seconds) * 1_000, text);
  }
});
