/** Decodes a table from nft's JSON listing (libnftables-json(5)) into the form that plans compare. */
import * as v from "valibot";
import { present } from "../../base/data/defined.ts";
import { SystemError } from "../../base/errors.ts";
import {
  decodeListing,
  isTimed,
  type ListedChain,
  type ListedObject,
  type ListedRule,
  type ListedSet,
} from "./listing.ts";
import type { BaseChain, Chain, ElementSet, Rule, Table } from "./ruleset.ts";

/** A rule without a comment is not Weft's, and equals none of Weft's. */
const FOREIGN_RULE: Rule = { id: "", text: "" };

/** The forms of a key or value that are objects. An element with a counter or comment has the wrapper `elem`. */
const compound = v.union([
  v.object({ concat: v.array(v.unknown()) }),
  v.object({ prefix: v.object({ addr: v.string(), len: v.number() }) }),
  v.object({ goto: v.object({ target: v.string() }) }),
  v.object({ elem: v.object({ val: v.unknown() }) }),
]);

export function decodeTable(listing: unknown): Table {
  return tableOf(decodeListing(listing));
}

export function tableOf(objects: readonly ListedObject[]): Table {
  const chains = new Map<string, Chain>();
  const sets = new Map<string, ElementSet>();
  for (const { chain, set, map, "ct timeout": timeout, rule } of objects) {
    if (chain !== undefined) chains.set(chain.name, decodeChain(chain));
    else if (set !== undefined) sets.set(set.name, decodeSet(set, "set"));
    else if (map !== undefined) sets.set(map.name, decodeSet(map, "map"));
    else if (timeout !== undefined) sets.set(timeout.name, decodeSet(timeout, "ct timeout"));
    else if (rule !== undefined) addRule(chains, rule);
  }
  return { chains, sets };
}

function decodeChain({ type, hook, prio = 0, policy }: ListedChain): Chain {
  if (hook === undefined) return { rules: [] };
  const base = {
    type: type as BaseChain["type"],
    hook: hook as BaseChain["hook"],
    priority: prio,
    ...present({ drops: policy === "drop" }),
  };
  return { base, rules: [] };
}

function addRule(chains: Map<string, Chain>, { chain: name, comment: id }: ListedRule): void {
  const chain = chains.get(name) ?? { rules: [] };
  const read = id === undefined ? FOREIGN_RULE : { id, text: "" };
  chains.set(name, { ...chain, rules: [...chain.rules, read] });
}

function decodeSet(set: ListedSet, kind: ElementSet["kind"]): ElementSet {
  const elements = new Map<string, string>();
  for (const element of isTimed(set) ? [] : set.elem) {
    if (kind === "set") elements.set(spell(element), "");
    else if (Array.isArray(element)) elements.set(spell(element[0]), spell(element[1]));
  }
  return { type: "", kind, elements };
}

/** A key or value in Weft's spelling: "tcp . 8080", "10.255.0.9", "2", "goto tcp_8080". */
export function spell(value: unknown): string {
  if (typeof value === "string" || typeof value === "number") return `${value}`;
  const { success, output } = v.safeParse(compound, value);
  if (!success) throw new SystemError(`cannot read nft's listing: ${JSON.stringify(value)}`);
  if ("concat" in output) return output.concat.map(spell).join(" . ");
  if ("prefix" in output) return `${output.prefix.addr}/${output.prefix.len}`;
  return "goto" in output ? `goto ${output.goto.target}` : spell(output.elem.val);
}
