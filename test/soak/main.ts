/**
 * `node test/soak/main.ts --minutes 10 --seed 7`: runs random operations from a seed. Fails when a
 * check found a fault. README.md has the options.
 */
import { writeFileSync } from "node:fs";
import { parseArgs } from "node:util";
import { describeTotals, type SoakResult } from "./report.ts";
import { PARTS, soak } from "./soak.ts";

const USAGE = `usage: node test/soak/main.ts [--minutes N] [--operations N] [--seed N] [--part ${PARTS.join("|")}]
  [--only REGEXP]… [--commit COMMIT] [--managers 1|3] [--patience SECONDS] [--slowness FACTOR] [--ipv6] [--json FILE]\n`;

const { values } = parseArgs({
  options: {
    minutes: { type: "string", default: "10" },
    operations: { type: "string", default: "Infinity" },
    seed: { type: "string", default: String(Date.now() % 1_000_000) },
    part: { type: "string", default: "all" },
    only: { type: "string", multiple: true, default: [""] },
    managers: { type: "string", default: "3" },
    slowness: { type: "string", default: "2" },
    commit: { type: "string" },
    patience: { type: "string", default: "90" },
    ipv6: { type: "boolean", default: false },
    json: { type: "string" },
  },
});
const say = (lines: readonly string[]) => void process.stdout.write(`${lines.join("\n")}\n`);

const { ipv6, commit } = values;
const minutes = Number(values.minutes);
const operations = Number(values.operations);
const seed = Number(values.seed);
const patienceMs = Number(values.patience) * 1_000;
const managers = Number(values.managers);
const slowness = Number(values.slowness);
const part = PARTS.find((name) => name === values.part);
if (
  !(minutes > 0 && operations >= 0 && patienceMs > 0 && slowness > 0) ||
  ![1, 3].includes(managers) ||
  !Number.isInteger(seed) ||
  part === undefined
) {
  process.stderr.write(USAGE);
  process.exit(2);
}
say([`seed ${seed}, ${minutes} minutes, ${commit ?? "this version"} on three hosts`]);
const only = values.only.map((pattern) => new RegExp(pattern));
const results = await soak(
  {
    seed,
    part,
    ipv6,
    commit,
    only,
    minutes,
    operations,
    managers,
    patienceMs,
    slowness,
    engines: "mixed",
  },
  say,
);
const faults = results.flatMap((result) => result.faults);
say(["", ...(part === "stacks" ? [] : describeTotals(results)), `faults: ${faults.length}`]);
if (values.json !== undefined) writeFileSync(values.json, `${jsonOf(results)}\n`);
process.exitCode = faults.length === 0 ? 0 : 1;

function jsonOf(all: readonly SoakResult[]): string {
  const entries = all.map(({ operation, tookMs, startedAt, spans, faults }) => ({
    name: operation.name,
    planned: operation.planned,
    startedAt,
    tookMs,
    loads: Object.fromEntries(spans),
    faults,
  }));
  return JSON.stringify({ seed, minutes, operations: entries }, undefined, 2);
}
