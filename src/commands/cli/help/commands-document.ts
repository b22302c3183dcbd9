/** docs/reference/commands.md: every command with its help text. */
import type { NamedCommand } from "../command.ts";
import { commandHelp, inGroups } from "./help.ts";
import { code, GENERATED, table } from "./markdown.ts";

export function commandsDocument(commands: readonly NamedCommand[]): string {
  const tables = inGroups(commands).map(([group, members]) =>
    table(
      [group, "Purpose"],
      members.map(([name, { summary }]) => [`[${code(`weft ${name}`)}](#weft-${name})`, summary]),
    ),
  );
  const sections = commands.map(
    ([name, command]) => `## weft ${name}\n\n\`\`\`text\n${commandHelp(name, command)}\`\`\`\n`,
  );
  return `# Commands

${GENERATED} Services, stacks, nodes and networks are managed with Docker's own CLI.

${tables.join("\n\n")}

## Rules for all commands

- \`--help\` or \`-h\` prints a command's text from this page, as does \`weft help COMMAND\`. \`weft --version\` is \`weft version\`.
- A flag without effect in the chosen action gets a warning on standard error. It is refused if it suggests another action, as \`--dry-run\` does.
- \`--format table\` and \`--format text\` mean the same. Keys in \`--format json\` begin with a capital, as in Docker, except those of \`doctor\` and \`lb\`.
- Wrong usage has the exit status 2, and a failure has 1. In \`why\` and \`rebalance\`, 1 is a result, so a missing service or daemon has 3.

${sections.join("\n")}`;
}
