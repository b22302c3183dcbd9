/**
 * Keeps a native library that crashes the process from doing so at every restart. Nothing can catch such a crash, so a
 * file marks each call. A mark whose process has ended is a crash, or the rare SIGKILL during a call.
 */
import { randomUUID } from "node:crypto";
import { mkdirSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { SystemError } from "./errors.ts";
import { isAlive, markOf, readMark } from "./process/process-mark.ts";

/** On a file system in memory: a reboot forgets the crashes. */
const MARKS_DIRECTORY = "/run/weft/native-calls";
/** After this many crashes the library is refused, and the caller uses its alternative. */
const CRASHES_MAX = 2;
/** Older crashes do not count. A library that was updated gets another chance. */
const CRASH_AGE_MAX_MS = 60 * 60 * 1_000;

export class CrashGuard {
  readonly #file: string;
  readonly #mark = JSON.stringify(markOf(process.pid));
  /** Calls of several threads overlap. */
  #running = 0;

  /** Throws when the library has crashed too often. */
  constructor(library: string, directory = MARKS_DIRECTORY) {
    const crashes = countCrashes(library, directory);
    if (crashes >= CRASHES_MAX) {
      throw new SystemError(`${library} crashed ${crashes} processes of Weft within an hour`);
    }
    this.#file = join(directory, `${library}-${randomUUID()}`);
    ignoreFailure(() => mkdirSync(directory, { recursive: true, mode: 0o700 }));
  }

  /** Marks a call that blocks the thread. */
  run<T>(call: () => T): T {
    this.#enter();
    try {
      return call();
    } finally {
      this.#leave();
    }
  }

  /** Marks a call on another thread until it is done. */
  async runAsync<T>(call: () => Promise<T>): Promise<T> {
    this.#enter();
    try {
      return await call();
    } finally {
      this.#leave();
    }
  }

  #enter(): void {
    this.#running += 1;
    if (this.#running > 1) return;
    ignoreFailure(() => writeFileSync(this.#file, this.#mark));
  }

  #leave(): void {
    this.#running -= 1;
    if (this.#running === 0) ignoreFailure(() => rmSync(this.#file, { force: true }));
  }
}

/** Counts the marks of processes that have ended, and removes old ones. */
function countCrashes(library: string, directory: string): number {
  const marks = (ignoreFailure(() => readdirSync(directory)) ?? [])
    .filter((name) => name.startsWith(`${library}-`))
    .map((name) => join(directory, name));
  return marks.filter(isCrash).length;
}

function isCrash(file: string): boolean {
  const mark = readMark(file);
  if (mark === undefined || isAlive(mark)) return false;
  const ageMs = Date.now() - (statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? 0);
  if (ageMs > CRASH_AGE_MAX_MS) rmSync(file, { force: true });
  return ageMs <= CRASH_AGE_MAX_MS;
}

/** An error of the guard, such as a full disk, never stops the call. */
function ignoreFailure<T>(work: () => T): T | undefined {
  try {
    return work();
  } catch {
    return undefined;
  }
}
