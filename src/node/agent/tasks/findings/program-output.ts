/** Turns a program's output into short texts that the store may keep. Pure. */
import { stripVTControlCharacters } from "node:util";
import { masked } from "../../../../base/text/masked.ts";
import { plainLine, plainText } from "../../../../base/text/plain-text.ts";
import { FINDING_LIMITS } from "../../../../shared/cluster/objects.ts";

/** A text is masked where this many consecutive characters also occur in a secret. A secret may be a whole file. */
const RUN_LENGTH = 8;
const CUT = "…";

/** The last lines that are not empty. Long ones keep their beginning. */
export function lastLines(output: string, secrets: readonly string[]): readonly string[] {
  const { logLines, lineLength } = FINDING_LIMITS;
  return masked(stripVTControlCharacters(output), secrets, RUN_LENGTH)
    .split("\n")
    .map((line) => plainText(line).trimEnd())
    .filter((line) => line !== "")
    .slice(-logLines)
    .map((line) => (line.length > lineLength ? `${line.slice(0, lineLength - 1)}${CUT}` : line))
    .map((line) => plainLine(line, lineLength));
}

/** The output as one line. A long one keeps its end, where programs such as curl print the error. */
export function oneLine(output: string, secrets: readonly string[]): string {
  const { outputLength } = FINDING_LIMITS;
  const words = plainText(masked(stripVTControlCharacters(output), secrets, RUN_LENGTH)).split(" ");
  const line = words.filter((word) => word !== "").join(" ");
  const short = line.length > outputLength ? `${CUT}${line.slice(1 - outputLength)}` : line;
  return plainLine(short, outputLength);
}
