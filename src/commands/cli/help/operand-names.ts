/** What shells offer for a command's operands, after its action. Pure. */
import type { Command } from "../command.ts";
import { LOCAL_HOST_OPTION } from "../options/common-options.ts";

/** The arguments of `docker` that print the services' names. A worker prints none. */
export const LIST_SERVICES = "service ls --format '{{.Name}}' 2>/dev/null";

/** Succeeds if no setting redirects Docker's CLI. Its default socket may be the Engine's, so completion then asks Weft's. */
export const HAS_DEFAULT_CONTEXT =
  "docker context inspect 2>/dev/null | grep -Eq 'unix://(/var)?/run/docker.sock'";

/** A function for bash and zsh that prints the services' names. */
export const SERVICE_NAMES_FUNCTION = `_weft_service_names() {
  local host=\${WEFT_HOST:-}
  if [[ -z $host ]] && ${HAS_DEFAULT_CONTEXT}; then host=${LOCAL_HOST_OPTION.default}; fi
  docker \${host:+"--host=$host"} ${LIST_SERVICES}
}`;

export function operandKind({ operands = "" }: Command): "file" | "service" | undefined {
  if (/\bSERVICE\b/.test(operands)) return "service";
  return /\b(FILE|SOURCE)\b/.test(operands) ? "file" : undefined;
}
