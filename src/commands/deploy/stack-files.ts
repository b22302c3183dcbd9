/** Tells a stack file from a Compose file, and reads it with Docker's CLI. */
import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";
import { parseEnv } from "node:util";
import { stringOf } from "../../base/data/decode.ts";
import { fileFailure } from "../../base/disk/files.ts";
import { userText } from "../../base/disk/user-files.ts";
import { InvalidParameterError } from "../../base/errors.ts";
import { decodeAscii } from "../../base/text/encoding.ts";
import type { ComposeOptions } from "../compose/compose-program.ts";
import { PathProbe } from "../compose/path-probe.ts";
import type { Writes } from "./cli-proxy.ts";
import { rehearse, type Stack, type Stage } from "./stack-deploy.ts";
import { mountsIn } from "./written-services.ts";

/** YAML's comments, quoted texts, brackets and other words. */
const TOKEN = /(?<!\S)#.*|"(?:\\[^]|[^"\\])*"|'(?:''|[^'])*'|[[\]{},:]|[^\s[\]{},:]+/g;
/** Lines before the first key: empty ones, comments, directives and the document's start. */
const PREAMBLE = /^(?:(?:[ \t]*(?:#.*)?|%.*|---[ \t]*(?:#.*)?)\r?\n)*(?:--- +)?/;
/** The value of each variable of `.env` in a probe. It is valid in a name, an image and a path. */
const MARK = "weft0dotenv0value";

/**
 * A stack file has `version: 3`, and the user names it with -f, without the word "compose" in its name and without an
 * option that only Compose has. It means the same as in `docker stack deploy`. All other files are Compose files.
 */
export async function isStackFile(options: ComposeOptions, input: string): Promise<boolean> {
  const asksForCompose =
    options.file.some((file) => /compose/i.test(basename(file))) ||
    [...options.profile, ...options["env-file"]].length > 0 ||
    options["project-directory"] !== undefined;
  if (asksForCompose) return false;
  return (await textsOf(options.file, input)).some((text) => versionOf(text)?.startsWith("3"));
}

/** The value of the top-level key `version`. */
export function versionOf(text: string): string | undefined {
  const body = text.replace(PREAMBLE, "");
  const indent = /^ */.exec(body)?.[0] ?? "";
  const isFlow = body.startsWith(`${indent}{`);
  // In a block, only the indentation shows a key's level: an apostrophe in a value begins no quoted text.
  const start = isFlow ? 0 : body.search(new RegExp(`^${indent}(["']?)version\\1[ \\t]*:`, "m"));
  if (start < 0) return undefined;
  const tokens = (body.slice(start).match(TOKEN) ?? []).filter((it) => !it.startsWith("#"));
  const unquoted = (token = "") => token.replace(/^(["'])([^]*)\1$/, "$2");
  let depth = isFlow ? 0 : 1;
  for (const [at, token] of tokens.entries()) {
    if (token === "{" || token === "[") depth++;
    else if (token === "}" || token === "]") depth--;
    else if (depth === 1 && unquoted(token) === "version" && tokens[at + 1] === ":")
      return unquoted(tokens[at + 2]);
  }
  return undefined;
}

/** Refuses a file that Docker's CLI would misread. A conversion would change the meaning of its other keys. */
export async function rehearseStackFile(stack: Stack, stage: Stage): Promise<Writes> {
  const { hasFailed, hasReadFiles, messages, writes } = await rehearse(stack, stage);
  // A lost connection is no fault of the file.
  if (hasFailed && hasReadFiles) throw new InvalidParameterError(messages);
  const reason =
    hasFailed || messages.includes("Ignoring ")
      ? `Docker's CLI: ${messages}`
      : await needOfCompose(stack, stage, writes);
  if (reason === undefined) return writes;
  throw new InvalidParameterError(
    `the file has 'version: 3', so it is read as by 'docker stack deploy'.\n${reason}\nCorrect that, or remove 'version' to have it read as a Compose file, with Compose's defaults.`,
  );
}

/** Rehearses again with other values for the variables of `.env`, and with a `PathProbe`. */
async function needOfCompose(
  stack: Stack,
  stage: Stage,
  writes: Writes,
): Promise<string | undefined> {
  const directory = directoryOf(stack.files);
  const variables = await ignoredVariables(stack, stage);
  if (variables.length === 0 && bindSourcesIn(writes).length === 0) return undefined;
  using probe = new PathProbe();
  const marks = Object.fromEntries(variables.map((name) => [name, MARK]));
  const {
    hasFailed,
    hasReadFiles,
    messages,
    writes: probed,
  } = await rehearse(
    { ...stack, files: stack.files.map((file) => (file === "-" ? file : probe.moved(file))) },
    { ...stage, environment: { ...probe.environment(stage.environment), ...marks } },
  );
  if (hasFailed ? messages.includes(MARK) || !hasReadFiles : JSON.stringify(probed).includes(MARK))
    return "Docker's CLI would ignore the variables of .env. Export them in your shell.";
  if (hasFailed) throw new InvalidParameterError(messages);
  const [own] = bindSourcesIn(probed).flatMap((source) => probe.nameOf(source, directory) ?? []);
  return own && `The nodes lack the path ${own}. Write an absolute path of the servers.`;
}

/** The names in `.env` that the shell does not set, and that the files may use. */
async function ignoredVariables(
  { files, input }: Stack,
  { environment }: Stage,
): Promise<readonly string[]> {
  const path = join(directoryOf(files), ".env");
  if (!existsSync(path)) return [];
  const words = new Set((await textsOf(files, input)).join("\n").match(/\w+/g));
  const names = Object.keys(parseEnv(decodeAscii(await bytesOf(path))));
  return names.filter((name) => words.has(name) && environment[name] === undefined);
}

function bindSourcesIn({ services }: Writes): readonly string[] {
  return services
    .flatMap(mountsIn)
    .flatMap(({ Type, Source }) => (Type === "bind" ? (stringOf(Source) ?? []) : []));
}

function directoryOf([first = "-"]: readonly string[]): string {
  return resolve(dirname(first));
}

/** Compose's rule. */
export function projectNameOf(files: readonly string[]): string {
  const named = process.env["COMPOSE_PROJECT_NAME"] || basename(directoryOf(files));
  return named
    .toLowerCase()
    .replaceAll(/[^\w-]/g, "")
    .replace(/^[_-]+/, "");
}

function textsOf(files: readonly string[], input: string): Promise<readonly string[]> {
  return Promise.all(
    files.map(async (file) => (file === "-" ? input : userText(await bytesOf(file), file))),
  );
}

function bytesOf(file: string): Promise<Buffer> {
  return readFile(file).catch((error: unknown) => {
    throw fileFailure("read", file, error);
  });
}
