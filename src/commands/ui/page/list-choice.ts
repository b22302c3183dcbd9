/** The search, filter, order and folded stacks of the list of services, and their form in the address. Pure. */

export const SHOWN = ["all", "with problems", "updating"] as const;
export const SORTS = [
  "name",
  "restarts",
  "CPU",
  "memory",
  "connections",
  "traffic",
  "tasks",
] as const;

export interface ListChoice {
  readonly text: string;
  readonly shown: (typeof SHOWN)[number];
  readonly sort: (typeof SORTS)[number];
  /** The stacks whose services are hidden. */
  readonly folded: readonly string[];
}

/** An unknown value counts as the default. */
export function choiceOf(search: string): ListChoice {
  const query = new URLSearchParams(search);
  return {
    text: query.get("search") ?? "",
    shown: SHOWN.find((word) => word === query.get("show")) ?? "all",
    sort: SORTS.find((word) => word === query.get("sort")) ?? "name",
    folded: query.getAll("fold"),
  };
}

/** Leaves out the defaults. */
export function queryOf({ text, shown, sort, folded }: ListChoice): string {
  const query = new URLSearchParams();
  if (text !== "") query.set("search", text);
  if (shown !== "all") query.set("show", shown);
  if (sort !== "name") query.set("sort", sort);
  for (const stack of folded) query.append("fold", stack);
  return query.size === 0 ? "" : `?${query.toString()}`;
}

export function isNarrowed({ text, shown }: ListChoice): boolean {
  return text.trim() !== "" || shown !== "all";
}

/** A search or filter shows all that it finds. */
export function isFolded(stack: string, choice: ListChoice): boolean {
  return !isNarrowed(choice) && choice.folded.includes(stack);
}
