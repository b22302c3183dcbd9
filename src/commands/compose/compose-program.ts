/** Runs Docker Compose, which reads the files: `.env`, `env_file`, `include`, `extends`, profiles and overrides. */
import { type Json, listOf, recordOf } from "../../base/data/decode.ts";
import { onceForEach } from "../../base/data/memo.ts";
import { SystemError } from "../../base/errors.ts";
import { CannotRunError, type ProgramInit, runProgram } from "../../base/process/program.ts";
import { OLDEST_CLI } from "./docker-cli.ts";
import { parseProject } from "./escapes.ts";

/** The time after which Compose is ended. An `include` may fetch a repository. */
const DEADLINE_MS = 300_000;
/** The oldest version of Compose. Earlier versions fail a build for the manager's platform. */
const OLDEST = { major: 2, minor: 22 } as const;
const INSTALL = `Install the package docker-compose-plugin from Docker's repository, or your system's Compose ${OLDEST.major}.${OLDEST.minor} or later`;

/** The plugin of Docker's CLI, and the same program on its own. */
const PROGRAMS = [["docker", "compose"], ["docker-compose"]] as const;

export interface ComposeProgram {
  readonly command: (typeof PROGRAMS)[number];
  /**
   * The environment for Compose. Older CLIs and versions of Compose ask the daemon at each start. With a context over SSH,
   * that costs a login.
   */
  readonly environment: NodeJS.ProcessEnv;
}

/** Options of `docker compose`. */
export interface ComposeOptions {
  readonly file: readonly string[];
  readonly profile: readonly string[];
  readonly "env-file": readonly string[];
  readonly "project-name": string | undefined;
  readonly "project-directory": string | undefined;
}

export async function findCompose(environment = process.env): Promise<ComposeProgram> {
  let problem = "Docker Compose is not installed";
  for (const program of PROGRAMS) {
    const [name, ...words] = program;
    const version = await outputOf(name, [...words, "version", "--short"], environment);
    if (!version) continue;
    // Some builds call themselves "dev".
    const [, major = OLDEST.major, minor = OLDEST.minor] = (
      /^v?(\d+)\.(\d+)/.exec(version) ?? []
    ).map(Number);
    if (major > OLDEST.major || (major === OLDEST.major && minor >= OLDEST.minor))
      return { command: program, environment };
    problem = `'${program.join(" ")}' is version ${version}, which is too old`;
  }
  throw new SystemError(`${problem}. ${INSTALL}`);
}

/** The output of `docker --version`. Undefined without Docker's CLI. */
export const dockerCliText = onceForEach((environment: NodeJS.ProcessEnv) =>
  outputOf("docker", ["--version"], environment),
);

/** The major version of Docker's CLI. Without a CLI on this host, the stack has to suit the oldest one. */
export async function dockerCliVersion(environment: NodeJS.ProcessEnv): Promise<number> {
  const text = (await dockerCliText(environment)) ?? "";
  return Number(/^Docker version (\d+)\./.exec(text)?.[1] ?? OLDEST_CLI);
}

/** The program's output. Undefined if the program is missing, and empty if it fails. */
async function outputOf(
  program: string,
  args: readonly string[],
  environment: NodeJS.ProcessEnv,
): Promise<string | undefined> {
  try {
    const { status, stdout } = await runProgram(program, args, {
      environment,
      deadlineMs: DEADLINE_MS,
    });
    return status === 0 ? stdout.trim() : "";
  } catch (error) {
    if (error instanceof CannotRunError) return undefined;
    throw error;
  }
}

export function projectFlags(options: ComposeOptions): readonly string[] {
  const keys = ["file", "profile", "env-file", "project-name", "project-directory"] as const;
  return keys.flatMap((key) => [options[key] ?? []].flat().map((one) => `--${key}=${one}`));
}

type ConfigInit = Pick<ProgramInit, "environment"> & {
  readonly flags?: readonly string[];
  /** Skips Compose's checks of references. */
  readonly isLenient?: boolean;
};

/** Reads the project with Compose. `input`: the file `-`. `warnings`: Compose's own, as for an unset variable. */
export async function readProject(
  program: ComposeProgram,
  options: ComposeOptions,
  input: string,
  { isLenient, ...init }: ConfigInit = {},
): Promise<{ readonly project: Json; readonly warnings: string }> {
  const output = ["--format", "json", ...(isLenient ? ["--no-consistency"] : [])];
  const { stdout, stderr } = await runConfig(program, options, input, output, init);
  return { project: parseProject(stdout), warnings: stderr };
}

/** The keys of the services of all profiles. Empty for a project without profiles. */
export async function servicesOfAllProfiles(
  program: ComposeProgram,
  options: ComposeOptions,
  input: string,
): Promise<readonly string[]> {
  const list = async (profile: readonly string[], flag: string) => {
    const { stdout } = await runConfig(program, { ...options, profile }, input, [flag]);
    return stdout.split("\n").filter((line) => line !== "");
  };
  const profiles = await list(options.profile, "--profiles");
  return profiles.length === 0 ? [] : await list(profiles, "--services");
}

/** Runs `docker compose config`. `flags` precede that word, and `output` follows it. */
async function runConfig(
  { command: [name, ...words], environment }: ComposeProgram,
  options: ComposeOptions,
  input: string,
  output: readonly string[],
  { flags = [], ...init }: ConfigInit = {},
): Promise<{ readonly stdout: string; readonly stderr: string }> {
  const args = [...words, ...projectFlags(options), ...flags, "config", ...output];
  const { status, stdout, stderr } = await runProgram(name, args, {
    environment,
    ...init,
    input,
    deadlineMs: DEADLINE_MS,
  });
  if (status !== 0) throw new SystemError(`Docker Compose failed: ${stderr.trim()}`);
  return { stdout, stderr };
}

/**
 * Reads the values of these variables. Compose does not print the variables behind secrets. It does print those of a
 * service, from the same `.env`.
 */
export async function readVariables(
  program: ComposeProgram,
  options: ComposeOptions,
  directory: string,
  names: readonly string[],
): Promise<Json> {
  if (names.length === 0) return {};
  const service = await printedService(program, options, directory, {
    environment: [...new Set(names)],
  });
  return recordOf(service["environment"]);
}

/** Whether this Compose prints `create_host_path` only if it is false. Before version 5, it prints only true. */
export async function createsPathsByDefault(
  program: ComposeProgram,
  options: ComposeOptions,
): Promise<boolean> {
  const service = await printedService(program, options, ".", { volumes: ["/probe:/probe"] });
  const [mount] = listOf(service["volumes"]).map(recordOf);
  return !("create_host_path" in recordOf(mount?.["bind"]));
}

/** A service with these keys, as Compose prints it in the project's directory. */
async function printedService(
  program: ComposeProgram,
  options: ComposeOptions,
  directory: string,
  keys: Json,
): Promise<Json> {
  const { project } = await readProject(
    program,
    { ...options, file: ["-"], "project-name": "probe", "project-directory": directory },
    JSON.stringify({ services: { probe: { image: "probe", ...keys } } }),
  );
  return recordOf(recordOf(project["services"])["probe"]);
}
