/** `weft completion` */
import type { Command } from "../command.ts";
import { UsageError } from "../usage-error.ts";
import { bashCompletion } from "./completion-bash.ts";
import { fishCompletion } from "./completion-fish.ts";
import { zshCompletion } from "./completion-zsh.ts";

export const COMPLETIONS = {
  bash: bashCompletion,
  zsh: zshCompletion,
  fish: fishCompletion,
} as const;

export const completionCommand: Command = {
  summary: "Print a completion script for bash, zsh or fish",
  operands: "bash|zsh|fish",
  actions: { bash: { options: [] }, zsh: { options: [] }, fish: { options: [] } },
  description: [
    "Prints a script that completes commands, options, files and services' names. Packages install it already.",
  ],
  examples: [
    "source <(weft completion bash)",
    "weft completion zsh > ~/.zfunc/_weft",
    "weft completion fish > ~/.config/fish/completions/weft.fish",
  ],
  async run(words, loadCommands) {
    const [shell = "", ...more] = words;
    const found = Object.entries(COMPLETIONS).find(([name]) => name === shell);
    if (found === undefined || more.length > 0)
      throw new UsageError(`expected one of ${Object.keys(COMPLETIONS).join(", ")}`);
    const [, script] = found;
    process.stdout.write(script(await loadCommands()));
    return 0;
  },
};
