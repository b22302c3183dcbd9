/** Turns a program's output into short texts that the store may keep. Pure. */
import { stripVTControlCharacters } from "node:util";
import { plainLine, plainText } from "../../../../base/text/plain-text.ts";
import { FINDING_LIMITS } from "../../../../shared/cluster/objects.ts";

/** A text is masked where this many consecutive characters also occur in a secret. A secret may be a whole file. */
const RUN_LENGTH = 8;
const MASK = "***";
const CUT = "…";

/** The last lines that are not empty. Long ones keep their beginning. */
export function lastLines(output: string, secrets: readonly string[]): readonly string[] {
  const { logLines, lineLength } = FINDING_LIMITS;
  return masked(stripVTControlCharacters(output), secrets)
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
  const words = plainText(masked(stripVTControlCharacters(output), secrets)).split(" ");
  const line = words.filter((word) => word !== "").join(" ");
  const short = line.length > outputLength ? `${CUT}${line.slice(1 - outputLength)}` : line;
  return plainLine(short, outputLength);
}

function masked(text: string, secrets: readonly string[]): string {
  const isSecret = new Uint8Array(text.length);
  for (const secret of secrets.map((value) => value.trim())) {
    const length = Math.min(RUN_LENGTH, secret.length);
    if (length > 0)
      for (const at of commonRuns(text, secret, length)) isSecret.fill(1, at, at + length);
  }
  const shown = (unit: string, at: number) => {
    if (isSecret[at] === 0) return unit;
    return isSecret[at - 1] === 1 ? "" : MASK;
  };
  return text.split("").map(shown).join("");
}

/** The offsets in the text of `length` characters that the secret has too. */
function commonRuns(text: string, secret: string, length: number): readonly number[] {
  const runAt = (whole: string, at: number) => whole.slice(at, at + length);
  const starts = Array.from({ length: Math.max(0, text.length - length + 1) }, (_, at) => at);
  const unseen = new Set(starts.map((at) => runAt(text, at)));
  // A secret may have 500 kB. Three characters rule out most of its runs without a copy.
  const sampleAt = (whole: string, at: number) =>
    (whole.charCodeAt(at) << 14) ^
    (whole.charCodeAt(at + (length >> 1)) << 7) ^
    whole.charCodeAt(at + length - 1);
  const samples = new Set(starts.map((at) => sampleAt(text, at)));
  for (let at = 0; at + length <= secret.length; at++) {
    if (samples.has(sampleAt(secret, at))) unseen.delete(runAt(secret, at));
  }
  return starts.filter((at) => !unseen.has(runAt(text, at)));
}
