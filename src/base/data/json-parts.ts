/** JSON in parts, which commas join to the whole text. A change of one item in a list leaves the other parts as they are. */
export type JsonParts = readonly string[];

/** `items`: the parts of all items. */
export function listParts(items: JsonParts): JsonParts {
  return enclosed("[", items, "]");
}

/** An object with the fields of both arguments. The plain fields share one part. */
export function objectParts(plain: object, parted: Readonly<Record<string, JsonParts>>): JsonParts {
  const head = JSON.stringify(plain).slice(1, -1);
  const fields = Object.entries(parted).flatMap(([name, parts]) =>
    enclosed(`${JSON.stringify(name)}:`, parts, ""),
  );
  return enclosed("{", head === "" ? fields : [head, ...fields], "}");
}

/** An object in which each field has its own part. So has each item or field of such a field. */
export function partsOf(value: object): JsonParts {
  return split(value, 2);
}

function split(value: unknown, depth: number): JsonParts {
  if (depth === 0 || typeof value !== "object" || value === null) return [JSON.stringify(value)];
  if (Array.isArray(value)) return listParts(value.flatMap((item) => split(item, depth - 1)));
  const fields = Object.entries(value).flatMap(([name, field]) =>
    field === undefined ? [] : [[name, split(field, depth - 1)] as const],
  );
  return objectParts({}, Object.fromEntries(fields));
}

function enclosed(open: string, parts: JsonParts, close: string): JsonParts {
  const all = [...parts];
  all[0] = `${open}${all[0] ?? ""}`;
  all[all.length - 1] += close;
  return all;
}
