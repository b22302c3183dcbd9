/** Runs real programs on Docker Swarm and on Weft, and fails where Weft does worse. README.md has the options. */
import { existsSync, mkdirSync, mkdtempDisposableSync, readFileSync, writeFileSync } from "node:fs";
import { loadavg, tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { REPOSITORY } from "../../src/lab/directories.ts";
import { Lab } from "../../src/lab/lab.ts";
import { runOk } from "../../src/lab/process.ts";
import { replayLine } from "../runs/replay-line.ts";
import { EarlierVersion } from "../support/earlier-version.ts";
import { Driver } from "./driver.ts";
import { faultsOf, outcomeText } from "./judgement.ts";
import { OPERATIONS } from "./operation-table.ts";
import type { Outcome } from "./outcome.ts";
import { PROGRAMS } from "./stacks/all-programs.ts";
import { type Orchestrator, Stage } from "./stage.ts";

const USAGE = `usage: node test/programs/main.ts [PROGRAM…] [OPERATION…] [--commit COMMIT] [--swarm FILE] [--weft FILE]
programs: ${PROGRAMS.map(({ name }) => name).join(" ")}
operations: ${OPERATIONS.map(({ name }) => name).join(" ")}`;

const { values, positionals: words } = parseArgs({
  allowPositionals: true,
  options: { commit: { type: "string" }, swarm: { type: "string" }, weft: { type: "string" } },
});
const mistake = await mistakeInArguments();
if (mistake !== undefined) {
  console.error(`${mistake}\n${USAGE}`);
  process.exit(2);
}
const [programs, operations] = [named(PROGRAMS), named(OPERATIONS)];
const time = new Date().toISOString().replaceAll(":", "");
const logDirectory = join(REPOSITORY, ".weft-lab/logs", `programs.${time}`);

const swarm = readSide(values.swarm ?? (await playSide({ kind: "swarm" })));
const weft = readSide(values.weft ?? (await playWeft(values.commit)));
const faults = operations
  .flatMap(({ name: operation }) => programs.map(({ name: program }) => ({ program, operation })))
  .flatMap((each) => faultsOf(each, { weft, swarm }).map((text) => ({ ...each, text })));
const commit = values.commit === undefined ? [] : [`--commit=${values.commit}`];
for (const { program, operation, text } of faults)
  console.log(replayLine(["programs", program, operation, ...commit], text));
console.log(`cases: ${programs.length * operations.length}, faults: ${faults.length}`);
process.exitCode = faults.length === 0 ? 0 : 1;

async function mistakeInArguments(): Promise<string | undefined> {
  const names = [...PROGRAMS, ...OPERATIONS].map(({ name }) => name);
  const unknown = words.find((word) => !names.includes(word));
  if (unknown !== undefined) return `"${unknown}" is neither a program nor an operation`;
  const file = [values.swarm, values.weft].find((path) => path !== undefined && !existsSync(path));
  if (file !== undefined) return `${file} does not exist`;
  return values.commit === undefined ? undefined : await EarlierVersion.unavailable(values.commit);
}

/** The entries that the arguments name, or else all. */
function named<Named extends { readonly name: string }>(all: readonly Named[]): readonly Named[] {
  const some = all.filter(({ name }) => words.includes(name));
  return some.length > 0 ? some : all;
}

function readSide(file: string): readonly Outcome[] {
  return JSON.parse(readFileSync(file, "utf8")) as Outcome[];
}

async function playWeft(earlier: string | undefined): Promise<string> {
  if (earlier === undefined)
    return await playSide({ kind: "weft", program: join(REPOSITORY, "bin/weft") });
  await using version = await EarlierVersion.extract(earlier, "scripts", "tsconfig.json");
  // A start from the sources would add seconds to a boot.
  await runOk([process.execPath, version.pathOf("scripts/build.ts")]);
  return await playSide({ kind: "weft", program: version.program });
}

/** Resolves with the file that has the side's outcomes. */
async function playSide(orchestrator: Orchestrator): Promise<string> {
  const directory = join(logDirectory, orchestrator.kind);
  const file = `${directory}.json`;
  console.log(`The results go to ${file}`);
  mkdirSync(directory, { recursive: true });
  process.env["WEFT_LAB_LOGS"] = directory;
  using shared = mkdtempDisposableSync(join(tmpdir(), "weft-shared-"));
  await using lab = await Lab.create({ hosts: 4, clients: 0, images: ["busybox"] });
  await using stage = new Stage(lab, orchestrator, shared.path);
  await stage.form(programs);
  const driver = new Driver(stage, programs);
  const all: Outcome[] = [];
  for (const operation of operations) {
    console.log(
      `${new Date().toISOString()} ${orchestrator.kind}: ${operation.name}, load ${loadavg()[0]}`,
    );
    const outcomes = await driver.play(operation);
    for (const each of outcomes) console.log(`  ${each.program.padEnd(11)}${outcomeText(each)}`);
    all.push(...outcomes);
    writeFileSync(file, `${JSON.stringify(all, undefined, 2)}\n`);
    await stage.copyTaskLogs(directory);
  }
  return file;
}
