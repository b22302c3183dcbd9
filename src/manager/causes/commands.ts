/** The advice to update a service. */
import { command } from "../../base/text/shell-command.ts";
import type { Cause } from "./cause.ts";

export type Advice = Pick<Cause, "fix" | "changesSpec">;

/** The command that changes a service's spec. `advice` puts it into a sentence. */
export function update(
  { name }: { readonly name: string },
  ...options: readonly (string | number)[]
): Advice {
  return { fix: command("docker", "service", "update", ...options, name), changesSpec: true };
}

/** A tag for templates. The result changes the spec if one of its values does. */
export function advice(
  texts: TemplateStringsArray,
  ...values: readonly (string | Advice)[]
): Advice {
  const parts = values.map((value) => (typeof value === "string" ? { fix: value } : value));
  return madeOf(parts, texts.map((text, at) => text + (parts[at]?.fix ?? "")).join(""));
}

/** Joins sentences, without empty and repeated ones. */
export function joinAdvice(parts: readonly Advice[]): Advice {
  return madeOf(parts, [...new Set(parts.map(({ fix }) => fix))].filter(Boolean).join(" "));
}

function madeOf(parts: readonly Advice[], fix: string): Advice {
  return parts.some(({ changesSpec }) => changesSpec) ? { fix, changesSpec: true } : { fix };
}
