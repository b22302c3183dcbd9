/** The completion script for zsh. Pure. */

import type { NamedCommand } from "../command.ts";
import { actionWords } from "../options/actions.ts";
import { choicesOf, namesFile, type OptionSpec } from "../options/options.ts";
import { operandKind, SERVICE_NAMES_FUNCTION } from "./operand-names.ts";

export function zshCompletion(commands: readonly NamedCommand[]): string {
  const names = commands.map(([name, { summary }]) => quoted(`${name}:${summary}`));
  const cases = commands.map(([name, command]) => {
    const { options = {} } = command;
    const actions = actionWords(command);
    const operands = actions.length === 0 ? [] : [`1:operand:(${actions.join(" ")})`];
    const kind = operandKind(command);
    const further =
      kind === undefined ? [] : [`*:${kind}:${kind === "file" ? "_files" : "_weft_services"}`];
    const flags = Object.entries(options).map(([option, spec]) => optionArgument(option, spec));
    const all = ["--help[show the help text]", ...operands, ...further, ...flags].map(quoted);
    return `    ${name}) _arguments ${all.join(" \\\n      ")} ;;`;
  });
  return `#compdef weft
# zsh completion for weft, printed by 'weft completion zsh'
${SERVICE_NAMES_FUNCTION}
_weft_services() {
  compadd -- $(_weft_service_names)
}
_weft() {
  local -a commands=(
    ${[...names, quoted("help:Describe a command")].join("\n    ")}
  )
  if ((CURRENT == 2)) || [[ $words[2] == help ]]; then
    _describe command commands
    return
  fi
  shift words
  ((CURRENT--))
  case $words[1] in
${cases.join("\n")}
  esac
}
if [[ $funcstack[1] == _weft ]]; then _weft "$@"; else compdef _weft weft; fi
`;
}

/** An option in the words of `_arguments`: "--format[output format]:table|json:(table json)". */
function optionArgument(option: string, spec: OptionSpec): string {
  const repeated = spec.kind === "strings" ? "*" : "";
  const name = `${repeated}--${option}[${spec.help.replaceAll(/[[\]\\]/g, "\\$&")}]`;
  if (spec.kind === "boolean") return name;
  const action = namesFile(spec) ? "_files" : `(${choicesOf(spec).join(" ")})`;
  return `${name}:${(spec.value ?? "value").replaceAll(":", "\\:")}:${action === "()" ? " " : action}`;
}

function quoted(text: string): string {
  return `'${text.replaceAll("'", `'\\''`)}'`;
}
