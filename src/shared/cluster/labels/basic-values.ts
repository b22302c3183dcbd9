/** Parsers of words, durations and lists. Each throws an error with the reason. Pure. */
import { InvalidParameterError } from "../../../base/errors.ts";
import { parseDuration } from "../../../base/text/duration.ts";

/** A parser from a function that gives undefined for a wrong text. Its error names another spelling that is right. */
export function parser<Value>(
  problem: string,
  valueOf: (text: string) => Value | undefined,
): (text: string) => Value {
  return (text) => {
    const value = valueOf(text);
    if (value !== undefined) return value;
    const meant = otherSpellings(text).find((other) => valueOf(other) !== undefined);
    const fix = meant === undefined || meant === "" ? "" : `. Did you mean '${meant}'?`;
    throw wrong(text, `${problem}${fix}`);
  };
}

/** The text without any quotes, as a list with commas, in lower case without spaces, and a number as seconds. */
function otherSpellings(text: string): readonly string[] {
  const unquoted = text.replaceAll(/["']/g, "").trim();
  const plain = unquoted.toLowerCase().replaceAll(/\s/g, "");
  const spellings = [unquoted, unquoted.replaceAll(/[\s,;]+/g, ","), plain];
  return /^\d+$/.test(plain) ? [...spellings, `${plain}s`] : spellings;
}

export function wrong(text: string, problem: string): InvalidParameterError {
  return new InvalidParameterError(`${JSON.stringify(text)} ${problem}`);
}

/** The parser and the syntax of a label that is one of these words. */
export function oneOf<const Word extends string>(...words: readonly Word[]) {
  const wordOf = (text: string) => words.find((word) => word === text);
  return { parse: parser(`is none of ${words.join(", ")}`, wordOf), syntax: words.join("|") };
}

/** In milliseconds. */
export function duration(examples: string, msMin = 0): (text: string) => number {
  const least = msMin === 0 ? "" : ` of at least ${msMin / 1_000}s`;
  return parser(`is not a duration${least}: expected for example ${examples}`, (text) => {
    const ms = parseDuration(text);
    return ms !== undefined && ms >= msMin ? ms : undefined;
  });
}

export interface Wait {
  readonly ms: number;
  /** As the user has written it. */
  readonly text: string;
}

export const FOR_EVER: Wait = { ms: Number.POSITIVE_INFINITY, text: "never" };

export const parseWait = parser(
  "is not a duration: expected for example 30s or 5m, 0 to replace tasks at once, or never",
  (text): Wait | undefined => {
    const ms = text === FOR_EVER.text ? FOR_EVER.ms : parseDuration(text);
    return ms === undefined ? undefined : { ms, text };
  },
);

/** A number alone is refused, because other orchestrators read it as a number of tasks. */
export const parseShare = parser(
  "is not a share of new connections: write a whole number from 0% to 100%, for example 5%",
  (text) => {
    const percent = Number(/^(\d{1,3})%$/.exec(text.replaceAll(/["'\s]/g, ""))?.[1]);
    return percent <= 100 ? percent : undefined;
  },
);

/** The characters and the length of a service's name. */
const SERVICE_NAME = /^[a-z0-9][\w-]{0,62}$/i;

/** Each name once, as the user has written it. */
export const parseServiceNames = parser(
  "is not a list of services: expected names with commas between them, for example db,migrate",
  (text): readonly string[] | undefined => {
    const names = [...new Set(text.split(",").map((name) => name.trim()))].filter(Boolean);
    return names.every((name) => SERVICE_NAME.test(name)) ? names : undefined;
  },
);
