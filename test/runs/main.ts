/** The program behind `make release-check` and `make search`. */
import { spawnSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join, resolve } from "node:path";
import { systemClock } from "../../src/base/clock.ts";
import { InvalidParameterError } from "../../src/base/errors.ts";
import { sweep } from "../../src/lab/sweep.ts";
import { runCommand } from "./command.ts";
import { releaseCheck } from "./release-check.ts";
import { checkReplay } from "./replay-line.ts";
import { type Runner, selected, unknownName } from "./runner.ts";
import { type Search, search } from "./search.ts";
import { RELEASE_CHECK, SEARCHES } from "./table.ts";

const USAGE = "usage: main.ts release-check [PART…] | search MINUTES [PART…] | replay PART [WORD…]";

// A failed download must not turn a test off.
process.env["WEFT_STRICT_SKIPS"] = "1";
const interrupt = new AbortController();
try {
  const hasPassed = await main(process.argv.slice(2));
  process.exitCode = hasPassed && !interrupt.signal.aborted ? 0 : 1;
} catch (error) {
  interrupt.abort();
  console.error(error instanceof InvalidParameterError ? error.message : error);
  process.exitCode = 2;
}

async function main([action = "", ...words]: readonly string[]): Promise<boolean> {
  const [first = "", ...rest] = words;
  switch (action) {
    case "release-check":
      return await releaseCheck(selected(RELEASE_CHECK, words), runnerOf(action));
    case "search": {
      const [minutes, searches] = [Number(first), selected(SEARCHES, rest)];
      if (!(minutes > 0))
        throw new InvalidParameterError(`MINUTES needs a number above 0, not "${first}"`);
      // Each case is a new process that loads the same sources.
      process.env["NODE_COMPILE_CACHE"] ??= resolve(".weft-lab/compiled");
      return setUp(searches) && (await search(searches, minutes, runnerOf(action)));
    }
    case "replay": {
      const named = SEARCHES.find(({ name }) => name === first);
      if (named === undefined) throw unknownName(SEARCHES, first);
      checkReplay(named.name, named.usage, rest);
      return setUp([named]) && succeeds(named.argv(rest));
    }
    default:
      throw new InvalidParameterError(USAGE);
  }
}

function setUp(searches: readonly Search[]): boolean {
  return !searches.some(({ needsRoot }) => needsRoot) || succeeds(["scripts/setup.sh", "search"]);
}

function succeeds(argv: readonly string[]): boolean {
  return spawnSync("env", argv, { stdio: "inherit" }).status === 0;
}

function runnerOf(action: string): Runner {
  const time = new Date().toISOString().replaceAll(":", "");
  const logDirectory = join(".weft-lab/logs", `${action}.${time}`);
  mkdirSync(logDirectory, { recursive: true });
  // The commands have their own process groups, so Ctrl-C does not reach them.
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => interrupt.abort());
  // A killed lab leaves its directories and control groups.
  if (process.getuid?.() === 0) process.on("exit", sweep);
  return {
    cores: availableParallelism(),
    logDirectory,
    interrupt: interrupt.signal,
    clock: systemClock,
    run: runCommand,
    print: console.log,
  };
}
