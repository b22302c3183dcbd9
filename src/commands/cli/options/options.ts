/**
 * Reads a command's options. A flag overrides its environment variable, which overrides the config file, which overrides
 * the default. Each command has one table of options; other flags and keys are refused.
 */
import { accessSync, constants, statSync } from "node:fs";
import { parseArgs } from "node:util";
import { defined } from "../../../base/data/defined.ts";
import { readUserJson } from "../../../base/disk/user-files.ts";
import { messageOf } from "../../../base/errors.ts";
import { closestAction, lettersOf, suggestion } from "../../../base/text/typos.ts";
import { UsageError } from "../usage-error.ts";

export interface OptionSpec {
  readonly kind: "string" | "strings" | "boolean";
  /** One letter, as "f" for -f. */
  readonly short?: string;
  /** The environment variable that sets the option. */
  readonly env?: string;
  readonly help: string;
  /** The value in help texts: a placeholder such as DIR, or the allowed values such as "table|json". */
  readonly value?: string;
  /** Further accepted values, each with the one that it stands for. */
  readonly synonyms?: ReadonlyMap<unknown, string>;
  readonly default?: string | readonly string[] | boolean;
  /** Set on --host if Docker's context names the daemon without it. The command then gets --context. */
  readonly followsContext?: boolean;
}
export type OptionTable = Readonly<Record<string, OptionSpec>>;

type ValueOf<S extends OptionSpec> = S["kind"] extends "strings"
  ? readonly string[]
  : S["kind"] extends "boolean"
    ? boolean
    : S["default"] extends string
      ? string
      : string | undefined;
export type OptionValues<T extends OptionTable> = { readonly [K in keyof T]: ValueOf<T[K]> };

export interface OptionSources {
  readonly words: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Read when neither a flag nor a variable names a config file. It may be missing. */
  readonly configFile?: string;
  /** Further keys that the config file may have, because other commands read it too. */
  readonly configTable?: OptionTable;
}

/** Throws a UsageError that names the wrong flag, variable or key. */
export function readOptions<const T extends OptionTable>(
  table: T,
  sources: OptionSources,
): OptionValues<T> {
  const flags = parseFlags(table, sources.words);
  const file = readConfigFile({ ...table, ...sources.configTable }, flags, sources);
  const values: Record<string, unknown> = {};
  for (const [name, spec] of Object.entries(table)) {
    const fromEnv = variableOf(spec, sources);
    values[name] =
      spec.synonyms?.get(flags[name]) ??
      flags[name] ??
      (fromEnv === undefined ? undefined : fromText(spec, fromEnv, spec.env ?? name)) ??
      file[name] ??
      spec.default ??
      (spec.kind === "strings" ? [] : spec.kind === "boolean" ? false : undefined);
  }
  return Object.freeze(values) as OptionValues<T>;
}

/** Whether a flag or a variable sets the option. The config file does not count. */
export function isSetByUser(table: OptionTable, name: string, sources: OptionSources): boolean {
  const spec = table[name];
  return (
    (parseFlags(table, sources.words)[name] ?? (spec && variableOf(spec, sources))) !== undefined
  );
}

/** Default and environment variable, as help texts and the man page name them. */
export function variableNotes({ default: value, env }: OptionSpec): readonly string[] {
  const shown = Array.isArray(value) ? value.join(", ") : value;
  return [
    ...(shown === undefined || shown === false ? [] : [`default ${String(shown)}`]),
    ...(env === undefined ? [] : [env]),
  ];
}

/** The allowed values, if `value` is a list such as "table|json". */
export function choicesOf({ value = "" }: OptionSpec): readonly string[] {
  const words = value.split("|");
  return words.length > 1 && words.every((word) => /^[a-z]+$/.test(word)) ? words : [];
}

/** Whether the value is a path, which shells can complete. */
export function namesFile({ value = "" }: OptionSpec): boolean {
  return value === "FILE" || value === "DIR";
}

type Values = Record<string, string | readonly string[] | boolean | undefined>;

/** Separates the operands, such as a service's name, from the flags and their values. */
export function splitWords(
  table: OptionTable,
  words: readonly string[],
): { readonly operands: readonly string[]; readonly flags: readonly string[] } {
  const operands = new Set(
    tokensOf(table, words)
      .filter(({ kind }) => kind === "positional")
      .map(({ index }) => index),
  );
  return {
    operands: words.filter((_, index) => operands.has(index)),
    flags: words.filter((_, index) => !operands.has(index)),
  };
}

/** The words up to the first operand, and the others. Both lack a "--" beside that operand. */
export function splitAfterOperand(
  table: OptionTable,
  words: readonly string[],
): readonly [own: readonly string[], others: readonly string[]] {
  const operand = lenientTokens(table, words).find(({ kind }) => kind === "positional");
  const end = operand === undefined ? words.length : operand.index + 1;
  const own = words.slice(0, end).filter((word) => word !== "--");
  return [own, words.slice(words[end] === "--" ? end + 1 : end)];
}

