/** Turns the user's files into a stack, and learns the writes of its deploy. Nothing changes in the cluster. */

import { type Json, recordOf, stringOf } from "../../base/data/decode.ts";
import { replaceFile } from "../../base/disk/files.ts";
import { InvalidParameterError } from "../../base/errors.ts";
import { findCompose, readProject, servicesOfAllProfiles } from "../compose/compose-program.ts";
import { convertFiles, type FilesInit } from "../compose/convert-files.ts";
import { formatStack } from "../compose/escapes.ts";
import { formatFindings } from "../compose/finding-text.ts";
import { filesLine } from "../compose/path-text.ts";
import { filesOf, refuseUnnamedOverride } from "../compose/read-files.ts";
import { refuseIncompleteContexts } from "./build-contexts.ts";
import { type Build, builtImagesOf, withBuiltImages } from "./built-images.ts";
import type { Writes } from "./cli-proxy.ts";
import type { ProjectPaths } from "./data-plan.ts";
import { refuseEmptiedValues } from "./emptied-values.ts";
import { rehearse, type Stack, stageIn, type Workplace } from "./stack-deploy.ts";
import { isStackFile, projectNameOf, rehearseStackFile } from "./stack-files.ts";
import { knownVolumesOf, readStackState, type StackState } from "./stack-state.ts";

export interface SourceInit {
  readonly options: FilesInit["options"] & {
    readonly strict: boolean;
    readonly prune: boolean;
    readonly "dry-run": boolean;
  };
  /** The content of the file `-`. */
  readonly input: string;
  readonly workplace: Workplace;
  /** Makes a GET request to the manager. */
  readonly ask: (path: string) => Promise<unknown>;
  /** Gets whole lines. */
  readonly warn: (text: string) => void;
  readonly print: (lines: readonly string[]) => void;
}

export interface Source {
  readonly stack: Stack;
  readonly writes: Writes;
  /** Whether the files were read as a Compose project. */
  readonly isConverted: boolean;
  /** The Compose or stack files that were read. */
  readonly files: readonly string[];
  readonly envFiles: readonly string[];
  readonly paths: ProjectPaths;
  readonly build?: Build;
  /** The services of all profiles, the inactive ones included, by their names in the cluster. Empty if no service can be inactive. */
  readonly ofProfiles?: readonly string[];
  /** The services with `pull_policy: always`, by their names in the cluster. */
  readonly pulled?: readonly string[];
}

export async function readSource(init: SourceInit): Promise<Source> {
  const { options, input, workplace, print } = init;
  if (!(await isStackFile(options, input)))
    return await readComposeProject({ ...init, compose: await findCompose(workplace.environment) });
  const { file: files } = options;
  print([filesLine({ files, envFiles: [] })]);
  const name = options.stack ?? options["project-name"] ?? projectNameOf(files);
  const stack = { name, files, input, built: new Set<string>() };
  const writes = await rehearseStackFile(stack, stageIn(workplace));
  return {
    stack,
    writes,
    isConverted: false,
    files,
    envFiles: [],
    paths: { own: [], created: [] },
  };
}

async function readComposeProject(init: SourceInit & Pick<FilesInit, "compose">): Promise<Source> {
  const { compose, input, workplace, warn } = init;
  const options = {
    ...init.options,
    "content-dir": init.options["content-dir"] ?? workplace.directory,
  };
  const read = await filesOf(compose, options);
  refuseUnnamedOverride(read);
  if (read.files.length > 0) init.print([filesLine(read)]);
  const states = new Map<string, Promise<StackState>>();
  const stateOf = (stack: string) =>
    states.getOrInsertComputed(stack, () => readStackState(stack, init.ask));
  const volumesOf = async (stack: string) => knownVolumesOf(await stateOf(stack));
  // Also on a manager, because a task can run on any node.
  const converted = await convertFiles({
    compose,
    options,
    read,
    input,
    isRemote: true,
    volumesOf,
  });
  const { stackName: name, findings, refused } = converted;
  const nameOf = (key: string) => `${name}_${converted.keyInStack(key)}`;
  const lost = findings.filter(({ kind }) => kind === "unconverted");
  const shown = options["dry-run"] ? findings.filter(({ kind }) => kind !== "cli note") : lost;
  warn(converted.warnings + formatFindings(shown));
  if (refused.length > 0)
    throw new InvalidParameterError("the nodes cannot get some paths of this machine");
  if (options.strict && lost.length > 0)
    throw new InvalidParameterError("some keys are not converted, which --strict forbids");
  const { stored } = await stateOf(name);
  await refuseEmptiedValues({
    ...converted,
    storedOf: (key) => stored.find(({ Name }) => Name === nameOf(key)),
    contentOf: async (id) => {
      const { Data } = recordOf(recordOf(await init.ask(`/configs/${id}`))["Spec"]);
      return Buffer.from(stringOf(Data) ?? "", "base64").toString();
    },
    readWith: async (variables) => {
      const environment = { ...compose.environment, ...variables };
      return (await readProject(compose, options, input, { environment, isLenient: true })).project;
    },
  });
  await refuseIncompleteContexts(converted.project);
  for (const [path, content] of converted.files) await replaceFile(path, content);
  const images = builtImagesOf(converted);
  const json = withBuiltImages(converted.stack, images);
  const built = new Set(images.map(({ key }) => nameOf(key)));
  const stack = { name, files: ["-"], input: formatStack(json), built };
  const stage = stageIn(workplace);
  void stage.lookups.askAhead(imagesIn(json));
  // Profiles only matter for services that the stack has beside these. A colleague may add one before the prune.
  const active = new Set(Object.keys(recordOf(converted.project["services"])).map(nameOf));
  const needsProfiles = options.prune || stored.some(({ Name }) => !active.has(String(Name)));
  const [{ hasFailed, messages, writes }, ofProfiles] = await Promise.all([
    rehearse(stack, stage),
    needsProfiles ? servicesOfAllProfiles(compose, options, input) : [],
  ]);
  if (hasFailed) throw new InvalidParameterError(messages);
  return {
    stack,
    writes,
    isConverted: true,
    ofProfiles: ofProfiles.map(nameOf),
    pulled: pulledIn(converted.project).map(nameOf),
    files: read.files,
    envFiles: read.envFiles,
    paths: { own: converted.paths, created: converted.createdPaths },
    ...(images.length > 0 && {
      build: { compose, options, directory: read.directory, project: converted.project, images },
    }),
  };
}

function imagesIn({ services }: Json): readonly string[] {
  return Object.values(recordOf(services)).flatMap((it) => stringOf(recordOf(it)["image"]) ?? []);
}

function pulledIn({ services }: Json): readonly string[] {
  return Object.entries(recordOf(services)).flatMap(([key, it]) =>
    recordOf(it)["pull_policy"] === "always" ? key : [],
  );
}
