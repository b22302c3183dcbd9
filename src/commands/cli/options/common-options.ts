/** Options that several commands share. */
import { join } from "node:path";
import { INSTALLATION_ROOT } from "../../../base/installation.ts";
import { LOG_LEVELS, type LogLevel } from "../../../base/logger.ts";
import { UsageError } from "../usage-error.ts";
import type { OptionSpec } from "./options.ts";

/** The program `weft`. The daemon starts its keeper with it. */
export const EXECUTABLE = join(INSTALLATION_ROOT, "bin/weft");

export const DEFAULT_CONFIG_FILE = "/etc/weft/config.json";

export const LOG_LEVEL_OPTION = {
  kind: "string",
  env: "WEFT_LOG_LEVEL",
  value: LOG_LEVELS.join("|"),
  help: "log messages of this level and above",
  default: "info",
} as const satisfies OptionSpec;

/** For commands about this host. */
export const LOCAL_HOST_OPTION = {
  kind: "string",
  env: "WEFT_HOST",
  value: "unix://PATH",
  default: "unix:///run/weft.sock",
  help: "the daemon's socket",
} as const satisfies OptionSpec;

/** Without a value, connection/find-daemon.ts chooses the daemon. */
export const DAEMON_HOST_OPTION = {
  kind: "string",
  env: "WEFT_HOST",
  value: "ADDRESS",
  help: "unix://PATH or ssh://HOST, instead of Docker's context",
  followsContext: true,
} as const satisfies OptionSpec;

/** For commands that only a manager's daemon can answer. */
export const MANAGER_HOST_OPTION = {
  ...DAEMON_HOST_OPTION,
  help: "a manager's unix://PATH or ssh://HOST, instead of Docker's context",
} as const satisfies OptionSpec;

/** For commands that commit a release. */
export const RELEASE_WAIT_OPTION = {
  kind: "string",
  value: "DURATION",
  default: "5m",
  help: "wait at most this long for the verdict",
} as const satisfies OptionSpec;

export const TABLE_FORMATS = ["table", "json"] as const;
export const TABLE_FORMAT_OPTION = {
  kind: "string",
  value: TABLE_FORMATS.join("|"),
  synonyms: new Map([["text", "table"]]),
  default: "table",
  help: "output format",
} as const satisfies OptionSpec;

export const TEXT_FORMATS = ["text", "json"] as const;
export const TEXT_FORMAT_OPTION = {
  kind: "string",
  value: TEXT_FORMATS.join("|"),
  synonyms: new Map([["table", "text"]]),
  default: "text",
  help: "output format",
} as const satisfies OptionSpec;

/** The value of an option that allows only these; throws a UsageError for another one. */
export function choiceOf<T extends string>(
  option: string,
  choices: readonly T[],
  value: string,
): T {
  const choice = choices.find((candidate) => candidate === value);
  if (choice !== undefined) return choice;
  const allowed = [choices.slice(0, -1).join(", "), ...choices.slice(-1)].join(" or ");
  throw new UsageError(`--${option} must be ${allowed}, not "${value}"`);
}

export function logLevelOf(value: string): LogLevel {
  return choiceOf("log-level", LOG_LEVELS, value);
}
