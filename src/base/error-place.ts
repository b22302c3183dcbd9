/** Finds where an unexpected error was thrown, so that a user's report leads to a line of code. */
import { AssertionFault } from "./assert.ts";
import { InvalidParameterError, messageOf } from "./errors.ts";

/** Further callers are left out, so that a log line stays readable. */
const FRAMES_MAX = 6;
/** Causes can form a circle. Deeper ones are not examined. */
const CAUSES_MAX = 8;

const PROGRAMMING_ERRORS = [TypeError, RangeError, ReferenceError, AssertionFault];

/** The error or its cause, if a mistake in the code has thrown it. */
export function programmingErrorIn(thrown: unknown): Error | undefined {
  let error = thrown;
  for (let depth = 0; depth < CAUSES_MAX && error instanceof Error; depth++) {
    // Parsers refuse input with these classes too, and the message already says what is wrong with it.
    if (error instanceof InvalidParameterError) return undefined;
    if (isProgrammingError(error)) return error;
    error = error.cause;
  }
  return undefined;
}

function isProgrammingError(error: Error): boolean {
  return PROGRAMMING_ERRORS.some((kind) => error instanceof kind);
}

/**
 * The function that threw and its callers, as `plan (scheduler/plan.ts:12:5) < pass (…)`. Undefined for an expected error,
 * which has a class of Weft or a code such as ENOENT.
 */
export function placeOf(thrown: unknown): string | undefined {
  const error = programmingErrorIn(thrown) ?? (isUnclassified(thrown) ? thrown : undefined);
  if (error === undefined) return undefined;
  return framesOf(error).slice(0, FRAMES_MAX).join(" < ") || undefined;
}

/** For an error that leaves this process or is stored as text. The reader could not find a programming error's place. */
export function messageWithPlace(thrown: unknown): string {
  const error = programmingErrorIn(thrown);
  const [place] = error === undefined ? [] : framesOf(error);
  return place === undefined ? messageOf(thrown) : `${messageOf(thrown)} [at ${place}]`;
}

function isUnclassified(error: unknown): error is Error {
  if (!(error instanceof Error) || "code" in error) return false;
  return [Error, SyntaxError, URIError].some((kind) => error.constructor === kind);
}

/** A stack begins with the message, which may quote data that looks like frames. Frames contain no values. */
function framesOf({ stack = "", message }: Error): readonly string[] {
  const frames = stack
    .split("\n")
    .slice(message.split("\n").length)
    .filter((line) => line.startsWith("    at "))
    .map((line) => line.slice("    at ".length));
  const inFiles = frames.filter((frame) => !/(^|[( ])node:/.test(frame));
  return (inFiles.length > 0 ? inFiles : frames).map(withShortPath);
}

/** Keeps the file's name and its folder. The rest says only where Weft is installed. */
function withShortPath(frame: string): string {
  const start = frame.search(/file:\/\/|\//);
  if (start < 0) return frame;
  return frame.slice(0, start) + frame.slice(start).split("/").slice(-2).join("/");
}
