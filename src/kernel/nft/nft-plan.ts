/** Computes the transaction between two rulesets. Its size depends on the differences only. */
import { defined } from "../../base/data/defined.ts";
import type { Chain, ElementSet, Ruleset, Table } from "./ruleset.ts";
import { sameBase, sameRules } from "./ruleset.ts";
import type { NftCommand, NftTransaction } from "./transaction.ts";

const EMPTY_TABLE: Table = { chains: new Map(), sets: new Map() };
const EMPTY_CHAIN: Chain = { rules: [] };

/** The commands from `actual` to `desired`. Empty if they are equal. */
export function planTransaction(actual: Ruleset, desired: Ruleset): NftTransaction {
  const commands: NftCommand[] = [];
  for (const table of actual.keys()) {
    if (!desired.has(table)) commands.push({ kind: "table.delete", table });
  }
  for (const [table, wanted] of desired) {
    const found = actual.get(table);
    if (found === undefined) commands.push({ kind: "table.add", table });
    commands.push(...planTable(table, found ?? EMPTY_TABLE, wanted));
  }
  return commands;
}

/** Objects are added before their first reference, and deleted after their last. */
function planTable(table: string, actual: Table, desired: Table): NftCommand[] {
  // In the order of the actual elements: those from the kernel become text only while they are read.
  const outdated = new Map(
    Array.from(actual.sets, ([name, set]) => [name, keysThatDiffer(set, desired.sets.get(name))]),
  );
  return [
    ...addSets(table, actual, desired),
    ...addChains(table, actual, desired),
    ...deleteElements(table, outdated),
    ...changeRules(table, actual, desired),
    ...addElements(table, actual, desired, outdated),
    ...deleteChains(table, actual, desired),
    ...deleteSets(table, actual, desired),
  ];
}

function addSets(table: string, actual: Table, desired: Table): NftCommand[] {
  const commands: NftCommand[] = [];
  for (const [name, { kind, type }] of desired.sets) {
    if (!actual.sets.has(name))
      commands.push({ kind: "set.add", table, name, set: { kind, type } });
  }
  return commands;
}

function deleteSets(table: string, actual: Table, desired: Table): NftCommand[] {
  const commands: NftCommand[] = [];
  for (const [name, { kind }] of actual.sets) {
    if (!desired.sets.has(name)) commands.push({ kind: "set.delete", table, name, set: kind });
  }
  return commands;
}

/** The hook and priority of a base chain cannot be changed. Such a chain is made again in the same transaction. */
function addChains(table: string, actual: Table, desired: Table): NftCommand[] {
  const commands: NftCommand[] = [];
  for (const [name, { base }] of desired.chains) {
    const found = actual.chains.get(name);
    if (found !== undefined && sameBase(found.base, base)) continue;
    if (found !== undefined) {
      commands.push({ kind: "chain.flush", table, name }, { kind: "chain.delete", table, name });
    }
    commands.push({ kind: "chain.add", table, name, ...defined({ base }) });
  }
  return commands;
}

function changeRules(table: string, actual: Table, desired: Table): NftCommand[] {
  const flushes: NftCommand[] = [];
  const rules: NftCommand[] = [];
  for (const [name, wanted] of desired.chains) {
    const found = actual.chains.get(name);
    const kept = found !== undefined && sameBase(found.base, wanted.base) ? found : EMPTY_CHAIN;
    if (sameRules(kept.rules, wanted.rules)) continue;
    if (kept.rules.length > 0) flushes.push({ kind: "chain.flush", table, name });
    for (const rule of wanted.rules) rules.push({ kind: "rule.add", table, chain: name, rule });
  }
  for (const name of actual.chains.keys()) {
    if (!desired.chains.has(name)) flushes.push({ kind: "chain.flush", table, name });
  }
  return [...flushes, ...rules];
}

function deleteChains(table: string, actual: Table, desired: Table): NftCommand[] {
  const commands: NftCommand[] = [];
  for (const name of actual.chains.keys()) {
    if (!desired.chains.has(name)) commands.push({ kind: "chain.delete", table, name });
  }
  return commands;
}

/** `outdated`: for each actual set, the keys of elements that are not desired. */
function deleteElements(
  table: string,
  outdated: ReadonlyMap<string, readonly string[]>,
): NftCommand[] {
  const commands: NftCommand[] = [];
  for (const [name, keys] of outdated) {
    if (keys.length > 0) commands.push({ kind: "elements.delete", table, set: name, keys });
  }
  return commands;
}

function addElements(
  table: string,
  actual: Table,
  desired: Table,
  outdated: ReadonlyMap<string, readonly string[]>,
): NftCommand[] {
  const commands: NftCommand[] = [];
  for (const [name, wanted] of desired.sets) {
    const found = actual.sets.get(name);
    const isEqual =
      found?.elements.size === wanted.elements.size && outdated.get(name)?.length === 0;
    if (isEqual) continue;
    const keys = keysThatDiffer(wanted, found);
    if (keys.length === 0) continue;
    const elements = keys.map((key) => [key, wanted.elements.get(key) ?? ""] as const);
    commands.push({ kind: "elements.add", table, set: name, elements });
  }
  return commands;
}

/** Keys that `other` lacks or has with another value. */
function keysThatDiffer(one: ElementSet, other: ElementSet | undefined): string[] {
  const keys: string[] = [];
  for (const [key, value] of one.elements) {
    if (other?.elements.get(key) !== value) keys.push(key);
  }
  return keys;
}
