/** Finds the flags that have no effect in a command line. Variables and the config file apply to many commands, and do not count. */
import { commandLine } from "../../../base/text/shell-command.ts";
import type { Action, Command } from "../command.ts";
import { UsageError } from "../usage-error.ts";
import { type OptionTable, parseFlags, splitWords } from "./options.ts";

/** The words that select an action as the first operand. */
export function actionWords({ actions = {} }: Command): readonly string[] {
  return Object.keys(actions).filter((key) => /^\w[\w-]*$/.test(key));
}

/** All options of the table but these. */
export function allBut<T extends OptionTable>(
  table: T,
  ...names: readonly (keyof T)[]
): readonly string[] {
  return Object.keys(table).filter((name) => !names.includes(name));
}

/** One warning for each flag without effect. Throws a UsageError for one that the action refuses. */
export function unusedFlagWarnings(
  name: string,
  command: Command,
  words: readonly string[],
): readonly string[] {
  const { options = {}, actions = {} } = command;
  const limited = Object.entries(actions).filter(
    ([, action]) => allBut(options, ...action.options).length > 0,
  );
  if (limited.length === 0) return [];
  const { operands, flags } = splitWords(options, words);
  const given = parseFlags(options, flags);
  const selected = limited.filter(([key, action]) =>
    isSelected(key, action, operands[0] ?? "", given),
  );
  const line = (key: string): string =>
    `'${commandLine("weft", name, ...key.split(" ").filter(Boolean))}'`;
  return Object.keys(given).flatMap((flag) => {
    const [key, { refuses = [] } = {}] =
      selected.find(([, action]) => !action.options.includes(flag)) ?? [];
    if (key === undefined) return [];
    const problem = `--${flag} has no effect in ${line(key)}`;
    if (!refuses.includes(flag)) return [problem];
    const owner = actionWords(command).find((word) => actions[word]?.options.includes(flag));
    throw new UsageError(`${problem}, so nothing was done. It belongs to ${line(owner ?? "")}`);
  });
}

function isSelected(
  key: string,
  { isDefault }: Action,
  operand: string,
  given: Readonly<Record<string, unknown>>,
): boolean {
  const [, flag, value] = /--(\S+)(?: (\S+))?/.exec(key) ?? [];
  if (flag === undefined) return key === operand || (isDefault === true && operand === "");
  const isOfOperand = key.startsWith("--") || key.startsWith(`${operand} `);
  return (
    isOfOperand && flag in given && (value === undefined || [given[flag]].flat().includes(value))
  );
}
