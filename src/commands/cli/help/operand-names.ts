/** What shells offer for a command's operands, after its action. Pure. */
import type { Command } from "../command.ts";

/** The arguments after `docker -H SOCKET` that print the services' names. A worker prints none. */
export const LIST_SERVICES = "service ls --format '{{.Name}}' 2>/dev/null";

export function operandKind({ operands = "" }: Command): "file" | "service" | undefined {
  if (/\bSERVICE\b/.test(operands)) return "service";
  return /\b(FILE|SOURCE)\b/.test(operands) ? "file" : undefined;
}
