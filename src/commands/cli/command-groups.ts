/** Tables of commands whose modules load on use. */
import type { Command, NamedCommand } from "./command.ts";
import { withContextOption } from "./options/context-option.ts";

/** The functions that load commands, by the commands' names. */
export type Loaders = Readonly<Record<string, () => Promise<Command>>>;

/** The groups of commands by their headings in the help, in its order. */
export type CommandGroups = Readonly<Record<string, Loaders>>;

export function loadersOf(groups: CommandGroups): ReadonlyMap<string, () => Promise<Command>> {
  return new Map(Object.values(groups).flatMap(entriesOf));
}

export async function loadGroups(groups: CommandGroups): Promise<readonly NamedCommand[]> {
  return await Promise.all(
    Object.entries(groups).flatMap(([group, loaders]) =>
      entriesOf(loaders).map(async ([name, load]) => [name, await load(), group] as const),
    ),
  );
}

function entriesOf(loaders: Loaders): readonly (readonly [string, () => Promise<Command>])[] {
  return Object.entries(loaders).map(([name, load]) => [
    name,
    () => load().then(withContextOption),
  ]);
}
