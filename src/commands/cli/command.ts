/** The interface of all commands. Help, man page and shell completion are made from it. */
import type { OptionTable } from "./options/options.ts";

export interface Command {
  /** One line for the list of commands. */
  readonly summary: string;
  /** The operands in the usage line, as "[SERVICE]". */
  readonly operands?: string;
  /** The words that shell completion offers for the first operand. */
  readonly operandChoices?: readonly string[];
  /** Paragraphs, each as one line. */
  readonly description: readonly string[];
  readonly options?: OptionTable;
  /** Each exit status with its meaning, where more than 0 and "not 0" matters. */
  readonly exitStatuses?: Readonly<Record<number, string>>;
  readonly examples?: readonly string[];
  /** Runs with the words after the command's name; resolves with the exit status. */
  run(words: readonly string[], loadCommands: LoadCommands): Promise<number>;
}

export type NamedCommand = readonly [name: string, command: Command, group: string];
export type LoadCommands = () => Promise<readonly NamedCommand[]>;
