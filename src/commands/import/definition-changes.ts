/** Compares a copied definition with the one in Weft, so that a repeated copy names what has changed since. Pure. */
import { type Json, listOf, recordOf } from "../../base/data/decode.ts";

/** Parts that a message names. It counts the others. */
const NAMED_MAX = 3;

/** The parts that differ, as "ContainerSpec.Image". Undefined if none does. */
export function definitionChanges(copied: Json, here: Json): string | undefined {
  const parts = differing(copied, here, "");
  const named = parts.slice(0, NAMED_MAX).join(", ");
  const more = parts.length - NAMED_MAX;
  if (parts.length === 0) return undefined;
  return more > 0 ? `${named} and ${more} more` : named;
}

function differing(a: unknown, b: unknown, path: string): readonly string[] {
  if (isEmpty(a) && isEmpty(b)) return [];
  if (Array.isArray(a) && Array.isArray(b) && a.length === b.length) {
    return a.some((each, at) => differing(each, b[at], path).length > 0) ? [path] : [];
  }
  if (isObject(a) && isObject(b)) {
    const keys = new Set([...Object.keys(a), ...Object.keys(b)]);
    return [...keys].flatMap((key) =>
      differing(a[key], b[key], path === "" ? key : `${path}.${key}`),
    );
  }
  // An absent object may be one whose fields are all empty.
  if (isObject(a ?? {}) && isObject(b ?? {})) return differing(a ?? {}, b ?? {}, path);
  return a === b ? [] : [path];
}

/** Whether a value is empty. Some versions of the Engine leave out empty fields, and others do not. */
function isEmpty(value: unknown): boolean {
  if (value === undefined || value === null || value === "" || value === 0 || value === false) {
    return true;
  }
  return typeof value === "object" && Object.values(value).every(isEmpty);
}

function isObject(value: unknown): value is Json {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/**
 * A service's definition with names in place of IDs, which differ between clusters, and without what only one of the
 * clusters needs.
 */
export function comparable(spec: Json, networks: ReadonlyMap<unknown, unknown>): Json {
  const { Labels, TaskTemplate, ...rest } = spec;
  const task = recordOf(TaskTemplate);
  const container = recordOf(task["ContainerSpec"]);
  const withoutID = (list: unknown, key: string) =>
    listOf(list).map((each) => {
      const { [key]: _, ...reference } = recordOf(each);
      return reference;
    });
  return {
    ...rest,
    Labels: Object.fromEntries(
      Object.entries(recordOf(Labels)).filter(([label]) => !label.startsWith("weft.")),
    ),
    TaskTemplate: {
      ...task,
      ContainerSpec: {
        ...container,
        Secrets: withoutID(container["Secrets"], "SecretID"),
        Configs: withoutID(container["Configs"], "ConfigID"),
      },
      Networks: listOf(task["Networks"]).map((each) => {
        const { Target, ...attachment } = recordOf(each);
        return { ...attachment, Target: networks.get(Target) ?? Target };
      }),
    },
  };
}
