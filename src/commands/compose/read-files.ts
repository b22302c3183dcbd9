/** Names the files that Compose reads for a project, which it does not print. */
import { existsSync } from "node:fs";
import { delimiter, dirname, join, relative, resolve } from "node:path";
import { stringOf } from "../../base/data/decode.ts";
import { InvalidParameterError } from "../../base/errors.ts";
import { command } from "../../base/text/shell-command.ts";
import { type ComposeOptions, type ComposeProgram, readVariables } from "./compose-program.ts";

/** Without -f, Compose takes the first of these, in the working directory or above it. */
const DEFAULT_FILES = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
/** It then adds the first of these in the same directory. */
const OVERRIDES = ["compose", "docker-compose"].flatMap((name) => [
  `${name}.override.yml`,
  `${name}.override.yaml`,
]);

export interface ReadFiles {
  /** Without the files that these include or extend. */
  readonly files: readonly string[];
  /** The last of `files`, if Compose has added it by default. */
  readonly unnamedOverride: string | undefined;
  /** A later one counts first. */
  readonly envFiles: readonly string[];
  /** The base of relative paths. */
  readonly directory: string;
}

export async function filesOf(
  compose: ComposeProgram,
  options: ComposeOptions,
): Promise<ReadFiles> {
  const start = options["project-directory"] ?? ".";
  const given = options["env-file"];
  const { COMPOSE_ENV_FILES: listed, COMPOSE_DISABLE_ENV_FILE: disabled = "" } = process.env;
  const named = given.length > 0 ? given : listed ? listed.split(",") : undefined;
  const dotEnvs = (...directories: readonly string[]) =>
    named ??
    [...new Set(directories.map((it) => shown(join(it, ".env"))))].filter(
      (path) => existsSync(path) && !/^(?:1|t|true)$/i.test(disabled),
    );
  const chosen = await namedFiles(compose, options, dotEnvs(start).length > 0);
  const [main, unnamedOverride] = chosen.length > 0 ? [] : defaultFiles(resolve(start));
  const files = [...chosen, main ?? [], unnamedOverride ?? []].flat();
  const first = files.find(existsSync);
  const directory = resolve(options["project-directory"] ?? dirname(first ?? "."));
  const envFiles = options.file.length > 0 ? dotEnvs(directory) : dotEnvs(directory, start);
  return { files, unnamedOverride, envFiles, directory };
}

/** `.env` can set COMPOSE_FILE too. */
async function namedFiles(
  compose: ComposeProgram,
  options: ComposeOptions,
  hasEnvFile: boolean,
): Promise<readonly string[]> {
  if (options.file.length > 0) return options.file;
  const names = ["COMPOSE_FILE", "COMPOSE_PATH_SEPARATOR"];
  const values = hasEnvFile
    ? await readVariables(compose, options, options["project-directory"] ?? ".", names)
    : process.env;
  const [files, separator] = names.map((name) => stringOf(values[name]));
  return files ? files.split(separator || delimiter) : [];
}

function defaultFiles(directory: string): readonly (string | undefined)[] {
  const firstOf = (names: readonly string[]) =>
    names.map((name) => shown(join(directory, name))).find(existsSync);
  const main = firstOf(DEFAULT_FILES);
  if (main !== undefined) return [main, firstOf(OVERRIDES)];
  return directory === dirname(directory) ? [] : defaultFiles(dirname(directory));
}

function shown(path: string): string {
  return relative(".", path);
}

/** An override file often has the settings of development, such as a database's port. */
export function refuseUnnamedOverride({ files, unnamedOverride }: ReadFiles): void {
  if (unnamedOverride === undefined) return;
  const deploy = (names: readonly string[]) =>
    command("weft", "deploy", ...names.flatMap((name) => ["-f", name]));
  throw new InvalidParameterError(
    [
      `Compose would add ${unnamedOverride}, which may be meant for development. Name the files:`,
      `  without it: ${deploy(files.slice(0, -1))}`,
      `  with it:    ${deploy(files)}`,
    ].join("\n"),
  );
}
