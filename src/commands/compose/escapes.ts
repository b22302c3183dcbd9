/**
 * Text passes Compose, the YAML parser and the variables of `docker stack deploy`, and the templates of tasks. These
 * functions keep it the same.
 */
import { isRecord, type Json } from "../../base/data/decode.ts";
import { InvalidParameterError } from "../../base/errors.ts";

/** Reads the output of `docker compose config --format json`, in which every `$` is doubled, also in keys. */
export function parseProject(json: string): Json {
  if (json.replaceAll("$$", "").includes("$")) {
    throw new InvalidParameterError("this version of Docker Compose does not escape $. Update it");
  }
  // Compose replaces the bytes of an `env_file` or of `.env` that are not UTF-8.
  let damaged: string | undefined;
  const project = parsed(json.replaceAll("$$", "$"), (key, value) => {
    if (typeof value === "string" && value.includes("\uFFFD")) damaged ??= key;
    return value;
  });
  if (!isRecord(project))
    throw new InvalidParameterError("Docker Compose has printed no project in JSON. Update it");
  if (damaged === undefined) return project;
  throw new InvalidParameterError(
    `the value of ${damaged} has a character that is not UTF-8. Save .env and each env_file as UTF-8`,
  );
}

/** Undefined for other text. The parser's message would quote it, and it may contain passwords. */
function parsed(json: string, reviver: (key: string, value: unknown) => unknown): unknown {
  try {
    return JSON.parse(json, reviver);
  } catch {
    return undefined;
  }
}

/** JSON, which is also YAML. The CLI replaces variables in values, but not in keys. */
export function formatStack(stack: Json): string {
  const doubled = (_: string, value: unknown) =>
    typeof value === "string" ? value.replaceAll("$", () => "$$") : value;
  const json = JSON.stringify(stack, doubled, 2);
  // YAML refuses these characters, or takes them for line breaks.
  return `${json.replaceAll(/[\u007f-\u009f\u2028\u2029\ufeff\ufffe\uffff]/g, unicodeEscape)}\n`;
}

function unicodeEscape(character: string): string {
  return `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
}

/** A Go template that expands to this text. */
export function asTemplate(text: string): string {
  return text.replaceAll("{{", '{{"{{"}}');
}

export function withTemplates(values: Json | undefined, escaped = asTemplate): Json {
  const entries = Object.entries(values ?? {});
  return Object.fromEntries(
    entries.map(([key, value]) => [key, typeof value === "string" ? escaped(value) : value]),
  );
}

/** The CLI would replace an empty value by the variable of that name in its own environment. */
export function asVariable(text: string): string {
  return text === "" ? '{{""}}' : asTemplate(text);
}
