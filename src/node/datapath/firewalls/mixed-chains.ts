/**
 * Reads chains of iptables' table from nft's listing. Pure. iptables still changes a chain that has a rule from nft, such
 * as `ct state new reject`, but refuses to list it.
 */
import {
  isObject,
  type JsonObject,
  objectOf,
  objectsOf,
  stringOf,
} from "../../../kernel/system/tool-json.ts";

/** Stands for each part of a rule that Weft's own rules do not have. */
const OTHER = "-m other";
const LINK_FLAGS: Readonly<Record<string, string>> = { iifname: "-i", oifname: "-o" };
const VERDICTS = ["accept", "drop", "return", "reject"];

/** Links and targets are as in `iptables -S`. */
export function chainsOfListing(listing: unknown): ReadonlyMap<string, FilterChain> {
  const items = objectsOf(isObject(listing) ? listing["nftables"] : [], "the table filter");
  const all = (kind: string) => items.map((item) => item[kind]).filter(isObject);
  const chains = new Map<string, { drops: boolean; rules: string[] }>();
  for (const chain of all("chain")) {
    const drops = stringOf(chain, "policy") === "drop";
    chains.set(stringOf(chain, "name") ?? "", { drops, rules: [] });
  }
  for (const rule of all("rule")) {
    const words = objectsOf(rule["expr"], "a rule").flatMap(wordsOf);
    chains.get(stringOf(rule, "chain") ?? "")?.rules.push(words.join(" "));
  }
  return chains;
}

function wordsOf(statement: JsonObject): string[] {
  if ("counter" in statement) return [];
  const verdict = VERDICTS.find((name) => name in statement)?.toUpperCase();
  const target = verdict ?? stringOf(objectOf(statement, "jump") ?? {}, "target");
  if (target !== undefined) return [`-j ${target}`];
  const match = objectOf(statement, "match") ?? {};
  const key = stringOf(objectOf(objectOf(match, "left") ?? {}, "meta") ?? {}, "key");
  const [flag, link] = [LINK_FLAGS[key ?? ""], stringOf(match, "right")];
  if (flag === undefined || link === undefined || stringOf(match, "op") !== "==") return [OTHER];
  return [`${flag} ${link.replace(/\*$/, "+")}`];
}

export interface FilterChain {
  /** Whether the chain's policy is DROP. */
  readonly drops: boolean;
  /** In the format of `iptables -S`, without the chain's name. */
  readonly rules: readonly string[];
}
