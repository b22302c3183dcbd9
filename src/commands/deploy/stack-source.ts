/** Turns the user's files into a stack, and learns the writes of its deploy. Nothing changes in the cluster. */
import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";
import { listOf, recordOf, stringOf } from "../../base/data/decode.ts";
import { fileFailure, replaceFile } from "../../base/disk/files.ts";
import { InvalidParameterError, messageOf, SystemError } from "../../base/errors.ts";
import { findCompose } from "../compose/compose-program.ts";
import { convertFiles, type FilesInit } from "../compose/convert-files.ts";
import { formatStack } from "../compose/escapes.ts";
import { formatFindings } from "../compose/finding-text.ts";
import { type Build, builtImagesOf, withBuiltImages } from "./built-images.ts";
import type { Writes } from "./cli-proxy.ts";
import { servicesOfAllProfiles } from "./release-origin.ts";
import { rehearse, type Stack, type Workplace } from "./stack-deploy.ts";

export interface SourceInit {
  readonly options: FilesInit["options"] & {
    readonly strict: boolean;
    readonly "dry-run": boolean;
  };
  /** The content of the file `-`. */
  readonly input: string;
  readonly workplace: Workplace;
  /** Gets whole lines. */
  readonly warn: (text: string) => void;
}

export interface Source {
  readonly stack: Stack;
  readonly writes: Writes;
  /** Whether the files were read as a Compose project. */
  readonly isConverted: boolean;
  readonly build?: Build;
  /** The services of all profiles, the inactive ones included, by their names in the cluster. */
  readonly ofProfiles?: readonly string[];
}

/** In YAML, or in the JSON that `weft compose convert` prints. Editors on Windows begin a file with a byte order mark. */
const STACK_VERSION = /^\uFEFF?(?:version|[ {]{0,4}"version"):[ "']{1,9}3/m;

/**
 * A stack file goes to Docker's CLI as it is, and so means the same as in `docker stack deploy`. That is a file which
 *
 * - the user names with -f, and whose name lacks the word "compose",
 * - has `version: 3`, and
 * - needs nothing of Compose: no key that the CLI refuses or ignores, no `.env`, and no mount of this machine's paths.
 *
 * All other files are converted.
 */
export async function readSource(init: SourceInit): Promise<Source> {
  const asItIs = await readStackFile(init);
  if (typeof asItIs === "object") return asItIs;
  const compose = await findCompose(init.workplace.environment).catch((error: unknown) => {
    throw asItIs === undefined ? error : new SystemError(`${asItIs}\n${messageOf(error)}`);
  });
  if (asItIs !== undefined) init.warn(`${asItIs}\nThe file is read as a Compose file.\n`);
  return await readComposeProject({ ...init, compose });
}

/** A text says why a file with `version: 3` needs Compose. */
async function readStackFile({
  options,
  input,
  workplace,
}: SourceInit): Promise<Source | string | undefined> {
  const { file: files } = options;
  const asksForCompose =
    files.length === 0 ||
    files.some((file) => /compose/i.test(basename(file))) ||
    [...options.profile, ...options["env-file"]].length > 0 ||
    options["project-directory"] !== undefined;
  if (asksForCompose) return undefined;
  const texts = await Promise.all(
    files.map(async (file) => (file === "-" ? input : await textOf(file))),
  );
  const text = texts.join("\n");
  if (!STACK_VERSION.test(text)) return undefined;
  const directory = resolve(dirname(files[0] ?? "."));
  if (existsSync(join(directory, ".env")) && text.replaceAll("$$", "").includes("$"))
    return "Docker's CLI would ignore .env.";
  const name = options.stack ?? options["project-name"] ?? projectNameOf(directory);
  const stack = { name, files, input, built: new Set<string>() };
  const { hasFailed, hasReadFiles, messages, writes } = await rehearse(stack, workplace);
  if (!hasReadFiles || messages.includes("Ignoring ")) return `Docker's CLI: ${messages}`;
  // A lost connection must not change what the file means.
  if (hasFailed) throw new InvalidParameterError(messages);
  // The CLI has made each relative path absolute.
  const own = bindSourcesIn(writes).find(
    (source) => !text.includes(source) && (source.startsWith(directory) || /(\.\.|~)\//.test(text)),
  );
  return own === undefined
    ? { stack, writes, isConverted: false }
    : `The nodes lack the path ${own}.`;
}

function textOf(file: string): Promise<string> {
  return readFile(file, "utf8").catch((error: unknown) => {
    throw fileFailure("read", file, error);
  });
}

/** Compose's rule. */
function projectNameOf(directory: string): string {
  const named = process.env["COMPOSE_PROJECT_NAME"] || basename(directory);
  return named
    .toLowerCase()
    .replaceAll(/[^\w-]/g, "")
    .replace(/^[_-]+/, "");
}

function bindSourcesIn({ services }: Writes): readonly string[] {
  return services
    .flatMap(({ TaskTemplate }) =>
      listOf(recordOf(recordOf(TaskTemplate)["ContainerSpec"])["Mounts"]),
    )
    .map(recordOf)
    .flatMap(({ Type, Source }) => (Type === "bind" ? (stringOf(Source) ?? []) : []));
}

async function readComposeProject(init: SourceInit & Pick<FilesInit, "compose">): Promise<Source> {
  const { compose, input, workplace, warn } = init;
  const options = {
    ...init.options,
    "content-dir": init.options["content-dir"] ?? workplace.directory,
  };
  // Also on a manager, because a task can run on any node.
  const converted = await convertFiles({ compose, options, input, isRemote: true });
  const { stackName: name, findings, refused } = converted;
  const lost = findings.filter(({ kind }) => kind === "unconverted");
  const shown = options["dry-run"] ? findings.filter(({ path }) => !path.endsWith(".build")) : lost;
  warn(converted.warnings + formatFindings(shown));
  if (refused.length > 0)
    throw new InvalidParameterError("the nodes cannot get some paths of this machine");
  if (options.strict && lost.length > 0)
    throw new InvalidParameterError("some keys are not converted, which --strict forbids");
  for (const [path, content] of converted.files) await replaceFile(path, content);
  const images = builtImagesOf(converted.project, name);
  const json = withBuiltImages(converted.stack, images);
  const built = new Set(images.map(({ key }) => `${name}_${key}`));
  const stack = { name, files: ["-"], input: formatStack(json), built };
  const { hasFailed, messages, writes } = await rehearse(stack, workplace);
  if (hasFailed) throw new InvalidParameterError(messages);
  return {
    stack,
    writes,
    isConverted: true,
    ofProfiles: (await servicesOfAllProfiles(compose, options, input)).map(
      (key) => `${name}_${key}`,
    ),
    ...(images.length > 0 && { build: { compose, options, project: converted.project, images } }),
  };
}
