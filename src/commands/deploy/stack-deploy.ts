/** Runs `docker stack deploy` as a rehearsal that changes nothing. Only Docker's CLI knows which specs it makes of a file. */
import { join } from "node:path";
import { runProgram } from "../../base/process/program.ts";
import { dockerCliVersion } from "../compose/compose-program.ts";
import { startCliProxy, type Writes } from "./cli-proxy.ts";
import { RegistryLookups } from "./registry-lookups.ts";

export interface Workplace {
  /** The environment with which Docker's CLI reaches the cluster. DOCKER_HOST is a socket of this machine. */
  readonly environment: NodeJS.ProcessEnv;
  /** A private directory, which ends with the process. */
  readonly directory: string;
  /** Ends the programs that run. */
  readonly signal: AbortSignal;
}

/** The workplace that all rehearsals of one deploy share. */
export interface Stage extends Workplace {
  readonly lookups: RegistryLookups;
}

export interface Stack {
  readonly name: string;
  readonly files: readonly string[];
  /** The content of the file `-`. */
  readonly input: string;
  /** The services whose images the deploy builds, by their names in the cluster. */
  readonly built: ReadonlySet<string>;
}

export interface CliRun {
  readonly hasFailed: boolean;
  /** Whether the CLI has accepted the files' keys. Only then does it ask the daemon for /info. */
  readonly hasReadFiles: boolean;
  /** Its warnings and its error. */
  readonly messages: string;
  readonly writes: Writes;
}

/** The time after which the CLI is ended. It asks a registry for each image. */
const DEADLINE_MS = 30 * 60_000;
/** The first version of the CLI that prints a hint unless it gets --detach. */
const FIRST_CLI_WITH_DETACH = 26;
/**
 * The CLI's warning about an image without a digest. It is false here, because the manager pins the image that it has, and
 * `weft why` names a missing one.
 */
const DIGEST_WARNING =
  /^image \S+ could not be accessed on a registry[^]*?versions of the image\.\n*/gm;
/** The CLI's error for a credential helper that is missing or fails. */
const HELPER_ERROR = /error getting credentials.*/;

export function stageIn(workplace: Workplace): Stage {
  return { ...workplace, lookups: new RegistryLookups(daemonSocketOf(workplace.environment)) };
}

export function daemonSocketOf(environment: NodeJS.ProcessEnv): string {
  return (environment["DOCKER_HOST"] ?? "").slice("unix://".length);
}

/** Runs the rehearsal. A broken credential helper stops the CLI at the first image. Public images and builds need no login. */
export async function rehearse(stack: Stack, stage: Stage): Promise<CliRun> {
  const first = await run(stack, stage, ["--with-registry-auth"]);
  const error = first.hasFailed ? HELPER_ERROR.exec(first.messages)?.[0] : undefined;
  if (error === undefined) return first;
  const second = await run(stack, stage, []);
  const { services, logins } = second.writes;
  const unknown = services
    .map(({ Name }) => String(Name))
    .filter((name) => !Object.hasOwn(logins, name));
  if (unknown.length === 0) return second;
  const loginWarning = `Warning: Docker cannot read your registry logins, which ${unknown.toSorted().join(", ")} may need: ${error}`;
  return { ...second, writes: { ...second.writes, loginWarning } };
}

async function run(
  { name, files, input }: Stack,
  { environment, directory, signal, lookups }: Stage,
  flags: readonly string[],
): Promise<CliRun> {
  const writes: Writes = { networks: [], secrets: [], configs: [], services: [], logins: {} };
  const socketPath = join(directory, "cli.sock");
  await using proxy = await startCliProxy({
    socketPath,
    daemonSocketPath: daemonSocketOf(environment),
    lookups,
    heldBack: writes,
  });
  let hasReadFiles = false;
  proxy.on("request", ({ url = "" }) => {
    hasReadFiles ||= url.endsWith("/info");
  });
  const args = [
    ...["stack", "deploy", ...flags],
    ...((await dockerCliVersion(environment)) >= FIRST_CLI_WITH_DETACH ? ["--detach=true"] : []),
    ...files.map((file) => `--compose-file=${file}`),
    ...["--", name],
  ];
  const { status, stderr } = await runProgram("docker", args, {
    input,
    environment: { ...environment, DOCKER_HOST: `unix://${socketPath}` },
    deadlineMs: DEADLINE_MS,
    signal,
  });
  return {
    hasFailed: status !== 0,
    hasReadFiles,
    messages: stderr.replaceAll(DIGEST_WARNING, "").trim(),
    writes,
  };
}
