/** Reads a project from the disk, and converts it. `weft compose convert` and `weft deploy` both begin here. */
import { statSync } from "node:fs";
import { isAbsolute, normalize, resolve } from "node:path";
import { type Json, stringOf } from "../../base/data/decode.ts";
import {
  type ComposeOptions,
  type ComposeProgram,
  dockerCliVersion,
  readAsTyped,
  readProject,
  readVariables,
} from "./compose-program.ts";
import { type Conversion, convertProject, payloadVariables } from "./convert.ts";
import { bindMountsOf, type OwnMount, withProjectFiles } from "./project-files.ts";
import type { Finding } from "./section.ts";

export interface FilesInit {
  readonly compose: ComposeProgram;
  readonly options: ComposeOptions & {
    readonly stack: string | undefined;
    readonly "content-dir": string | undefined;
  };
  /** The content of the file `-`. */
  readonly input: string;
  /** Whether the tasks run on other machines than this one, and so lack its paths. */
  readonly isRemote: boolean;
}

export interface ConvertedFiles extends Conversion {
  /** As Compose has printed it. */
  readonly project: Json;
  readonly stackName: string;
  /** Compose's own, as for an unset variable. */
  readonly warnings: string;
  /** The mounts of this machine's paths that the stack still has. `findings` has them too. */
  readonly refused: readonly Finding[];
}

export async function convertFiles(init: FilesInit): Promise<ConvertedFiles> {
  const { compose, options, input } = init;
  const [{ project, warnings }, cliVersion] = await Promise.all([
    readProject(compose, options, input),
    dockerCliVersion(compose.environment),
  ]);
  const stackName = options.stack ?? stringOf(project["name"]) ?? "";
  const own = withProjectFiles(
    project,
    init.isRemote ? await ownMountsOf(project, init) : [],
    stackName,
  );
  const directory = options["content-dir"];
  const contentDirectory =
    directory === undefined
      ? undefined
      : {
          path: resolve(directory),
          variables: await readVariables(compose, options, payloadVariables(project)),
        };
  const conversion = convertProject(own.project, { cliVersion, stackName, contentDirectory });
  const { notes, refused } = own;
  const others = conversion.findings.filter(({ path }) =>
    refused.every((one) => one.path !== path),
  );
  return {
    ...conversion,
    findings: [...notes, ...others, ...refused],
    project,
    stackName,
    warnings,
    refused,
  };
}

/** Compose makes every path absolute. A second reading shows which ones the file has written otherwise. */
async function ownMountsOf(
  project: Json,
  { compose, options, input }: FilesInit,
): Promise<readonly OwnMount[]> {
  const mounts = bindMountsOf(project);
  if (mounts.length === 0) return [];
  // The same directory in a spelling that no file has, so that a path from $PWD stands out.
  const here = `${process.cwd()}/././.`;
  const typedMounts = bindMountsOf(await readAsTyped(compose, options, { input, pwd: here }));
  return mounts.flatMap((mount) => {
    const { source = "/" } =
      typedMounts.find(
        ({ service, target }) => service === mount.service && target === mount.target,
      ) ?? {};
    const typed = source.startsWith(here) ? `$PWD${source.slice(here.length)}` : source;
    return isAbsolute(typed) ? [] : { ...mount, typed, found: examine(normalize(mount.source)) };
  });
}

/** Follows symbolic links, as a bind mount does. */
function examine(path: string): OwnMount["found"] {
  const stats = statSync(path, { throwIfNoEntry: false });
  if (stats === undefined) return { kind: "missing" };
  if (!stats.isFile()) return { kind: stats.isDirectory() ? "directory" : "other" };
  return { kind: "file", bytes: stats.size, isExecutable: (stats.mode & 0o111) !== 0 };
}
