/** The advice to update a service. */
import { command } from "../../base/text/shell-command.ts";

export function update(
  { name }: { readonly name: string },
  ...options: readonly (string | number)[]
): string {
  return command("docker", "service", "update", ...options, name);
}

/** Whether the advice updates a service, which also starts its ended tasks again. */
export function hasUpdate(fix: string): boolean {
  return fix.includes("'docker service update ");
}

export function changesSpec(fix: string): boolean {
  return /'docker service update (?!--force)/.test(fix);
}
