/** `weft deploy` */
import { constants } from "node:os";
import { text } from "node:stream/consumers";
import { InvalidParameterError, messageOf, NotFoundError, SystemError } from "../../base/errors.ts";
import { CannotRunError, runProgram } from "../../base/process/program.ts";
import { plainText } from "../../base/text/plain-text.ts";
import { command } from "../../base/text/shell-command.ts";
import type { WhyAnswer } from "../../daemon/api/weft/reports/why-answer.ts";
import type {
  PlanAnswer,
  PlanRequest,
  StackAddress,
} from "../../daemon/api/weft/stacks/stack-answers.ts";
import { someOf } from "../../manager/causes/words.ts";
import { buildImages } from "../deploy/built-images.ts";
import {
  addressLines,
  conversionWarning,
  planLines,
  progressLines,
} from "../deploy/deploy-text.ts";
import { ProgressView } from "../deploy/progress-view.ts";
import { deployStack, type Workplace } from "../deploy/stack-deploy.ts";
import { readSource, type Source } from "../deploy/stack-source.ts";
import { askDaemon, daemonName, dockerEnvironment } from "./ask-daemon.ts";
import type { Command } from "./command.ts";
import { MISSING_CLI } from "./connection/docker-cli.ts";
import { privateDirectory } from "./connection/private-directory.ts";
import { MANAGER_HOST_OPTION } from "./options/common-options.ts";
import { COMPOSE_OPTIONS } from "./options/compose-options.ts";
import { type OptionTable, type OptionValues, readOptions, splitWords } from "./options/options.ts";
import { awaitDeploy, limitOf } from "./reports/why.ts";
import { describeNamed, EXIT } from "./reports/why-text.ts";
import { UsageError } from "./usage-error.ts";

const OPTIONS = {
  ...COMPOSE_OPTIONS,
  file: {
    ...COMPOSE_OPTIONS.file,
    help: "Compose or stack file, or - for standard input; may be repeated",
  },
  stack: { kind: "string", value: "NAME", help: "name of the stack; default that of the project" },
  "content-dir": {
    kind: "string",
    value: "DIR",
    help: "directory for configs and secrets that are given by content or environment; default a temporary one",
  },
  strict: { kind: "boolean", help: "deploy nothing if anything is not converted" },
  prune: { kind: "boolean", help: "remove the stack's services that have left the file" },
  pull: { kind: "boolean", help: "build on the registry's present base images" },
  "no-cache": { kind: "boolean", help: "build without the cache" },
  "dry-run": {
    kind: "boolean",
    help: "only check, and list the changes with the converter's notes",
  },
  wait: {
    kind: "string",
    value: "DURATION",
    default: "5m",
    help: "wait at most this long for the verdict",
  },
  host: MANAGER_HOST_OPTION,
} as const satisfies OptionTable;
type Options = OptionValues<typeof OPTIONS>;

/** The command fails after this time. The request has all configs and secrets, which a slow line has to carry. */
const PLAN_MS_MAX = 120_000;
/** The command fails if Docker's CLI needs longer for its version. */
const VERSION_MS_MAX = 60_000;
const UNCHANGED = "No service has changed.";

export const deployCommand: Command = {
  summary: "Build and deploy a Compose project or stack file, and wait for it",
  description: [
    "The manager first checks the whole file. Its Engine builds the images, and Docker's CLI deploys with your registry logins. The command ends with the verdict of 'weft why', and the app's addresses.",
    "A project's file that is mounted read-only becomes a config. Other relative paths are refused, and absolute ones are the servers'. Needs Docker's CLI, and for a Compose file Docker Compose.",
  ],
  options: OPTIONS,
  exitStatuses: {
    [EXIT.well]: "the stack runs without a problem, or --dry-run has found no error",
    [EXIT.wrong]: "the file is refused, the build or deploy has failed, or a service has a problem",
    2: "the command line is wrong",
    [EXIT.unknown]: "deployed, but no manager gave a verdict",
    [EXIT.underWay]: "deployed, but tasks were still starting after --wait",
  },
  examples: ["weft deploy", "weft deploy -f compose.yaml -f production.yaml --stack shop --prune"],
  async run(words) {
    if (words.includes("-c")) throw new UsageError("Unknown option '-c'. Name files with -f");
    const { operands, flags } = splitWords(OPTIONS, words);
    if (operands.length > 0)
      throw new UsageError(
        `unexpected argument '${operands[0]}'. Name files with -f, and the stack with --stack`,
      );
    const options = readOptions(OPTIONS, { words: flags, env: process.env });
    const limitMs = limitOf(options.wait);
    // A reader such as `head` must not end the deploy, because the exit status is its verdict.
    for (const output of [process.stdout, process.stderr])
      output.removeAllListeners("error").on("error", () => {});
    const input = options.file.includes("-") ? await text(process.stdin) : "";
    const environment = await dockerEnvironment(options.host);
    await requireDockerCli(environment);
    print([`Cluster: ${await clusterName(options.host)}`]);
    const ending = new Ending();
    const workplace = { environment, directory: privateDirectory(), signal: ending.signal };
    try {
      const source = await prepare(options, input, workplace);
      if (options["dry-run"]) return EXIT.well;
      const { name } = source.stack;
      ending.state = "The deploy may be incomplete. Repeat it.";
      const { hasFailed, messages } = await deployStack(source.stack, workplace, options.prune);
      if (hasFailed) throw new SystemError(messages);
      if (messages !== "") warn(`${messages}\n`);
      ending.state = `The cluster continues the deploy. ${command("weft", "why", name)} shows its state.`;
      return await awaitStack(options.host, name, limitMs);
    } catch (error) {
      if (error instanceof Error) error.message += `\n${ending.state}`;
      throw error;
    }
  },
};

