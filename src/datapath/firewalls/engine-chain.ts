/** Reads chains that iptables has made in nftables from nft's JSON listing (libnftables-json(5)), and spells their rules as iptables does. */
import {
  isObject,
  type JsonObject,
  numberOf,
  objectOf,
  objectsOf,
  stringOf,
} from "../tool-json.ts";

export interface FilterChain {
  /** Undefined for a chain without a hook. */
  readonly policy: string | undefined;
  /** In the format of `iptables -S` without the chain. Empty for a rule that matches more than links or a mark. */
  readonly rules: readonly string[];
  /** Outgoing links that any rule matches. */
  readonly outputs: readonly string[];
}

const NO_CHAIN: FilterChain = { policy: undefined, rules: [], outputs: [] };

/** The listing's chains by name. */
export function decodeChains(listing: unknown): ReadonlyMap<string, FilterChain> {
  const objects = isObject(listing) ? objectsOf(listing["nftables"], "nft's listing") : [];
  const chains = new Map<string, FilterChain>();
  for (const object of objects) {
    const chain = objectOf(object, "chain");
    if (chain === undefined) continue;
    chains.set(stringOf(chain, "name") ?? "", { ...NO_CHAIN, policy: stringOf(chain, "policy") });
  }
  for (const object of objects) {
    const rule = objectOf(object, "rule");
    if (rule === undefined) continue;
    const name = stringOf(rule, "chain") ?? "";
    const { rules, outputs, policy } = chains.get(name) ?? NO_CHAIN;
    const expressions = objectsOf(rule["expr"] ?? [], "a rule");
    chains.set(name, {
      policy,
      rules: [...rules, ruleOf(expressions) ?? ""],
      outputs: [...outputs, ...expressions.flatMap(outputOf)],
    });
  }
  return chains;
}

/** The only chain of a listing. A missing chain has no policy and no rules. */
export function decodeChain(listing: unknown): FilterChain {
  const [chain = NO_CHAIN] = decodeChains(listing).values();
  return chain;
}

/** Options of iptables by nftables' keys. */
const OPTIONS: Readonly<Record<string, string>> = { iifname: "-i", oifname: "-o" };

function ruleOf(expressions: readonly JsonObject[]): string | undefined {
  const [last = {}, ...links] = expressions.filter((one) => !("counter" in one)).toReversed();
  const target = targetOf(last);
  const words = links.toReversed().map((one) => {
    const match = objectOf(one, "match");
    return linkOf(match) ?? markOf(match);
  });
  if (target === undefined || words.includes(undefined)) return undefined;
  return [...words, `-j ${target}`].join(" ");
}

function targetOf(statement: JsonObject): string | undefined {
  if ("accept" in statement) return "ACCEPT";
  if ("return" in statement) return "RETURN";
  return stringOf(objectOf(statement, "jump") ?? {}, "target");
}

/** The outgoing link that the expression matches, if any. */
function outputOf(expression: JsonObject): readonly string[] {
  const [option, link] = linkOf(objectOf(expression, "match"))?.split(" ") ?? [];
  return option === OPTIONS["oifname"] && link !== undefined ? [link] : [];
}

/** Matches packets whose mark has all of these bits. */
export function withMark(bits: number): string {
  const text = `0x${bits.toString(16)}`;
  return `-m mark --mark ${text}/${text}`;
}

function markOf(match: JsonObject | undefined): string | undefined {
  if (match === undefined || stringOf(match, "op") !== "==") return undefined;
  const masked = objectOf(match, "left")?.["&"];
  const bits = numberOf(match, "right");
  if (bits === undefined || !Array.isArray(masked) || masked[1] !== bits) return undefined;
  const isMark = isObject(masked[0]) && objectOf(masked[0], "meta")?.["key"] === "mark";
  return isMark ? withMark(bits) : undefined;
}

function linkOf(match: JsonObject | undefined): string | undefined {
  if (match === undefined || stringOf(match, "op") !== "==") return undefined;
  const key = stringOf(objectOf(objectOf(match, "left") ?? {}, "meta") ?? {}, "key");
  const option = OPTIONS[key ?? ""];
  const link = stringOf(match, "right");
  return option && link && `${option} ${link.replace(/\*$/, "+")}`;
}
