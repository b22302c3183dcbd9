/** Hides secrets in a text. Pure. */
import { UNRESOLVED_HOST } from "./unresolved-host.ts";

export const MASK = "***";

/** A secret may be a whole file, of which a program prints one value. */
const RUN_LENGTH = 8;
/** Secrets such as "1" and "root". Their masks would spoil most errors, and the gaps would show the secret. */
const TRIVIAL = /^(?:.{0,3}|[a-z]{4,5})$/;
/** The host and port of a URL, or of `host=NAME`. A password may contain "@", so the host follows the last one. */
const SERVER = /(?::\/\/(?:\S{0,500}@)?|(?<![a-z])host=)([\w.-]{1,253})(:\d+)?(?!\S{0,500}@)/gi;
const COMMENT_OR_KEY = /^[ \t]*(?:# .*|"?[\w.-]+"? ?[=:](?=.*\w))/gm;

/**
 * Masks any eight consecutive characters of a secret, and the whole of a shorter secret that is not trivial. An error
 * has to keep its cause, so a match stays if it is no more than:
 *
 * - the server in a secret's URL,
 * - a plain name that the text reports as an unknown host, such as "postgres" if that is also the secret user,
 * - ordinary words from a file's comments or keys.
 */
export function masked(text: string, values: readonly string[]): string {
  const secrets = values.map((value) => value.trim()).filter((value) => !TRIVIAL.test(value));
  let [shown, end] = ["", 0];
  for (const [from, to] of matchesIn(text, secrets)) {
    const words = /\w(?:.*\w)?/s.exec(text.slice(from, to))?.[0] ?? "";
    const sources = secrets.filter((secret) => secret.includes(words));
    const isHarmless = (secret: string) =>
      isServerIn(secret, words) ||
      (secret === words && isUnknownHost(text, words, to)) ||
      isOrdinaryIn(secret, words);
    if (sources.length > 0 && sources.every(isHarmless)) continue;
    shown += text.slice(end, from) + MASK;
    end = to;
  }
  return shown + text.slice(end);
}

function isServerIn(secret: string, words: string): boolean {
  return [...secret.matchAll(SERVER)].some(
    ([, host, port = ""]) => words === host || words === `${host}${port}`,
  );
}

function isUnknownHost(text: string, name: string, end: number): boolean {
  return (
    /^[a-z_.-]+$/.test(name) &&
    [...text.matchAll(UNRESOLVED_HOST)].some((found) => found.index + found[0].length === end)
  );
}

function isOrdinaryIn(secret: string, words: string): boolean {
  if (!secret.includes("\n") || !/^[a-z ]{1,15}$/i.test(words)) return false;
  return !secret.replaceAll(COMMENT_OR_KEY, "").includes(words);
}

/** The ranges of the text that the secrets have too. Adjacent ranges are joined. */
function* matchesIn(
  text: string,
  secrets: readonly string[],
): Generator<[from: number, to: number]> {
  const isSecret = new Uint8Array(text.length + 1);
  for (const secret of secrets) {
    const length = Math.min(RUN_LENGTH, secret.length);
    for (const at of commonRuns(text, secret, length)) isSecret.fill(1, at, at + length);
  }
  for (let from = isSecret.indexOf(1); from !== -1;) {
    const to = isSecret.indexOf(0, from);
    yield [from, to];
    from = isSecret.indexOf(1, to);
  }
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
