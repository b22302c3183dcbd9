/** Runs the named command and turns its errors into one line and an exit status. */

import { writeFileSync } from "node:fs";
import { AssertionFault } from "../../base/assert.ts";
import { keepProcessAlive } from "../../base/clock.ts";
import { explainedFailure, fileFailure } from "../../base/disk/files.ts";
import { messageWithPlace } from "../../base/error-place.ts";
import { messageOf } from "../../base/errors.ts";
import { installation } from "../../base/installation.ts";
import { withoutRpcWords } from "../../base/text/rpc-words.ts";
import { commandLine } from "../../base/text/shell-command.ts";
import { closestAction } from "../../base/text/typos.ts";
import type { Command } from "./command.ts";
import { type CommandGroups, loadersOf, loadGroups } from "./command-groups.ts";
import { commandHelp, overviewHelp } from "./help/help.ts";
import { unknownCommand } from "./help/unknown-command.ts";
import { actionWords, unusedFlagWarnings } from "./options/actions.ts";
import { commandFirst } from "./options/context-option.ts";
import { splitAfterOperand, splitWords } from "./options/options.ts";
import { UsageError } from "./usage-error.ts";
import { warnOnce } from "./warn-once.ts";

export async function runProgram(groups: CommandGroups): Promise<void> {
  process.stdout.on("error", (error: NodeJS.ErrnoException) => {
    // A reader such as `head` closes the pipe when it has enough. That is a normal end.
    if (error.code === "EPIPE") process.exit(0);
    process.stderr.write(`weft: ${messageOf(fileFailure("write", "the output", error))}\n`);
    process.exit(1);
  });
  nameProcess();
  process.exitCode = await main(groups, commandFirst(process.argv.slice(2)));
  // A failed command may have left a listening socket or a timer, which would keep the process alive.
  if (process.exitCode !== 0) process.exit();
}

/**
 * Names the process for `ps` and the log of changes, which would show "MainThread". `process.title` would also replace the
 * arguments.
 */
function nameProcess(): void {
  try {
    writeFileSync("/proc/self/comm", "weft");
  } catch {
    // Commands also work without /proc.
  }
}

async function main(groups: CommandGroups, argv: readonly string[]): Promise<number> {
  const [first = "help", ...rest] = argv;
  const isHelp = first === "help" || first === "--help" || first === "-h";
  const [topic] = rest;
  if (isHelp && topic === undefined) {
    process.stdout.write(overviewHelp(await loadGroups(groups), installation.page("README.md")));
    return 0;
  }
  // 'weft help trace' is 'weft trace --help'.
  const [name = "", words] = isHelp ? [topic, ["--help"]] : [first, rest];
  return await runCommand(groups, name === "--version" ? "version" : name, words);
}

async function runCommand(
  groups: CommandGroups,
  name: string,
  typed: readonly string[],
): Promise<number> {
  const loaders = loadersOf(groups);
  const load = loaders.get(name);
  if (load === undefined) {
    const message = unknownCommand(name, typed, [...loaders.keys()]);
    process.stderr.write(`weft: ${message}\nSee 'weft help'\n`);
    return 2;
  }
  const command = await load();
  const [own, passedOn] = command.passesOnWords
    ? splitAfterOperand(command.options ?? {}, typed)
    : [typed, []];
  const words = passedOn.length === 0 ? own : [...own, "--", ...passedOn];
  if (own.includes("--help") || own.includes("-h")) {
    process.stdout.write(commandHelp(name, command));
    return 0;
  }
  try {
    refuseMistypedOperand(name, command, words);
    for (const warning of unusedFlagWarnings(name, command, words)) warnOnce(warning);
    using _alive = keepProcessAlive();
    return await command.run(words, () => loadGroups(groups));
  } catch (error) {
    if (error instanceof AssertionFault) throw error;
    const hint =
      error instanceof UsageError ? `\nSee '${commandLine("weft", name, "--help")}'` : "";
    const describe = error instanceof UsageError ? messageOf : messageWithPlace;
    const message = withoutRpcWords(describe(explainedFailure(error)));
    process.stderr.write(`weft ${name}: ${message}${hint}\n`);
    return error instanceof UsageError ? 2 : 1;
  }
}

/** Refuses an operand that looks like a mistyped word. Each command refuses other wrong operands itself. */
function refuseMistypedOperand(name: string, command: Command, words: readonly string[]): void {
  const { options = {} } = command;
  const choices = actionWords(command);
  if (choices.length === 0) return;
  // Later options may belong to a command of Docker's, as in 'weft secret ls -q'.
  const [word = ""] = words[0]?.startsWith("-") ? splitWords(options, words).operands : words;
  if (word === "") return;
  const meant = closestAction(word, choices) ?? word;
  if (meant === word) return;
  throw new UsageError(
    `unknown argument '${word}'. Did you mean '${commandLine("weft", name, meant)}'?`,
  );
}
