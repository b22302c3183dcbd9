/** Reads a project from the disk, and converts it. `weft compose convert` and `weft deploy` both begin here. */

import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { type Json, recordOf, stringOf } from "../../base/data/decode.ts";
import {
  type ComposeOptions,
  type ComposeProgram,
  createsPathsByDefault,
  dockerCliVersion,
  readProject,
  readVariables,
} from "./compose-program.ts";
import { type Conversion, convertProject, payloadVariables } from "./convert.ts";
import { withFileModes } from "./file-modes.ts";
import { createdPathsOf, hostMountsOf, ownMountsOf, withExplicitCreation } from "./own-mounts.ts";
import { refusePointerPayloads } from "./own-paths.ts";
import { PathProbe } from "./path-probe.ts";
import type { OwnMount } from "./path-roles.ts";
import { type OwnPath, withProjectFiles } from "./project-files.ts";
import type { PlacesInit } from "./project-places.ts";
import type { ReadFiles } from "./read-files.ts";
import { routeSecretsOf, withUsedSecrets } from "./route-secrets.ts";
import type { Finding } from "./section.ts";
import { withoutUntrackedConfigs } from "./untracked-configs.ts";

export interface FilesInit {
  readonly compose: ComposeProgram;
  readonly options: ComposeOptions & {
    readonly stack: string | undefined;
    readonly "content-dir": string | undefined;
    readonly "copy-untracked"?: boolean;
  };
  readonly read: ReadFiles;
  /** The content of the file `-`. */
  readonly input: string;
  /** Whether the tasks run on other machines than this one, and so lack its paths. */
  readonly isRemote: boolean;
  /** Resolves with the stack's volumes. Without it, all count as new. */
  readonly volumesOf?: (stack: string) => Promise<PlacesInit["volumes"]>;
}

export interface ConvertedFiles extends Omit<Conversion, "files"> {
  /** The contents of configs and secrets that the stack reads, by path. */
  readonly files: ReadonlyMap<string, string | Buffer>;
  /** The project as Compose has printed it. */
  readonly project: Json;
  readonly stackName: string;
  /** Compose's own warnings, as for an unset variable. */
  readonly warnings: string;
  readonly paths: readonly OwnPath[];
  /** The absolute paths that Compose would create. */
  readonly createdPaths: readonly string[];
  /** The mounts of this machine's paths that the stack still has. `findings` has them too. */
  readonly refused: readonly Finding[];
}

export async function convertFiles(init: FilesInit): Promise<ConvertedFiles> {
  const { compose, options, read, input } = init;
  const [{ project: printed, warnings }, cliVersion] = await Promise.all([
    readProject(compose, options, input),
    dockerCliVersion(compose.environment),
  ]);
  const stackName = options.stack ?? stringOf(printed["name"]) ?? "";
  const hasBinds = hostMountsOf(printed).length > 0;
  const byDefault = hasBinds && (await createsPathsByDefault(compose, options));
  const explicit = withFileModes(withExplicitCreation(printed, byDefault));
  const used = withUsedSecrets(explicit, await declaredSecrets(printed, init), stackName);
  await refusePointerPayloads(used);
  const directory = options["content-dir"] && resolve(options["content-dir"]);
  const local = init.isRemote ? await findLocalFiles(used, init) : { project: used, mounts: [] };
  const own = await withProjectFiles(local.project, local.mounts, {
    stack: stackName,
    directory,
    volumes: (await init.volumesOf?.(stackName)) ?? new Map(),
    copiesUntracked: options["copy-untracked"] === true,
  });
  const { project, paths, refused } = own;
  const variables = () => readVariables(compose, options, read.directory, payloadVariables(used));
  const contentDirectory = directory
    ? { path: directory, variables: await variables() }
    : undefined;
  const conversion = convertProject(project, { cliVersion, stackName, contentDirectory });
  const others = conversion.findings.filter(({ path }) =>
    refused.every((one) => one.path !== path),
  );
  return {
    ...conversion,
    files: new Map<string, string | Buffer>([...conversion.files, ...own.parts]),
    findings: [...others, ...refused],
    project: printed,
    stackName,
    warnings,
    paths,
    createdPaths: createdPathsOf(project),
    refused,
  };
}

/** The secrets that the files declare. Compose leaves out a secret that no service mounts. */
async function declaredSecrets(
  project: Json,
  { compose, options, input }: FilesInit,
): Promise<Json> {
  const secrets = recordOf(project["secrets"]);
  if (routeSecretsOf(project).every((name) => name in secrets)) return secrets;
  const all = await readProject(compose, options, input, { flags: ["--all-resources"] });
  return recordOf(all.project["secrets"]);
}

/** The mounts of this machine's paths, and the project in which they count. */
async function findLocalFiles(printed: Json, init: FilesInit) {
  const { project, mounts } = await withoutUntrackedConfigs(printed, init.read.directory);
  return { project, mounts: [...(await findOwnMounts(printed, init)), ...mounts] };
}

async function findOwnMounts(
  project: Json,
  { compose, options, read, input }: FilesInit,
): Promise<readonly OwnMount[]> {
  if (hostMountsOf(project).length === 0) return [];
  using probe = new PathProbe();
  const moved = {
    ...options,
    file: read.files.map((file) => (existsSync(file) ? probe.moved(file) : file)),
    "project-directory": options["project-directory"] && probe.moved(read.directory),
    // `-f` would keep Compose from reading the `.env` that has named the files.
    "env-file": read.envFiles,
  };
  const environment = probe.environment(compose.environment);
  return await ownMountsOf(project, {
    project: (await readProject(compose, moved, input, { environment })).project,
    nameOf: (path) => probe.nameOf(path, read.directory),
  });
}
