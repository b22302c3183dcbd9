/** `weft deploy` */

import { relative } from "node:path";
import { readStandardInput } from "../../base/disk/user-files.ts";
import { InvalidParameterError, SystemError } from "../../base/errors.ts";
import { plainText } from "../../base/text/plain-text.ts";
import type {
  KeptImageAnswer,
  PlanRequest,
  ReleaseAnswer,
} from "../../daemon/api/weft/stacks/stack-answers.ts";
import { someOf } from "../../manager/causes/words.ts";
import type { PlanAnswer } from "../../manager/releases/plan-answer.ts";
import { dockerCliText } from "../compose/compose-program.ts";
import { remotesOf } from "../compose/git-files.ts";
import { buildImages } from "../deploy/built-images.ts";
import { type PlannedSource, withPlannedData } from "../deploy/cluster-data.ts";
import { conversionWarning, planLines, releaseLine } from "../deploy/deploy-text.ts";
import { imageFilesAt } from "../deploy/image-files.ts";
import { untag } from "../deploy/image-tags.ts";
import { withKeptDigests } from "../deploy/kept-digests.ts";
import { releaseFilesOf } from "../deploy/release-origin.ts";
import { daemonSocketOf } from "../deploy/stack-deploy.ts";
import { readSource, type Source } from "../deploy/stack-source.ts";
import { askDaemon, daemonName, dockerEnvironment } from "./ask-daemon.ts";
import type { Command } from "./command.ts";
import { MISSING_CLI } from "./connection/docker-cli.ts";
import { privateDirectory } from "./connection/private-directory.ts";
import { commitOf } from "./git-commit.ts";
import { MANAGER_HOST_OPTION, RELEASE_WAIT_OPTION } from "./options/common-options.ts";
import { COMPOSE_OPTIONS } from "./options/compose-options.ts";
import { type OptionTable, type OptionValues, readOptions, splitWords } from "./options/options.ts";
import { askAboutReleases, Ending, ownUser, withoutRefusals } from "./release-requests.ts";
import { followRelease, pathOf, print, warn } from "./release-wait.ts";
import { limitOf } from "./reports/why.ts";
import { EXIT } from "./reports/why-text.ts";
import { UsageError } from "./usage-error.ts";

const OPTIONS = {
  ...COMPOSE_OPTIONS,
  file: {
    ...COMPOSE_OPTIONS.file,
    help: "Compose or stack file, or - for standard input; may be repeated",
  },
  stack: {
    kind: "string",
    value: "NAME",
    help: "name of the stack; default that of the project. It also confirms other files than last time",
  },
  "content-dir": {
    kind: "string",
    value: "DIR",
    help: "directory for configs and secrets that are given by content or environment; default a temporary one",
  },
  strict: { kind: "boolean", help: "deploy nothing if anything is not converted" },
  prune: {
    kind: "boolean",
    help: "remove the stack's services that have left the file, except those of inactive profiles",
  },
  "copy-untracked": {
    kind: "boolean",
    help: "give the new volume of a writable directory the files that Git does not track, once",
  },
  pull: {
    kind: "boolean",
    help: "build on the registry's present base images, and give services with stored files their tags' present images",
  },
  "no-cache": { kind: "boolean", help: "build without the cache" },
  "dry-run": {
    kind: "boolean",
    help: "only check, and list the changes with the converter's notes",
  },
  wait: RELEASE_WAIT_OPTION,
  host: MANAGER_HOST_OPTION,
} as const satisfies OptionTable;
type Options = OptionValues<typeof OPTIONS>;

/** The time after which a pull is ended. */
const PULL_MS_MAX = 60 * 60_000;

