/**
 * Structured log lines: a constant message with fields, and a child logger for each module. The format is logfmt on
 * stderr, for journald and grep. Fields never contain secrets.
 */
import { fstatSync } from "node:fs";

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

export function createLogger(init: LoggerInit = {}): Logger {
  const write = init.write ?? ((line: string) => void process.stderr.write(line));
  const isJournal = init.write === undefined && isStderrJournal();
  const threshold = LOG_LEVELS.indexOf(init.level ?? "info");
  const log =
    (level: LogLevel) =>
    (message: string, fields: LogFields = {}) => {
      if (LOG_LEVELS.indexOf(level) < threshold) return;
      const room = init.room === undefined ? "" : ` room=${init.room}`;
      const rest = Object.entries(fields).map(([key, value]) => ` ${key}=${formatValue(value)}`);
      const time = new Date().toISOString();
      const mark = isJournal ? JOURNAL_LEVELS[level] : "";
      write(
        `${mark}time=${time} level=${level}${room} msg=${JSON.stringify(message)}${rest.join("")}\n`,
      );
    };
  return {
    debug: log("debug"),
    info: log("info"),
    warn: log("warn"),
    error: log("error"),
    child: (room) =>
      createLogger({ ...init, room: init.room === undefined ? room : `${init.room}.${room}` }),
  };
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
