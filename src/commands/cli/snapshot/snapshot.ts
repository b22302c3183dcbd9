/** `weft snapshot` */
import { readUserFile, userText } from "../../../base/disk/user-files.ts";
import { UnavailableError } from "../../../base/errors.ts";
import { readEnvFile } from "../../../base/text/env-file.ts";
import { plainText } from "../../../base/text/plain-text.ts";
import { command } from "../../../base/text/shell-command.ts";
import type { SnapshotsEnabledAnswer } from "../../../daemon/api/weft/snapshots/snapshot-answers.ts";
import { askDaemon } from "../ask-daemon.ts";
import type { Command } from "../command.ts";
import { allBut } from "../options/actions.ts";
import {
  choiceOf,
  MANAGER_HOST_OPTION,
  TABLE_FORMAT_OPTION,
  TABLE_FORMATS,
} from "../options/common-options.ts";
import {
  type OptionTable,
  type OptionValues,
  readOptions,
  splitWords,
} from "../options/options.ts";
import { UsageError } from "../usage-error.ts";
import { awaitStatus, listed, print, REPOSITORY_MS_MAX, restore } from "./snapshot-restore.ts";
import { describeEnabled, describeRun, describeSnapshots } from "./snapshot-text.ts";

const OPTIONS = {
  "password-file": {
    kind: "string",
    value: "FILE",
    help: "For enable: the password that encrypts the repository",
  },
  "env-file": {
    kind: "string",
    value: "FILE",
    help: "For enable: restic's variables, such as AWS_ACCESS_KEY_ID",
  },
  schedule: {
    kind: "string",
    value: "CRON",
    help: 'For enable: the times of snapshots in UTC. At first "0 3 * * *"',
  },
  yes: { kind: "boolean", help: "For restore: do not ask" },
  format: TABLE_FORMAT_OPTION,
  host: MANAGER_HOST_OPTION,
} as const satisfies OptionTable;
type Options = OptionValues<typeof OPTIONS>;

const ACTIONS = { ls, enable, disable, now, restore };
const refuses = allBut(OPTIONS, "format");

export const snapshotCommand: Command = {
  summary: "Back up all volumes and the cluster's state, and restore a stack's files",
  operands: "[ls|enable REPOSITORY|disable|now|restore NAME ID]",
  actions: {
    ls: { options: ["host", "format"], refuses, isDefault: true },
    enable: { options: ["host", "password-file", "env-file", "schedule"], refuses },
    disable: { options: ["host"], refuses },
    now: { options: ["host"], refuses },
    restore: { options: ["host", "yes"], refuses },
  },
  description: [
    "'enable' opens or creates a repository of restic, and lists the volumes. The leader then takes a snapshot every night. Values that you leave out stay as they are. Works on managers, which all need the program restic.",
    "'now' takes a snapshot, and fails if that lacks anything. 'ls' lists the snapshots, the oldest first. 'disable' ends the schedule, and deletes no snapshot.",
    "'restore' stops a stack or service, saves its present files, replaces them, and starts it. Without an ID, it lists the candidates. A restore continues after Ctrl-C. If it fails halfway, the services stay stopped until you repeat it.",
  ],
  options: OPTIONS,
  examples: [
    "weft snapshot enable s3:s3.example.com/backups --env-file s3.env --password-file password",
    "weft snapshot now",
    "weft snapshot ls",
    "weft snapshot restore shop 4f2a91c7",
  ],
  async run(words) {
    const { operands, flags } = splitWords(OPTIONS, words);
    const options = readOptions(OPTIONS, { words: flags, env: process.env });
    const [action = "ls", ...names] = operands;
    if (!Object.hasOwn(ACTIONS, action))
      throw new UsageError(`expected one of ${Object.keys(ACTIONS).join(", ")}`);
    if (names.length > 0 && action !== "enable" && action !== "restore")
      throw new UsageError(`${command("weft", "snapshot", action)} takes no names`);
    return await ACTIONS[action as keyof typeof ACTIONS](options, names);
  },
};

async function ls({ host, format }: Options): Promise<number> {
  const isJson = choiceOf("format", TABLE_FORMATS, format) === "json";
  const answer = await listed(host);
  print(isJson ? [JSON.stringify(answer, undefined, 2)] : describeSnapshots(answer));
  return 0;
}

async function enable(options: Options, [repository, ...others]: readonly string[]) {
  if (others.length > 0) throw new UsageError("expected one repository. Put a schedule in quotes");
  const [envFile, passwordFile] = [options["env-file"], options["password-file"]];
  const variables = envFile === undefined ? undefined : variablesIn(envFile);
  const json = {
    Repository: repository ?? variables?.["RESTIC_REPOSITORY"],
    Password:
      passwordFile === undefined ? variables?.["RESTIC_PASSWORD"] : passwordIn(passwordFile),
    Variables: variables,
    Schedule: options.schedule,
  };
  const answer = (await askDaemon(options.host, "/weft/snapshots/enable", "POST", {
    json,
    timeoutMs: REPOSITORY_MS_MAX,
  })) as SnapshotsEnabledAnswer;
  for (const warning of answer.Warnings) process.stderr.write(`Warning: ${plainText(warning)}\n`);
  print(describeEnabled(answer));
  return 0;
}

function variablesIn(path: string): Readonly<Record<string, string>> {
  const variables = readEnvFile(userText(readUserFile(path), path));
  if (typeof variables !== "number") return Object.fromEntries(variables);
  throw new UsageError(`line ${variables} of ${path} is not NAME=value`);
}

/** Reads a password's file as restic reads its own --password-file, so that the same file opens the repository without Weft. */
function passwordIn(path: string): string {
  const password = userText(readUserFile(path), path).trim();
  if (password === "") throw new UsageError(`${path} is empty: write a long password into it`);
  return password;
}

async function disable({ host }: Options): Promise<number> {
  await askDaemon(host, "/weft/snapshots/disable", "POST");
  print(["Weft takes no snapshots, and has dropped the credentials. The repository is unchanged."]);
  return 0;
}

async function now({ host }: Options): Promise<number> {
  const { Request } = (await askDaemon(host, "/weft/snapshots", "POST")) as { Request: number };
  const { run, unused } = await awaitStatus(host, ({ Repository, Last, Unused }) => {
    if (Repository === undefined) throw new UnavailableError("snapshots were disabled meanwhile");
    return Last !== undefined && Last.Request >= Request
      ? { run: Last, unused: Unused }
      : undefined;
  });
  print([describeRun(run, unused)]);
  for (const problem of run.Problems)
    process.stderr.write(`weft snapshot: ${plainText(problem)}\n`);
  return run.Problems.length === 0 ? 0 : 1;
}
