/** `--context`, which every command has that follows Docker's context. */
import type { Action, Command } from "../command.ts";
import { chooseContext } from "../connection/docker-setting.ts";
import { UsageError } from "../usage-error.ts";
import { lenientTokens, type OptionSpec, type OptionTable } from "./options.ts";

const CONTEXT_OPTION = {
  kind: "string",
  value: "NAME",
  help: "the Docker context of the cluster, instead of the current one",
} as const satisfies OptionSpec;

/** The command itself does not see the flag. It finds its daemon as without it. */
export function withContextOption(command: Command): Command {
  if (command.options?.["host"]?.followsContext !== true) return command;
  const options = { ...command.options, context: CONTEXT_OPTION };
  const actions = Object.entries(command.actions ?? {}).map(
    ([key, action]) => [key, withContext(action)] as const,
  );
  return {
    ...command,
    options,
    actions: Object.fromEntries(actions),
    run: (words, loadCommands) => command.run(takeContext(options, words), loadCommands),
  };
}

function withContext(action: Action): Action {
  const { options } = action;
  return options.includes("host") ? { ...action, options: [...options, "context"] } : action;
}

/** Chooses the named context, and returns the other words. */
function takeContext(table: OptionTable, words: readonly string[]): readonly string[] {
  const flags = lenientTokens(table, words).filter((token) => token.kind === "option");
  const [flag, second] = flags.filter(({ name }) => name === "context");
  if (flag === undefined) return words;
  // An empty variable in a script must not choose the current context.
  if (!flag.value || flag.value.startsWith("-"))
    throw new UsageError("--context needs a name. 'docker context ls' lists the names");
  if (second !== undefined || flags.some(({ name }) => name === "host"))
    throw new UsageError("name one cluster, with either --context or --host");
  chooseContext(flag.value);
  return words.toSpliced(flag.index, flag.inlineValue ? 1 : 2);
}

/** Docker's CLI takes the flag before its command, so users type `weft --context NAME why` too. */
export function commandFirst(argv: readonly string[]): readonly string[] {
  const length = argv[0] === "--context" ? 2 : Number(argv[0]?.startsWith("--context=") ?? 0);
  const [name, ...rest] = argv.slice(length);
  return name === undefined ? argv : [name, ...argv.slice(0, length), ...rest];
}
