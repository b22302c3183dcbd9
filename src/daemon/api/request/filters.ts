/** The `filters` parameter of lists: `{"name":["web"]}`, or as old clients have it `{"name":{"web":true}}`. */
import { runInNewContext } from "node:vm";
import { InvalidParameterError } from "../../../base/errors.ts";
import type { Labels } from "../../../shared/cluster/objects.ts";
import { parseJson } from "../wire/parse-json.ts";

/** A filter's regular expressions are refused after this time. Go's take linear time, and JavaScript's may never end. */
const MATCHING_MS_MAX = 1_000;

export class Filters {
  readonly #values: ReadonlyMap<string, readonly string[]>;

  constructor(values: ReadonlyMap<string, readonly string[]> = new Map()) {
    this.#values = values;
  }

  /** The values of a filter. Empty when the filter is absent. */
  get(name: string): readonly string[] {
    return this.#values.get(name) ?? [];
  }

  /** Whether a value matches, or the filter is absent. */
  some(name: string, satisfies: (value: string) => boolean): boolean {
    const values = this.get(name);
    return values.length === 0 || values.some(satisfies);
  }

  /** Whether a candidate begins with a value, or the filter is absent. */
  prefix(name: string, candidates: readonly string[]): boolean {
    return this.some(name, (value) => candidates.some((candidate) => candidate.startsWith(value)));
  }

  /** The items whose text matches a value as a regular expression. All items when the filter is absent. */
  matching<T>(name: string, items: readonly T[], textOf: (item: T) => string): readonly T[] {
    if (this.get(name).length === 0) return items;
    const patterns = this.get(name).flatMap(patternOf);
    const select = () => items.filter((item) => patterns.some((each) => each.test(textOf(item))));
    try {
      return runInNewContext("select()", { select }, { timeout: MATCHING_MS_MAX }) as readonly T[];
    } catch (cause) {
      const message = `the filter ${name} takes too long: use a simpler regular expression`;
      throw new InvalidParameterError(message, { cause });
    }
  }

  /** Whether the labels match all values, each `key` or `key=value`. */
  labels(name: string, labels: Labels): boolean {
    return this.get(name).every((wanted) => {
      const [key = "", ...value] = wanted.split("=");
      const actual = Object.hasOwn(labels, key) ? labels[key] : undefined;
      return actual !== undefined && (value.length === 0 || actual === value.join("="));
    });
  }
}

/** As in Docker, an invalid expression matches nothing. `(?i)` is Go's way to ignore case. */
function patternOf(value: string): readonly RegExp[] {
  try {
    return [value.startsWith("(?i)") ? new RegExp(value.slice(4), "i") : new RegExp(value)];
  } catch {
    return [];
  }
}

/** Reads the parameter, and refuses filters that this list does not have. */
export function parseFilters(query: URLSearchParams, known: readonly string[]): Filters {
  const filters = readFilters(query);
  for (const name of filters.keys()) {
    if (!known.includes(name)) throw new InvalidParameterError(`Invalid filter '${name}'`);
  }
  return new Filters(filters);
}

/** Reads the parameter without a check of the filters' names. */
export function readFilters(query: URLSearchParams): ReadonlyMap<string, readonly string[]> {
  const text = query.get("filters") ?? "";
  if (text === "") return new Map();
  const value = parseJson(text) ?? {};
  if (typeof value !== "object" || Array.isArray(value)) {
    throw new InvalidParameterError("invalid filter: expected an object of lists");
  }
  return new Map(Object.entries(value).map(([name, values]) => [name, valuesOf(values ?? [])]));
}

function valuesOf(values: unknown): readonly string[] {
  if (Array.isArray(values) && values.every((value) => typeof value === "string")) return values;
  if (typeof values === "object" && values !== null && !Array.isArray(values)) {
    return Object.entries(values)
      .filter(([, wanted]) => wanted === true)
      .map(([value]) => value);
  }
  throw new InvalidParameterError("invalid filter: expected a list of strings");
}
