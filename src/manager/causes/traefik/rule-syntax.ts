/** Parses the rule of a router of Traefik 2 or 3, such as Host(`a.example`) && !PathPrefix(`/api`). Pure. */

export type Rule =
  | Matcher
  | { readonly kind: "!"; readonly rules: readonly [Rule] }
  | { readonly kind: "&&" | "||"; readonly rules: readonly Rule[] };

/** A matcher with one value. Traefik 2's Host(`a`, `b`) becomes two alternatives. */
export interface Matcher {
  readonly kind: "matcher";
  /** In lower case. */
  readonly name: string;
  readonly value: string;
}

/** A rule with more levels of brackets and negations counts as malformed. */
const DEPTH_MAX = 64;
/** Go's syntax. An unclosed text is one token, so that no input is scanned twice. */
const TOKEN = /`[^`]*`?|"(?:[^"\\]|\\.)*"?|\w+|&&|\|\||\S/gs;

/** The remaining tokens, with the next one last. */
type Tokens = string[];

/** Undefined for a malformed rule, whose router Traefik ignores too. */
export function parseRule(text: string): Rule | undefined {
  const tokens: Tokens = (text.match(TOKEN) ?? []).toReversed();
  const rule = expression(tokens, 0);
  return tokens.length === 0 ? rule : undefined;
}

export function matchersOf(rule: Rule): readonly Matcher[] {
  return rule.kind === "matcher" ? [rule] : rule.rules.flatMap(matchersOf);
}

function expression(tokens: Tokens, depth: number): Rule | undefined {
  return joined(tokens, "||", () => joined(tokens, "&&", () => operand(tokens, depth)));
}

function joined(tokens: Tokens, kind: "&&" | "||", next: () => Rule | undefined): Rule | undefined {
  const rules: Rule[] = [];
  do {
    const rule = next();
    if (rule === undefined) return undefined;
    rules.push(rule);
  } while (take(tokens, kind));
  return rules.length === 1 ? rules[0] : { kind, rules };
}

function operand(tokens: Tokens, depth: number): Rule | undefined {
  if (depth > DEPTH_MAX) return undefined;
  if (take(tokens, "!")) {
    const rule = operand(tokens, depth + 1);
    return rule && { kind: "!", rules: [rule] };
  }
  const rule = take(tokens, "(") ? expression(tokens, depth + 1) : call(tokens);
  return take(tokens, ")") ? rule : undefined;
}

/** Leaves the closing bracket. A comma may follow the last value. */
function call(tokens: Tokens): Rule | undefined {
  const name = tokens.pop()?.toLowerCase() ?? "";
  if (!/^[a-z]+$/.test(name) || !take(tokens, "(")) return undefined;
  const rules: Matcher[] = [];
  do {
    const text = tokens.pop() ?? "";
    if (!/^["`]/.test(text)) return undefined;
    const inner = text.slice(1, -1);
    const value = text.startsWith("`") ? inner : inner.replaceAll(/\\(.)/gs, "$1");
    rules.push({ kind: "matcher", name, value });
  } while (take(tokens, ",") && tokens.at(-1) !== ")");
  return rules.length === 1 ? rules[0] : { kind: "||", rules };
}

function take(tokens: Tokens, token: string): boolean {
  const isNext = tokens.at(-1) === token;
  if (isNext) tokens.pop();
  return isNext;
}
