/** Reads the JSON output of kernel tools. Unknown keys are ignored, since later versions may add some. */
import { SystemError } from "../../base/errors.ts";

export type JsonObject = Readonly<Record<string, unknown>>;

export function isObject(value: unknown): value is JsonObject {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** The value as an array of objects. Throws for anything else. */
export function objectsOf(value: unknown, what: string): JsonObject[] {
  if (Array.isArray(value) && value.every(isObject)) return value;
  throw new SystemError(`cannot read ${what}: expected a list, got ${JSON.stringify(value)}`);
}

export function stringOf(object: JsonObject, key: string): string | undefined {
  const value = object[key];
  return typeof value === "string" ? value : undefined;
}

export function numberOf(object: JsonObject, key: string): number | undefined {
  const value = object[key];
  return typeof value === "number" ? value : undefined;
}

export function objectOf(object: JsonObject, key: string): JsonObject | undefined {
  const value = object[key];
  return isObject(value) ? value : undefined;
}
