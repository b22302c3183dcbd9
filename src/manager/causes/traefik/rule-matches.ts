/**
 * Finds the requests that a rule of Traefik matches. Only a pattern's fixed part counts, because an expression that
 * is fast in Go can take exponential time in JavaScript. Pure.
 */
import { onceForEach } from "../../../base/data/memo.ts";
import { type Matcher, matchersOf, type Rule } from "./rule-syntax.ts";

export interface Sample {
  readonly host: string;
  readonly path: string;
  /** No `ClientIP` names the client. */
  readonly isStranger?: true;
}

/** `maybe`: it depends on a pattern, or on another part of the request. */
export type Match = "yes" | "no" | "maybe";

interface Condition {
  readonly kind: "host" | "host-pattern" | "path" | "prefix" | "path-pattern" | "client" | "other";
  /** For a pattern: the end of each host, or the beginning of each path. */
  readonly text: string;
}

const OPPOSITE: Readonly<Record<Match, Match>> = { yes: "no", no: "yes", maybe: "maybe" };

export function matchOf(rule: Rule, sample: Sample): Match {
  if (rule.kind === "matcher") return meets(conditionOf(rule), sample);
  if (rule.kind === "!") return OPPOSITE[matchOf(rule.rules[0], sample)];
  const matches = rule.rules.map((each) => matchOf(each, sample));
  const decisive = rule.kind === "&&" ? "no" : "yes";
  if (matches.includes(decisive)) return decisive;
  return matches.includes("maybe") ? "maybe" : OPPOSITE[decisive];
}

/** The exact names in the rule. */
export function hostsIn(rule: Rule): readonly string[] {
  return textsIn(rule, ["host"]);
}

/** The root, and the paths at which the rule's result may change. */
export function pathsIn(rule: Rule): readonly string[] {
  return [...new Set(["/", ...textsIn(rule, ["path", "prefix", "path-pattern"])])];
}

/** Whether the rule may match a host that it does not name. */
export function hasOtherHosts(rule: Rule): boolean {
  return (
    textsIn(rule, ["host-pattern"]).length > 0 ||
    pathsIn(rule).some((path) => matchOf(rule, { host: "", path }) !== "no")
  );
}

function textsIn(rule: Rule, kinds: readonly Condition["kind"][]): readonly string[] {
  return matchersOf(rule)
    .map(conditionOf)
    .flatMap(({ kind, text }) => (kinds.includes(kind) ? text : []));
}

function meets({ kind, text }: Condition, { host, path, isStranger }: Sample): Match {
  switch (kind) {
    case "host":
      return host === text ? "yes" : "no";
    case "host-pattern":
      return host.endsWith(text) ? "maybe" : "no";
    case "path":
      return path === text ? "yes" : "no";
    case "prefix":
      return path.startsWith(text) ? "yes" : "no";
    case "path-pattern":
      return path.startsWith(text) ? "maybe" : "no";
    case "client":
      return isStranger ? "no" : "maybe";
    case "other":
      return "maybe";
  }
}

const conditionOf = onceForEach(({ name, value }: Matcher): Condition => {
  switch (name) {
    case "host":
    case "hostheader":
    case "hostregexp":
      return hostCondition(value);
    case "path":
    case "pathprefix": {
      // Traefik 2 has patterns such as /users/{id:[0-9]+}.
      const [text = ""] = value.split("{");
      return { kind: text !== value ? "path-pattern" : name === "path" ? "path" : "prefix", text };
    }
    case "pathregexp": {
      const start = hasAlternatives(value) ? undefined : /^\^(\/[\w/-]*)(?![?*{])/.exec(value)?.[1];
      return { kind: "path-pattern", text: start ?? "/" };
    }
    default:
      return { kind: name === "clientip" ? "client" : "other", text: "" };
  }
});

/** Reads a.example.com, {name:.+}.example.com and ^.+\.example\.com$. */
function hostCondition(value: string): Condition {
  const plain = value
    .toLowerCase()
    .replaceAll(/^\^|\$$|\\(?=[.-])/g, "")
    .replace(/\.$/, "");
  const text = hasAlternatives(plain) ? "" : (plain.split(/\\.|[^\w.-]/).at(-1) ?? "");
  return { kind: text === plain ? "host" : "host-pattern", text };
}

/** Whether a "|" outside of simple brackets may give the pattern another beginning or end. */
function hasAlternatives(pattern: string): boolean {
  return pattern.replaceAll(/\([^()]*\)|\{[^{}]*\}/g, "").includes("|");
}
