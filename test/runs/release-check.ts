/** `make release-check`: runs each part of a fixed list once, also after a failure. */
import { join } from "node:path";
import type { Ended } from "./command.ts";
import { type Needs, runJobs } from "./jobs.ts";
import { failureText, minutesText, type Runner } from "./runner.ts";

export interface Part extends Needs {
  readonly name: string;
  readonly argv: readonly string[];
}

/** Resolves with whether all parts have passed. */
export async function releaseCheck(parts: readonly Part[], runner: Runner): Promise<boolean> {
  const { cores, logDirectory, interrupt, clock, run, print } = runner;
  const width = Math.max(...parts.map(({ name }) => name.length));
  const results = new Map<Part, { readonly outcome: Ended["outcome"]; readonly ms: number }>();
  const rowOf = (part: Part) => {
    const { outcome, ms } = results.get(part) ?? { outcome: "not run", ms: 0 };
    return `${part.name.padEnd(width)}  ${outcome.padEnd(7)} ${minutesText(ms)}`;
  };

  print(`The plan for ${cores} cores. Each part's output goes to ${logDirectory}`);
  for (const { name, argv } of parts) print(`  ${name.padEnd(width)}  ${argv.join(" ")}`);
  const startedAt = clock.monotonic();
  const waiting = new Set(parts);
  await runJobs(
    cores,
    () => (interrupt.aborted ? [] : [...waiting]),
    async (part) => {
      waiting.delete(part);
      print(`${part.name.padEnd(width)}  begins`);
      const logFile = join(logDirectory, `${part.name.replaceAll("/", "-")}.log`);
      const begunAt = clock.monotonic();
      const { outcome, output } = await run(part.argv, logFile, interrupt);
      results.set(part, { outcome, ms: clock.monotonic() - begunAt });
      print(rowOf(part));
      if (outcome === "failed") print(failureText(output, logFile));
    },
  );

  const open = parts.filter((part) => results.get(part)?.outcome !== "passed");
  const took = minutesText(clock.monotonic() - startedAt).trim();
  print(`\n${parts.length - open.length} of ${parts.length} parts passed in ${took}:`);
  for (const part of parts) print(`  ${rowOf(part)}`);
  if (open.length === 0) return true;
  print(`Continue with:\nmake release-check PART='${open.map(({ name }) => name).join(" ")}'`);
  return false;
}
