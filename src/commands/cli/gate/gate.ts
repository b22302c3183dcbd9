/** `weft gate` */
import { askDaemon } from "../ask-daemon.ts";
import type { Command } from "../command.ts";
import { logsCommand } from "../logs/logs.ts";
import { LOCAL_HOST_OPTION } from "../options/common-options.ts";
import { type OptionTable, readOptions, splitWords } from "../options/options.ts";
import { releasesCommand } from "../reports/releases.ts";
import { statsCommand } from "../reports/stats.ts";
import { whyCommand } from "../reports/why.ts";
import { rollbackCommand } from "../rollback.ts";
import { UsageError } from "../usage-error.ts";
import { deployImages } from "./deploy-images.ts";
import { gateRequestOf, type NamedService, ownName, type Verb } from "./gate-request.ts";

const OPTIONS = { host: LOCAL_HOST_OPTION } as const satisfies OptionTable;

/** The commands that take services in place of the stack. The others take the stack first. */
const FOR_SERVICES: readonly Verb[] = ["why", "logs", "stats"];
const COMMANDS: Readonly<Record<Verb, Pick<Command, "run">>> = {
  why: whyCommand,
  logs: logsCommand,
  releases: releasesCommand,
  stats: statsCommand,
  rollback: rollbackCommand,
  deploy: { run: deployImages },
};

export const gateCommand: Command = {
  summary: "Limit an SSH key to reading or deploying one stack",
  operands: "read|deploy STACK",
  actions: { read: { options: ["host"] }, deploy: { options: ["host"] } },
  description: [
    "This is a forced command for authorized_keys on a manager. It runs the client's command from SSH_ORIGINAL_COMMAND, without a shell.",
    "'read' allows why, logs, releases and stats, for that stack alone. 'deploy' also allows rollback, and 'deploy IMAGE...'. That commits the running release again, with each image in all services of its repository. Its jobs run, and a failure is undone.",
  ],
  options: OPTIONS,
  exitStatuses: {
    0: "the client's command has succeeded. Its other statuses are passed on too",
    2: "the command is not allowed",
  },
  examples: ["weft gate read shop", "weft gate deploy shop"],
  async run(words, loadCommands) {
    const { operands, flags } = splitWords(OPTIONS, words);
    const [access, stack, extra] = operands;
    if ((access !== "read" && access !== "deploy") || !stack || extra !== undefined)
      throw new UsageError("expected 'read STACK' or 'deploy STACK'");
    const { host } = readOptions(OPTIONS, { words: flags, env: process.env });
    const request = gateRequestOf(process.env["SSH_ORIGINAL_COMMAND"] ?? "", access, stack);
    const services = await servicesOf(host);
    const own = (name: string) => ownName(name, stack, services);
    const names =
      FOR_SERVICES.includes(request.verb) && request.operands.length > 0
        ? request.operands.map(own)
        : [own(stack), ...request.operands];
    return await COMMANDS[request.verb].run(
      [`--host=${host}`, ...request.flags, ...names],
      loadCommands,
    );
  },
};

async function servicesOf(host: string): Promise<readonly NamedService[]> {
  const services = (await askDaemon(host, "/services")) as readonly {
    readonly Spec: { readonly Name: string; readonly Labels?: NamedService["labels"] };
  }[];
  return services.map(({ Spec }) => ({ name: Spec.Name, labels: Spec.Labels ?? {} }));
}
