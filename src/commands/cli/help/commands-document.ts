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

${sections.join("\n")}`;
}
