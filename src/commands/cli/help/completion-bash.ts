/** The completion script for bash. Pure. */
import type { NamedCommand } from "../command.ts";
import { choicesOf, namesFile, type OptionSpec } from "../options/options.ts";

export function bashCompletion(commands: readonly NamedCommand[]): string {
  const names = [...commands.map(([name]) => name), "help"].join(" ");
  const values = commands.flatMap(([name, { options = {} }]) =>
    Object.entries(options).flatMap(([option, spec]) => valueCase(`${name} --${option}`, spec)),
  );
  const words = commands.map(([name, { options = {}, operandChoices = [] }]) => {
    const flags = [...Object.keys(options), "help"].map((option) => `--${option}`);
    return `    "${name} "*) words="${[...operandChoices, ...flags].join(" ")}" ;;`;
  });
  return `# bash completion for weft, printed by 'weft completion bash'
_weft() {
  local word=\${COMP_WORDS[COMP_CWORD]} words=
  if [ "$COMP_CWORD" = 1 ]; then
    words="${names}"
  else
    case "\${COMP_WORDS[1]} \${COMP_WORDS[COMP_CWORD - 1]}" in
${[...values, ...words].join("\n")}
    "help "*) words="${names}" ;;
    esac
  fi
  mapfile -t COMPREPLY < <(compgen -W "$words" -- "$word")
}
complete -F _weft weft
`;
}

/** Completes the value of an option: files, its choices, or nothing. */
function valueCase(pattern: string, spec: OptionSpec): readonly string[] {
  if (spec.kind === "boolean") return [];
  if (namesFile(spec)) {
    const files = 'mapfile -t COMPREPLY < <(compgen -f -- "$word")';
    return [`    "${pattern}") compopt -o filenames; ${files}; return ;;`];
  }
  return [`    "${pattern}") words="${choicesOf(spec).join(" ")}" ;;`];
}