/** Tells the user what a signal leaves behind, and ends the programs that run. */
class Ending {
  state = UNCHANGED;
  readonly #abort = new AbortController();
  readonly signal = this.#abort.signal;

  constructor() {
    for (const name of ["SIGINT", "SIGTERM"] as const) {
      process.once(name, () => {
        this.#abort.abort();
        warn(`\nweft deploy: interrupted. ${this.state}\n`);
        process.exit(128 + constants.signals[name]);
      });
    }
  }
}

async function requireDockerCli(environment: NodeJS.ProcessEnv): Promise<void> {
  await runProgram("docker", ["--version"], { environment, deadlineMs: VERSION_MS_MAX }).catch(
    (error: unknown) => {
      throw error instanceof CannotRunError ? new SystemError(MISSING_CLI) : error;
    },
  );
}

/** Also fails early on a worker. */
async function clusterName(host: string | undefined): Promise<string> {
  const nodes = (await askDaemon(host, "/nodes")) as readonly {
    readonly Description?: { readonly Hostname?: string };
  }[];
  const names = nodes.flatMap(({ Description }) => Description?.Hostname ?? []);
  return plainText(`${someOf(names.toSorted())}, through ${await daemonName(host)}`);
}

/** Checks, builds, and lists the changes. A wrong file is refused before the build, which can take minutes. */
async function prepare(options: Options, input: string, workplace: Workplace): Promise<Source> {
  const source = await readSource({ options, input, workplace, warn });
  const { build, stack } = source;
  let plan = await checkedPlan(options, source);
  if (build !== undefined && !options["dry-run"]) {
    await buildImages(build, options, workplace);
    plan = await checkedPlan(options, source);
  }
  print([
    `Stack: ${stack.name}`,
    ...planLines(plan.Services, options["dry-run"] ? stack.built : new Set()),
  ]);
  if (source.isConverted) warn(conversionWarning(plan.Services));
  return source;
}

async function checkedPlan(
  { host, prune }: Options,
  { stack, writes }: Source,
): Promise<PlanAnswer> {
  const { networks: Networks, secrets: Secrets, configs: Configs, services: Services } = writes;
  if (Services.length === 0)
    throw new InvalidParameterError("the file has no service, or only those of other profiles");
  const json: PlanRequest = { Networks, Secrets, Configs, Services, Prune: prune };
  const plan = (await askDaemon(host, `${pathOf(stack.name)}/plan`, "POST", {
    json,
    timeoutMs: PLAN_MS_MAX,
  }).catch((error: unknown) => {
    if (!(error instanceof NotFoundError)) throw error;
    throw new SystemError(
      "this command needs a daemon of version 0.8.0 or later: upgrade this manager",
    );
  })) as PlanAnswer;
  if (plan.Refusals.length === 0) return plan;
  // A renamed service meets the ports and host names of its earlier self.
  const left = planLines(
    plan.Services.filter(({ Action }) => Action === "left"),
    new Set(),
  );
  const refusals = plan.Refusals.map((refusal) => `  ${plainText(refusal)}`);
  throw new InvalidParameterError(
    ["the cluster refuses the file:", ...refusals, ...left].join("\n"),
  );
}

async function awaitStack(
  host: string | undefined,
  name: string,
  limitMs: number,
): Promise<number> {
  const { stderr } = process;
  const isTerminal = stderr.isTTY && stderr.columns > 0 && process.env["TERM"] !== "dumb";
  const view = new ProgressView({ size: () => (isTerminal ? stderr : undefined), write: warn });
  const watch = (answer: WhyAnswer, state: string) =>
    view.show([
      ...progressLines(answer.Services),
      ...(answer.Outdated ? [`  ${plainText(state)}`] : []),
    ]);
  warn("Waiting:\n");
  const result = await awaitDeploy(host, name, { limitMs, watch, report: () => {} }).catch(
    (error: unknown) => {
      warn(`weft deploy: ${plainText(messageOf(error))}\n`);
      return undefined;
    },
  );
  if (result === undefined) return EXIT.unknown;
  print(["", ...describeNamed(result.answer)]);
  if (result.status !== EXIT.unknown) await printAddresses(host, name);
  if (result.status !== EXIT.well) warn(`weft deploy: ${plainText(result.reason)}\n`);
  return result.status;
}

/** A failure here must not change the verdict. */
async function printAddresses(host: string | undefined, name: string): Promise<void> {
  try {
    const addresses = (await askDaemon(
      host,
      `${pathOf(name)}/addresses`,
    )) as readonly StackAddress[];
    if (addresses.length > 0) print(["", "Addresses:", ...addressLines(addresses)]);
  } catch (error) {
    warn(`weft deploy: the addresses are unknown: ${plainText(messageOf(error))}\n`);
  }
}

function pathOf(stack: string): string {
  return `/weft/stacks/${encodeURIComponent(stack)}`;
}

function print(lines: readonly string[]): void {
  process.stdout.write(`${lines.join("\n")}\n`);
}

function warn(lines: string): void {
  process.stderr.write(lines);
}