export const deployCommand: Command = {
  summary: "Build and deploy a Compose project or stack file, and wait for it",
  description: [
    "The manager first checks the whole file. Its Engine builds the images. All services then change together, as one release, which the cluster undoes if it fails. The command ends with the verdict of 'weft why', and the app's addresses.",
    "A project's relative paths become read-only files of the release, or volumes. Absolute paths are the servers'. Needs Docker's CLI, and for a Compose project its version 23 with Docker Compose 2.22.",
  ],
  options: OPTIONS,
  exitStatuses: {
    [EXIT.well]: "the stack runs without a problem, or --dry-run has found no error",
    [EXIT.wrong]:
      "a wrong file, a failed build, a failed or replaced release, or a service with a problem",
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
    const input = options.file.includes("-") ? await readStandardInput() : "";
    const environment = await dockerEnvironment(options.host);
    if ((await dockerCliText(environment)) === undefined) throw new SystemError(MISSING_CLI);
    print([`Cluster: ${await clusterName(options.host)}`]);
    const ending = new Ending("weft deploy");
    const workplace = { environment, directory: privateDirectory(), signal: ending.signal };
    return await ending.guard(async () => {
      const get = (path: string) => askDaemon(options.host, path);
      const read = await readSource({ options, input, workplace, ask: get, warn, print });
      const source = options.pull ? read : await withKeptImages(read, get);
      const { name: stack, built } = source.stack;
      const remotes = await remotesOf(releaseFilesOf(source.files).directory);
      const checking = await withPlannedData(source, { ask: get });
      if (source.writes.loginWarning) warn(`${plainText(source.writes.loginWarning)}\n`);
      const ask = (path: string, json: PlanRequest) =>
        askAboutReleases(options.host, `${pathOf(stack)}/${path}`, { ...json, Remotes: remotes });
      // A wrong file is refused before the build, which can take minutes.
      const plan = withoutRefusals(
        (await ask("plan", requestOf(options, checking))) as PlanAnswer,
        "the file",
      );
      const releases = (await get(`${pathOf(stack)}/releases`)) as readonly ReleaseAnswer[];
      if (source.isConverted && releases.length === 0) warn(conversionWarning(plan.Services));
      if (options["dry-run"]) {
        printPlan(checking, plan, built);
        return EXIT.well;
      }
      const commit = commitOf(releaseFilesOf(source.files).directory);
      if (source.build !== undefined) await buildImages(source.build, options, workplace);
      const image = (Image: string, Login: string) =>
        askDaemon(options.host, "/weft/images/pull", "POST", {
          json: { Image, Login },
          timeoutMs: PULL_MS_MAX,
        });
      const files = imageFilesAt(daemonSocketOf(environment));
      const final = await withPlannedData(source, { ask: get, pull: { image, warn, files } });
      const request = { ...requestOf(options, final), Commit: await commit };
      const committed = await ending.commit(stack, () => ask("releases", request));
      printPlan(final, committed);
      print([releaseLine(committed)]);
      await untag(unusedBuilds(source, committed), workplace);
      return await followRelease("weft deploy", options.host, { stack, committed, limitMs });
    });
  },
};

/** The cluster's name in messages. Asking for it also fails early on a worker. */
async function clusterName(host: string | undefined): Promise<string> {
  const nodes = (await askDaemon(host, "/nodes")) as readonly {
    readonly Description?: { readonly Hostname?: string };
  }[];
  const names = nodes.flatMap(({ Description }) => Description?.Hostname ?? []);
  return plainText(`${someOf(names.toSorted())}, through ${await daemonName(host)}`);
}

async function withKeptImages(
  source: Source,
  get: (path: string) => Promise<unknown>,
): Promise<Source> {
  const { stack, writes, pulled = [] } = source;
  const images = (await get(`${pathOf(stack.name)}/images`)) as readonly KeptImageAnswer[];
  const { services, lines } = withKeptDigests(writes.services, images, pulled);
  if (lines.length > 0) print(lines);
  return { ...source, writes: { ...writes, services: [...services] } };
}

function requestOf(options: Options, source: Source): PlanRequest {
  const { networks, secrets, configs, services, logins } = source.writes;
  if (services.length === 0)
    throw new InvalidParameterError("the file has no service, or only those of other profiles");
  const { names, directory } = releaseFilesOf(source.files);
  return {
    Networks: networks,
    Secrets: secrets,
    Configs: configs,
    Services: services,
    Logins: logins,
    Prune: options.prune,
    Inactive: source.ofProfiles ?? [],
    Files: names,
    EnvFiles: source.envFiles.map((file) => relative(directory, file)),
    IsNamed: options.stack !== undefined,
    User: ownUser(),
  };
}

/** The builds that no service takes. A service whose build has not changed keeps its earlier name for it. */
function unusedBuilds({ stack, build }: Source, { Services }: PlanAnswer): readonly string[] {
  const takesBuild = (key: string) =>
    Services.some(
      ({ Name, Action, Fields = [] }) =>
        Name === `${stack.name}_${key}` && (Action === "create" || Fields.includes("image")),
    );
  return (build?.images ?? []).flatMap(({ stackKey, name }) => (takesBuild(stackKey) ? [] : name));
}

/** Prints the plan. `unbuilt`: the services whose images a dry run has not built. */
function printPlan(source: PlannedSource, plan: PlanAnswer, unbuilt?: ReadonlySet<string>): void {
  print([...source.dataLines, `Stack: ${source.stack.name}`, ...planLines(plan, unbuilt)]);
  for (const warning of plan.Warnings) warn(`${plainText(warning)}\n`);
}
