/**
 * Structured log lines: a constant message with fields, and a child logger for each module. The format is logfmt on
 * stderr, for journald and grep. Fields never contain secrets.
 */
import { fstatSync } from "node:fs";
import { defined } from "./data/defined.ts";
import { placeOf, programmingErrorIn } from "./error-place.ts";

export const LOG_LEVELS = ["debug", "info", "warn", "error"] as const;
export type LogLevel = (typeof LOG_LEVELS)[number];
export type LogFields = Readonly<Record<string, unknown>>;

export interface Logger {
  debug(message: string, fields?: LogFields): void;
  info(message: string, fields?: LogFields): void;
  warn(message: string, fields?: LogFields): void;
  error(message: string, fields?: LogFields): void;
  child(room: string): Logger;
}

export interface LoggerInit {
  readonly level?: LogLevel | undefined;
  readonly room?: string;
  readonly write?: (line: string) => void;
  /** Milliseconds, as in `Clock`. */
  readonly monotonic?: () => number;
}

/**
 * The journal's levels, which it removes from the beginning of a line (sd-daemon(3)). `journalctl -p warning` filters
 * by them.
 */
const JOURNAL_LEVELS: Readonly<Record<LogLevel, string>> = {
  debug: "<7>",
  info: "<6>",
  warn: "<4>",
  error: "<3>",
};

/** Except in a debug log, a repeated error is logged at most this often. Its next line counts the repeats that were left out. */
const REPEAT_MS = 60_000;
/** With more different errors, the oldest is forgotten, and its next repeat is logged. */
const REPEATS_MAX = 256;

type Repeats = Map<string, { readonly loggedAt: number; leftOut: number }>;

/**
 * Pass an error itself as a field, and not its message. An unexpected one then gets the field `at` with its place, and a
 * programming error is at least a warning.
 */
export function createLogger(init: LoggerInit = {}): Logger {
  return loggerOf(init, new Map());
}

function loggerOf(init: LoggerInit, repeats: Repeats): Logger {
  const write = init.write ?? ((line: string) => void process.stderr.write(line));
  const { monotonic = () => performance.now() } = init;
  const isJournal = init.write === undefined && isStderrJournal();
  const threshold = LOG_LEVELS.indexOf(init.level ?? "info");
  const room = init.room === undefined ? "" : ` room=${init.room}`;
  const log =
    (given: LogLevel) =>
    (message: string, fields: LogFields = {}) => {
      const error = Object.values(fields).find((value) => value instanceof Error);
      const level = given !== "error" && programmingErrorIn(error) ? "warn" : given;
      if (LOG_LEVELS.indexOf(level) < threshold) return;
      const head = `level=${level}${room} msg=${JSON.stringify(message)}`;
      const at = placeOf(error);
      const rest = formatFields(fields);
      // A programming error is the same one for each task or request that meets it.
      const key = `${head}${programmingErrorIn(error) ? at : rest}`;
      const leftOut = error && init.level !== "debug" ? admit(repeats, key, monotonic()) : 0;
      if (leftOut === undefined) return;
      const added = formatFields(defined({ repeats: leftOut || undefined, at }));
      const mark = isJournal ? JOURNAL_LEVELS[level] : "";
      write(`${mark}time=${new Date().toISOString()} ${head}${rest}${added}\n`);
    };
  return {
    debug: log("debug"),
    info: log("info"),
    warn: log("warn"),
    error: log("error"),
    child: (name) =>
      loggerOf({ ...init, room: init.room === undefined ? name : `${init.room}.${name}` }, repeats),
  };
}

/** Returns how many lines with this key were left out before this one, or undefined if this one is left out too. */
function admit(repeats: Repeats, key: string, now: number): number | undefined {
  const known = repeats.get(key);
  if (known !== undefined && now - known.loggedAt < REPEAT_MS) {
    known.leftOut += 1;
    return undefined;
  }
  repeats.delete(key);
  const [oldest = ""] = repeats.keys();
  if (repeats.size >= REPEATS_MAX) repeats.delete(oldest);
  repeats.set(key, { loggedAt: now, leftOut: 0 });
  return known?.leftOut ?? 0;
}

function formatFields(fields: LogFields): string {
  return Object.entries(fields)
    .map(([key, value]) => ` ${key}=${formatValue(value)}`)
    .join("");
}

/** systemd names the file that the journal reads. A shell may have redirected this program's output. */
function isStderrJournal(): boolean {
  const { JOURNAL_STREAM } = process.env;
  if (JOURNAL_STREAM === undefined) return false;
  const { dev, ino } = fstatSync(process.stderr.fd);
  return JOURNAL_STREAM === `${dev}:${ino}`;
}

/** For tests, and for callers that need no log. */
export const silentLogger: Logger = createLogger({ write: () => {} });

/** A longer value is cut. The journal splits a line at 48 kB. */
const VALUE_LENGTH_MAX = 4_096;

function formatValue(value: unknown): string {
  const plain = value instanceof Error ? value.message : value;
  const text = typeof plain === "string" ? plain : (JSON.stringify(plain) ?? "undefined");
  const more = text.length - VALUE_LENGTH_MAX;
  if (more > 0)
    return JSON.stringify(`${text.slice(0, VALUE_LENGTH_MAX)}… (${more} more characters)`);
  const isBare = typeof plain !== "string" || (plain === value && /^[\w./:@-]+$/.test(text));
  return isBare ? text : JSON.stringify(text);
}
