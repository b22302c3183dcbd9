/** Turns a program's output into short texts that the store may keep. Pure. */
import { stripVTControlCharacters } from "node:util";
import { masked } from "../../../../base/text/masked.ts";
import { plainLine, plainText } from "../../../../base/text/plain-text.ts";
import { ACCESS_ERROR, FINDING_LIMITS } from "../../../../shared/cluster/objects.ts";
import { isErrorMessage, withoutTraces, withShortPlace } from "./stack-traces.ts";

const CUT = "…";
/** A shell's error about a script with CRLF has the carriage return at the end of a word. */
const QUOTED_RETURN = /\r(?=[:'"])/g;
const SYSTEM_ERROR = /\bE(?:NOTFOUND|AI_AGAIN|CONNREFUSED) |connection refused|no such host/i;
/** An error further from the end is not reported, because the program has outlived it. Stack traces do not count. */
const RECENT_LINES = 25;
/** A server that runs the program, such as Gunicorn, may add an error of its own. */
const ERRORS_MAX = 2;

/** The last lines that are neither empty nor part of a stack trace. Long ones keep their beginning. */
export function lastLines(output: string, secrets: readonly string[]): readonly string[] {
  const { lineLength } = FINDING_LIMITS;
  const all = stripVTControlCharacters(output).trimEnd().split("\n");
  const messages = withoutTraces(all);
  // The mask is too slow for a whole trace.
  const recent = (messages.some(Boolean) ? messages : all).slice(-RECENT_LINES);
  const lines = masked(recent.join("\n"), secrets)
    .replaceAll(QUOTED_RETURN, "\\r")
    .split("\n")
    .map((line) => plainText(line).trimEnd())
    .filter((line) => line !== "");
  return withErrors(lines)
    .map(withShortPlace)
    .map((line) => (line.length > lineLength ? `${line.slice(0, lineLength - 1)}${CUT}` : line))
    .map((line) => plainLine(line, lineLength));
}

/** The last errors, and as many of the last lines as fit beside them. */
function withErrors(lines: readonly string[]): readonly string[] {
  const numbered = [...lines.entries()].reverse();
  const errors = numbered.filter(([index, line]) => isErrorMessage(line, lines[index - 1]));
  const ofSystem = numbered.filter(
    ([, line]) => SYSTEM_ERROR.test(line) || ACCESS_ERROR.test(line),
  );
  const ranked = new Set([...ofSystem.slice(0, 1), ...errors.slice(0, ERRORS_MAX), ...numbered]);
  return [...ranked]
    .slice(0, FINDING_LIMITS.logLines)
    .sort(([a], [b]) => a - b)
    .map(([, line]) => line);
}

/** The output as one line. A long one keeps its end, where programs such as curl print the error. */
export function oneLine(output: string, secrets: readonly string[]): string {
  const { outputLength } = FINDING_LIMITS;
  const words = plainText(masked(stripVTControlCharacters(output), secrets)).split(" ");
  const line = words.filter((word) => word !== "").join(" ");
  const short = line.length > outputLength ? `${CUT}${line.slice(1 - outputLength)}` : line;
  return plainLine(short, outputLength);
}
