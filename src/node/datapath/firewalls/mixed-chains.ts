/**
 * Reads chains of iptables' table from nft's listing. Pure. iptables still changes a chain that has a rule from nft, such
 * as `ct state new reject`, but refuses to list it.
 */
import * as v from "valibot";
import { isRecord, recordOf } from "../../../base/data/decode.ts";
import { decodeListing } from "../../../kernel/nft/listing.ts";

/** Stands for each part of a rule that Weft's own rules do not have. */
const OTHER = "-m other";
const LINK_FLAGS = { iifname: "-i", oifname: "-o" };
const VERDICTS = ["accept", "drop", "return", "reject"];
const jump = v.object({ jump: v.object({ target: v.string() }) });
const linkMatch = v.object({
  match: v.object({
    op: v.literal("=="),
    left: v.object({ meta: v.object({ key: v.picklist(["iifname", "oifname"]) }) }),
    right: v.string(),
  }),
});

/** Links and targets are as in `iptables -S`. */
export function chainsOfListing(listing: unknown): ReadonlyMap<string, FilterChain> {
  const objects = isRecord(listing) ? decodeListing(listing) : [];
  const chains = new Map<string, { drops: boolean; rules: string[] }>();
  for (const { name, policy } of objects.flatMap(({ chain }) => chain ?? [])) {
    chains.set(name, { drops: policy === "drop", rules: [] });
  }
  for (const { chain, expr } of objects.flatMap(({ rule }) => rule ?? [])) {
    chains.get(chain)?.rules.push(expr.flatMap(wordsOf).join(" "));
  }
  return chains;
}

function wordsOf(statement: unknown): string[] {
  const names = Object.keys(recordOf(statement));
  if (names.includes("counter")) return [];
  const verdict = VERDICTS.find((name) => names.includes(name));
  if (verdict !== undefined) return [`-j ${verdict.toUpperCase()}`];
  if (v.is(jump, statement)) return [`-j ${statement.jump.target}`];
  if (!v.is(linkMatch, statement)) return [OTHER];
  const { left, right } = statement.match;
  return [`${LINK_FLAGS[left.meta.key]} ${right.replace(/\*$/, "+")}`];
}

export interface FilterChain {
  /** Whether the chain's policy is DROP. */
  readonly drops: boolean;
  /** In the format of `iptables -S`, without the chain's name. */
  readonly rules: readonly string[];
}
