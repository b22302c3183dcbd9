/** The interface of all commands. Help, man page and shell completion are made from it. */
import type { OptionTable } from "./options/options.ts";

export interface Action {
  /** The options that have an effect. Any other flag gets a warning. */
  readonly options: readonly string[];
  /** Of the other flags, these end the command instead: with them, the user expects something else to happen. */
  readonly refuses?: readonly string[];
  /** The command does this without an operand. */
  readonly isDefault?: true;
}

export interface Command {
  /** One line for the list of commands. */
  readonly summary: string;
  /** The operands in the usage line, as "[SERVICE]". */
  readonly operands?: string;
  /** The words after the first operand are another program's, so none of them is an option. */
  readonly passesOnWords?: true;
  /**
   * By what selects each: a first operand, a flag, or both, as in "copy", "--format json" and "copy --save". A flag has an
   * effect only if all selected actions list it.
   */
  readonly actions?: Readonly<Record<string, Action>>;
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