/** Throws a UsageError for an unknown flag. Its value would otherwise count as an operand. */
function tokensOf(table: OptionTable, words: readonly string[]) {
  const tokens = lenientTokens(table, words);
  for (const token of tokens) {
    if (token.kind !== "option" || Object.hasOwn(table, token.name)) continue;
    const [typed = ""] = (words[token.index] ?? "").split("=");
    const meant = meantFlag(table, typed);
    const hint = meant === undefined ? "" : `. Did you mean '--${meant}'?`;
    throw new UsageError(`Unknown option '${typed}'${hint}`);
  }
  return tokens;
}

/** Accepts unknown flags and missing values. */
export function lenientTokens(table: OptionTable, words: readonly string[]) {
  const options = parseArgsOptions(table);
  return parseArgs({ args: [...words], options, strict: false, tokens: true }).tokens;
}

/** For a typo, for a first letter as in -H, and for a value without its flag as in --json. */
function meantFlag(table: OptionTable, typed: string): string | undefined {
  const letters = lettersOf(typed);
  const names = Object.keys(table);
  const [owner] = Object.entries(table).find(([, spec]) => choicesOf(spec).includes(letters)) ?? [];
  if (owner !== undefined) return `${owner} ${letters}`;
  if (letters.length === 1) return names.find((name) => name.startsWith(letters));
  return closestAction(typed, [...names, "help"]);
}

function parseArgsOptions(table: OptionTable) {
  return Object.fromEntries(
    Object.entries(table).map(([name, spec]) => [
      name,
      {
        type: spec.kind === "boolean" ? ("boolean" as const) : ("string" as const),
        multiple: spec.kind === "strings",
        ...defined({ short: spec.short }),
      },
    ]),
  );
}

/** Only the options that the words name. */
export function parseFlags(table: OptionTable, words: readonly string[]): Values {
  tokensOf(table, words);
  const options = parseArgsOptions(table);
  try {
    const parsed = parseArgs({ args: [...words], options, strict: true, allowPositionals: false });
    return parsed.values as Values;
  } catch (error) {
    throw new UsageError(messageOf(error).split(". ")[0] ?? messageOf(error));
  }
}

/**
 * An empty variable counts as unset: environment files often list variables without a value. Such a file may have Windows'
 * line ends, which become part of the value.
 */
function variableOf({ env }: OptionSpec, sources: OptionSources): string | undefined {
  return env === undefined ? undefined : sources.env[env]?.trim() || undefined;
}

function readConfigFile(table: OptionTable, flags: Values, sources: OptionSources): Values {
  const spec = table["config"];
  if (spec === undefined) return {};
  const fromEnv = variableOf(spec, sources);
  const named = flags["config"] ?? fromEnv;
  const path = typeof named === "string" ? named : sources.configFile;
  if (path === undefined || (named === undefined && !isReadable(path))) return {};
  let decoded: unknown;
  try {
    decoded = readUserJson(path);
  } catch (error) {
    const hint = isEmpty(path) ? ", with {} for the defaults" : "";
    throw new UsageError(`config file: ${messageOf(error)}${hint}`, { cause: error });
  }
  return decodeConfig(table, decoded, path);
}

/** The daemon's file may be missing, and users other than root may have no access to it. */
function isReadable(path: string): boolean {
  try {
    accessSync(path, constants.R_OK);
    return true;
  } catch {
    return false;
  }
}

/** An empty file is refused, because a full disk may have cut off settings that restrict ports. */
function isEmpty(path: string): boolean {
  return isReadable(path) && statSync(path).isFile() && statSync(path).size === 0;
}

function decodeConfig(table: OptionTable, decoded: unknown, path: string): Values {
  if (decoded === null || typeof decoded !== "object" || Array.isArray(decoded))
    throw new UsageError(`the config file ${path} must hold one JSON object`);
  const keys = Object.keys(table).filter((key) => key !== "config");
  const values: Values = {};
  for (const [key, value] of Object.entries(decoded)) {
    const spec = keys.includes(key) ? table[key] : undefined;
    if (spec === undefined) {
      const hint = suggestion(key, keys);
      throw new UsageError(`unknown key "${key}" in the config file ${path}${hint}`);
    }
    values[key] = fromJSON(spec, value, `key "${key}" in the config file ${path}`);
  }
  return values;
}

function fromJSON(spec: OptionSpec, value: unknown, where: string) {
  switch (spec.kind) {
    case "boolean":
      if (typeof value === "boolean") return value;
      throw new UsageError(`${where} must be true or false`);
    case "string":
      if (typeof value === "string") return value;
      throw new UsageError(`${where} must be a string`);
    case "strings":
      if (typeof value === "string") return [value];
      if (Array.isArray(value) && value.every((item) => typeof item === "string")) return value;
      throw new UsageError(`${where} must be a string or a list of strings`);
  }
}

function fromText(spec: OptionSpec, text: string, where: string) {
  if (spec.kind === "string") return text;
  if (spec.kind === "strings") return text.split(",").filter((item) => item !== "");
  if (text === "true" || text === "1") return true;
  if (text === "false" || text === "0") return false;
  throw new UsageError(`${where} must be true or false`);
}
