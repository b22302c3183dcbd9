/** What a deploy tells the manager about its files, beyond their services. */
import { dirname, relative, resolve } from "node:path";
import { SystemError } from "../../base/errors.ts";
import { runProgram } from "../../base/process/program.ts";
import {
  type ComposeOptions,
  type ComposeProgram,
  projectFlags,
} from "../compose/compose-program.ts";

/** Compose is ended after this time. An `include` may fetch a repository. */
const DEADLINE_MS = 300_000;

/** The names count from the first file's directory, so that they are the same on every machine. */
export function filesOf(files: readonly string[]): {
  readonly directory: string;
  readonly names: readonly string[];
} {
  const directory = resolve(dirname(files.find((file) => file !== "-") ?? "."));
  return {
    directory,
    names: files.map((file) => (file === "-" ? file : relative(directory, file))),
  };
}

/** The keys of the services of all profiles. Empty for a project without profiles. */
export async function servicesOfAllProfiles(
  { command: [program, ...words], environment }: ComposeProgram,
  options: ComposeOptions,
  input: string,
): Promise<readonly string[]> {
  const list = async (profile: readonly string[], flag: string) => {
    const args = [...words, ...projectFlags({ ...options, profile }), "config", flag];
    const init = { environment, input, deadlineMs: DEADLINE_MS };
    const { status, stdout, stderr } = await runProgram(program, args, init);
    if (status !== 0) throw new SystemError(`Docker Compose failed: ${stderr.trim()}`);
    return stdout.split("\n").filter((line) => line !== "");
  };
  const profiles = await list(options.profile, "--profiles");
  return profiles.length === 0 ? [] : await list(profiles, "--services");
}
