/** The shared parts of `make release-check` and `make search`. */
import type { Clock } from "../../src/base/clock.ts";
import { InvalidParameterError } from "../../src/base/errors.ts";
import { lastLines } from "../../src/lab/process.ts";
import type { runCommand } from "./command.ts";

/** Enough for the summary of test/run.ts. */
const FAILURE_LINES = 60;

export interface Runner {
  readonly cores: number;
  readonly logDirectory: string;
  /** Cuts off the running commands. The run then ends with its summary. */
  readonly interrupt: AbortSignal;
  readonly clock: Clock;
  readonly run: typeof runCommand;
  readonly print: (line: string) => void;
}

/** `kernel` selects `kernel/bookworm` and `kernel/trixie`. No word selects all. */
export function selected<Named extends { readonly name: string }>(
  all: readonly Named[],
  words: readonly string[],
): readonly Named[] {
  const matches = ({ name }: Named, word: string) => `${name}/`.startsWith(`${word}/`);
  const unknown = words.find((word) => !all.some((each) => matches(each, word)));
  if (unknown !== undefined) throw unknownName(all, unknown);
  return all.filter((each) => words.length === 0 || words.some((word) => matches(each, word)));
}

export function unknownName(all: readonly { readonly name: string }[], word: string): Error {
  return new InvalidParameterError(
    `"${word}" is none of: ${all.map(({ name }) => name).join(" ")}`,
  );
}

export function minutesText(ms: number): string {
  return `${(ms / 60_000).toFixed(1).padStart(5)} min`;
}

export function failureText(output: string, logFile: string): string {
  return `${lastLines(output, FAILURE_LINES)}\nThe whole output is in ${logFile}`.replaceAll(
    /^/gm,
    "    ",
  );
}
