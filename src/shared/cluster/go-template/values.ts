/** The values that Docker's templates work with, and their names in Go, which errors print. */
import { MASK } from "../../../base/text/masked.ts";

/** A Go struct: its fields are fixed, and a missing one is an error. */
export interface GoStruct {
  /** As Go prints the type. */
  readonly type: string;
  readonly fields: Readonly<Record<string, Value>>;
}

/** A `map[string]string`. */
export type GoMap = ReadonlyMap<string, string>;

/** An int is a bigint and a float64 a number, since Go distinguishes 1 from 1.0. Undefined is nil. */
export type Value = string | bigint | number | boolean | GoMap | GoStruct | undefined;

export function isMap(value: Value): value is GoMap {
  return value instanceof Map;
}

export function isStruct(value: Value): value is GoStruct {
  return typeof value === "object" && !isMap(value);
}

export function typeName(value: Value): string {
  if (isMap(value)) return "map[string]string";
  if (isStruct(value)) return value.type;
  const names = { string: "string", bigint: "int", number: "float64", boolean: "bool" } as const;
  const type = typeof value;
  return type in names ? names[type as keyof typeof names] : "<nil>";
}

/** Whether `if` and `with` take their first branch. */
export function isTrue(value: Value): boolean {
  if (isMap(value)) return value.size > 0;
  // A struct is true, and 0, "" and nil are false in both languages.
  return Number.isNaN(value) || Boolean(value);
}

/** An error in a template, with the text that Go has for it. */
export class TemplateError extends Error {
  /** The message without the values that the template has computed, which may come from a secret. */
  readonly withoutValues: string;

  constructor(message: string, withoutValues = message) {
    super(message);
    this.withoutValues = withoutValues;
  }

  /** The same error, with these words before it. */
  after(words: string): TemplateError {
    return new TemplateError(words + this.message, words + this.withoutValues);
  }
}

/** The tag for every error that contains a computed value. */
export function quoting(
  words: TemplateStringsArray,
  ...values: readonly (string | number | bigint)[]
): TemplateError {
  return new TemplateError(String.raw({ raw: words }, ...values), words.join(MASK));
}
