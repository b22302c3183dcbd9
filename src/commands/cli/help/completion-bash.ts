/** The completion script for bash. Pure. */
import type { NamedCommand } from "../command.ts";
import { actionWords } from "../options/actions.ts";
import { choicesOf, namesFile, type OptionSpec } from "../options/options.ts";
import { operandKind, SERVICE_NAMES_FUNCTION } from "./operand-names.ts";

export function bashCompletion(commands: readonly NamedCommand[]): string {
  const names = [...commands.map(([name]) => name), "help"].join(" ");
  const values = commands.flatMap(([name, { options = {} }]) =>
    Object.entries(options).flatMap(([option, spec]) => valueCase(name, option, spec)),
  );
  const words = commands.map(([name, command]) => {
    const flags = [...Object.keys(command.options ?? {}), "help"].map((option) => `--${option}`);
    const actions = actionWords(command).join(" ");
    return `    "${name} "*) words="${flags.join(" ")}" actions="${actions}" kind=${operandKind(command) ?? ""} ;;`;
  });
  return `# bash completion for weft, printed by 'weft completion bash'
${SERVICE_NAMES_FUNCTION}
_weft() {
  local word=\${COMP_WORDS[COMP_CWORD]} words= actions= kind= earlier
  if [ "$COMP_CWORD" = 1 ]; then
    words="${names}"
  else
    case "\${COMP_WORDS[1]} \${COMP_WORDS[COMP_CWORD - 1]}" in
${[...values, ...words].join("\n")}
    "help "*) words="${names}" ;;
    esac
  fi
  for earlier in "\${COMP_WORDS[@]:0:COMP_CWORD}"; do
    [[ " $actions " == *" $earlier "* ]] && actions=
  done
  if [[ $word == -* || $actions ]]; then
    words="$actions $words"
  elif [[ $kind == service ]]; then
    words=$(_weft_service_names)
  elif [[ $kind == file ]]; then
    compopt -o filenames
    mapfile -t COMPREPLY < <(compgen -f -- "$word")
    return
  fi
  mapfile -t COMPREPLY < <(compgen -W "$words" -- "$word")
}
complete -F _weft weft
`;
}

/** Completes the value of an option: files, its choices, or nothing. */
function valueCase(name: string, option: string, spec: OptionSpec): readonly string[] {
  if (spec.kind === "boolean") return [];
  const short = spec.short === undefined ? "" : ` | "${name} -${spec.short}"`;
  const offer = namesFile(spec) ? "kind=file" : `words="${choicesOf(spec).join(" ")}"`;
  return [`    "${name} --${option}"${short}) ${offer} ;;`];
}
