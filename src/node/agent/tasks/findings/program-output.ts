/** Turns a program's output into short texts that the store may keep. Pure. */
import { stripVTControlCharacters } from "node:util";
import { masked } from "../../../../base/text/masked.ts";
import { plainLine, plainText } from "../../../../base/text/plain-text.ts";
import { ACCESS_ERROR, FINDING_LIMITS } from "../../../../shared/cluster/objects.ts";

const CUT = "…";
/** A shell's error about a script with CRLF has the carriage return at the end of a word. */
const QUOTED_RETURN = /\r(?=[:'"])/g;
const SYSTEM_ERROR = /\bE(?:NOTFOUND|AI_AGAIN|CONNREFUSED) |connection refused|no such host/i;

/** The last lines that are not empty. Long ones keep their beginning. An error stays although a stack trace follows it. */
export function lastLines(output: string, secrets: readonly string[]): readonly string[] {
  const { logLines, lineLength } = FINDING_LIMITS;
  const lines = masked(stripVTControlCharacters(output), secrets)
    .replaceAll(QUOTED_RETURN, "\\r")
    .split("\n")
    .map((line) => plainText(line).trimEnd())
    .filter((line) => line !== "");
  const last = lines.slice(-logLines);
  const error = lines.findLast((line) => SYSTEM_ERROR.test(line) || ACCESS_ERROR.test(line));
  return (error === undefined || last.includes(error) ? last : [error, ...last.slice(1)])
    .map((line) => (line.length > lineLength ? `${line.slice(0, lineLength - 1)}${CUT}` : line))
    .map((line) => plainLine(line, lineLength));
}

/** The output as one line. A long one keeps its end, where programs such as curl print the error. */
export function oneLine(output: string, secrets: readonly string[]): string {
  const { outputLength } = FINDING_LIMITS;
  const words = plainText(masked(stripVTControlCharacters(output), secrets)).split(" ");
  const line = words.filter((word) => word !== "").join(" ");
  const short = line.length > outputLength ? `${CUT}${line.slice(1 - outputLength)}` : line;
  return plainLine(short, outputLength);
}
