/** `weft run` */
import { defined, present } from "../../../base/data/defined.ts";
import { messageOf, WeftError } from "../../../base/errors.ts";
import type { RunAnswer } from "../../../daemon/api/weft/runs/run-answers.ts";
import type { RunRequest } from "../../../daemon/api/weft/runs/runs.ts";
import { askDaemon } from "../ask-daemon.ts";
import type { Command } from "../command.ts";
import { MANAGER_HOST_OPTION } from "../options/common-options.ts";
import { type OptionTable, readOptions, splitWords } from "../options/options.ts";
import { UsageError } from "../usage-error.ts";
import { NOT_RUN, RunSession, say } from "./run-session.ts";

const OPTIONS = {
  env: {
    kind: "strings",
    short: "e",
    value: "NAME[=VALUE]",
    help: "a further variable. Without a value, that of this shell",
  },
  entrypoint: { kind: "string", value: "PROGRAM", help: "replaces the entrypoint" },
  user: { kind: "string", short: "u", value: "USER[:GROUP]", help: "replaces the service's user" },
  "no-tty": {
    kind: "boolean",
    short: "T",
    help: "no terminal, even if input and output are one",
  },
  host: MANAGER_HOST_OPTION,
} as const satisfies OptionTable;

export const runCommand: Command = {
  summary: "Run a command in a new task of a service",
  operands: "SERVICE COMMAND...",
  passesOnWords: true,
  description: [
    "The task has the service's image, variables, secrets, networks and mounts, and runs on the node with its data. It has no ports, health check or restart, and gets no clients. COMMAND replaces the service's command, and the entrypoint stays. Options come before SERVICE.",
    "Stored files are read-only while a replica runs on them. While the task writes them, no replica starts.",
    "The task is stopped and removed when this command ends or loses its connection, and when the leader changes. Ctrl-C goes to COMMAND. Without a terminal, a second Ctrl-C stops the task.",
  ],
  options: OPTIONS,
  exitStatuses: {
    0: "COMMAND has succeeded. Its other statuses are passed on too",
    2: "the command line is wrong",
    [NOT_RUN]: "COMMAND has not run, or its connection was lost",
  },
  examples: [
    "weft run shop_web ./manage.py migrate",
    "weft run shop_db psql -h db -U postgres",
    "weft run shop_web tar -C /uploads -x < uploads.tar",
  ],
  async run(words) {
    const { operands, flags } = splitWords(OPTIONS, words);
    const [service = "", ...command] = operands;
    if (service === "" || command.length === 0)
      throw new UsageError("expected a service and a command, as in 'weft run shop_web sh'");
    const options = readOptions(OPTIONS, {
      words: flags.filter((word) => word !== "--"),
      env: process.env,
    });
    const { stdin, stdout } = process;
    const hasTerminal = !options["no-tty"] && stdin.isTTY === true && stdout.isTTY === true;
    const request: RunRequest = {
      Command: command,
      ...present({ Env: options.env.flatMap(variableOf) }),
      ...defined({
        Entrypoint: options.entrypoint,
        User: options.user,
        Terminal: hasTerminal ? { Rows: stdout.rows, Columns: stdout.columns } : undefined,
      }),
    };
    try {
      const { ID, Warnings } = await create(options.host, service, request);
      for (const warning of Warnings) say(warning);
      return await new RunSession(options.host, ID, hasTerminal).finish();
    } catch (error) {
      if (!(error instanceof WeftError)) throw error;
      say(messageOf(error));
      return NOT_RUN;
    }
  },
};

function variableOf(text: string): readonly string[] {
  if (text === "" || text.startsWith("="))
    throw new UsageError("--env needs a name, as in DEBUG=1");
  if (text.includes("=")) return [text];
  const value = process.env[text];
  return value === undefined ? [] : [`${text}=${value}`];
}

async function create(host: string | undefined, service: string, json: RunRequest) {
  const path = `/weft/runs?service=${encodeURIComponent(service)}`;
  return (await askDaemon(host, path, "POST", { json })) as RunAnswer;
}
