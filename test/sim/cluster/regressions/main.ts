/**
 * Shows that the simulation finds faults. Each patch in this directory puts a fault of the project's history back. This
 * program applies one at a time to a copy of the sources, and counts the seeds until a run fails.
 *
 *     node test/sim/cluster/regressions/main.ts [--seeds 100] [NAME…]
 *
 * A patch begins with a line that describes the fault, a line "Fixed by: COMMIT", and optionally the lines
 * "Size: NODES/MANAGERS" and "Roles: kept".
 */
import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, globSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { parseArgs } from "node:util";

const ROOT = join(import.meta.dirname, "../../../..");
const COPIED = ["src", "test/sim", "package.json"];

const { values, positionals } = parseArgs({
  options: { seeds: { type: "string", default: "100" } },
  allowPositionals: true,
});

function simulate(root: string, args: readonly string[]) {
  const main = join(root, "test/sim/cluster/main.ts");
  const run = spawnSync(process.execPath, [main, ...args], {
    encoding: "utf8",
    maxBuffer: 2 ** 30,
  });
  const [, seed, cause] = /^seed (\d+) fails at \S+ s: (.*)/m.exec(run.stdout) ?? [];
  if (seed === undefined && run.signal !== null)
    throw new Error(`the simulation is ended by ${run.signal}`);
  if (seed === undefined && run.status !== 0)
    throw new Error(`the simulation breaks: ${run.stderr}`);
  return seed === undefined ? undefined : { seed, cause };
}

function resultOf(patch: string): string {
  const text = readFileSync(patch, "utf8");
  const size = /^Size: (\S+)/m.exec(text)?.[1];
  const options = size === undefined ? [] : ["--size", size];
  if (/^Roles: kept/m.test(text)) options.push("--keep-roles");
  using cleanup = new DisposableStack();
  const copy = mkdtempSync(join(tmpdir(), "weft-regression-"));
  cleanup.defer(() => rmSync(copy, { recursive: true }));
  for (const path of COPIED) cpSync(join(ROOT, path), join(copy, path), { recursive: true });
  symlinkSync(join(ROOT, "node_modules"), join(copy, "node_modules"));
  execFileSync("git", ["apply", patch], { cwd: copy });
  const limits = ["--seeds", values.seeds, "--failures", "1", "--minutes", "Infinity"];
  const failure = simulate(copy, ["--from", "1", ...limits, ...options]);
  if (failure === undefined) return `not found in ${values.seeds} seeds`;
  if (simulate(ROOT, ["--seed", failure.seed, ...options]) !== undefined)
    throw new Error(`seed ${failure.seed} also fails without the patch`);
  return `found by seed ${failure.seed}: ${failure.cause}`;
}

const all = globSync(join(import.meta.dirname, "*.patch")).map((path) => basename(path, ".patch"));
for (const name of positionals.length > 0 ? positionals : all.sort()) {
  try {
    console.log(`${name}: ${resultOf(join(import.meta.dirname, `${name}.patch`))}`);
  } catch (error) {
    console.log(`${name}: ${String(error)}`);
    process.exitCode = 1;
  }
}
