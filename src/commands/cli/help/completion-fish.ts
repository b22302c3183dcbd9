/** The completion script for fish. Pure. */

import type { NamedCommand } from "../command.ts";
import { actionWords } from "../options/actions.ts";
import { LOCAL_HOST_OPTION } from "../options/common-options.ts";
import { choicesOf, namesFile, type OptionSpec } from "../options/options.ts";
import { HAS_DEFAULT_CONTEXT, LIST_SERVICES, operandKind } from "./operand-names.ts";

export function fishCompletion(commands: readonly NamedCommand[]): string {
  const lines = commands.flatMap(([name, command]) => {
    const { summary, options = {} } = command;
    const actions = actionWords(command);
    const seen = `complete -c weft -n '__fish_seen_subcommand_from ${name}'`;
    return [
      `complete -c weft -n __fish_use_subcommand -a ${name} -d ${quoted(summary)}`,
      ...(actions.length === 0 ? [] : [`${seen} -a '${actions.join(" ")}'`]),
      ...(operandKind(command) === "service" ? [`${seen} -f -a '(__weft_services)'`] : []),
      ...(operandKind(command) === "file" ? [`${seen} -F`] : []),
      ...Object.entries(options).map(
        ([option, spec]) => `${seen} -l ${option}${valueFlags(spec)} -d ${quoted(spec.help)}`,
      ),
    ];
  });
  const names = commands.map(([name]) => name).join(" ");
  return `# fish completion for weft, printed by 'weft completion fish'
function __weft_services
  type -q docker; or return
  set -l host (string match -v '' -- "$WEFT_HOST")
  test -z "$host"; and ${HAS_DEFAULT_CONTEXT}; and set host ${LOCAL_HOST_OPTION.default}
  docker --host=$host ${LIST_SERVICES}
end
complete -c weft -f -l help -d 'Show the help text'
complete -c weft -n __fish_use_subcommand -a help -d 'Describe a command'
complete -c weft -n '__fish_seen_subcommand_from help' -a '${names}'
${lines.join("\n")}
`;
}

function valueFlags(spec: OptionSpec): string {
  if (spec.kind === "boolean") return "";
  if (namesFile(spec)) return " -r -F";
  const choices = choicesOf(spec);
  return choices.length === 0 ? " -x" : ` -x -a '${choices.join(" ")}'`;
}

function quoted(text: string): string {
  return `'${text.replaceAll(/['\\]/g, "\\$&")}'`;
}
