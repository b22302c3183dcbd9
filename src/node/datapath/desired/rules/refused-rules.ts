/**
 * Leaves out or simplifies rules that this host's kernel or nftables refuses, until the daemon restarts. The kernel
 * accepts a transaction as a whole, so one refused rule would cost the mesh.
 */
import { NftError } from "../../../../kernel/nft/nft.ts";
import { type Refusal, refusalsOf } from "../../../../kernel/nft/refusals.ts";
import {
  type Chain,
  type Rule,
  type Ruleset,
  rule,
  type Table,
} from "../../../../kernel/nft/ruleset.ts";

/** With more refusals the transaction fails as a whole, since single rules cannot be the cause. */
const REFUSED_MAX = 32;

const ADD_RULE = /^add rule (\S+ \S+) (\S+) (.+) comment "[^"]*"$/;
const ADD_TIMEOUT = /^add ct timeout (\S+ \S+) (\S+) /;

/**
 * Parts that may be missing in a rule. Without the lookup in its networks, a limited port is closed to all clients, so
 * a limit never fails open. Without `ct timeout`, connections have the host's timeouts.
 */
const DISPENSABLE = [
  / (?:ip protocol|ip6 nexthdr) \. th dport \. ip6? [sd]addr != @\w+/,
  /ct timeout set "\w+" ?/,
];

/** Rules that the mesh hardly misses, with the effect of their absence. Ordinary hosts lack some of them for good. */
const MINOR: readonly (readonly [rule: RegExp, effect: string])[] = [
  [/ led_tcp6?$|ct timeout set/, "forwarded connections have the host's timeouts in conntrack"],
  [/ log group /, "clients that wait for a starting task have to retransmit"],
  [/ ct event set /, "conntrack reports more events than Weft needs"],
];

export class RefusedRules {
  /** Reason by rule, as "inet weft nat_output TEXT". */
  readonly #rules = new Map<string, string>();
  /** Reason by object, as "inet weft led_tcp". */
  readonly #timeouts = new Map<string, string>();

  /** The refusals that may break the mesh, each as a sentence. */
  get problems(): readonly string[] {
    return this.#all
      .filter(([what]) => effectOf(what) === undefined)
      .map(([what, reason]) => `nftables refuses a rule on this host (${reason}): ${what}`);
  }

  /** The effects of the other refusals, each once. */
  get minorEffects(): readonly string[] {
    return [...new Set(this.#all.flatMap(([what]) => effectOf(what) ?? []))];
  }

  get #all(): readonly (readonly [what: string, reason: string])[] {
    return [...this.#rules, ...this.#timeouts];
  }

  /** Whether the error names refused commands that are new and not essential. */
  note(error: unknown): boolean {
    if (!(error instanceof NftError)) return false;
    const refusals = refusalsOf(error.transaction, error.stderr);
    // Rules with a refused timeout are refused too.
    if (refusals.map((refusal) => this.#noteTimeout(refusal)).includes(true)) return true;
    if (this.#rules.size + refusals.length > REFUSED_MAX) return false;
    return refusals.map((refusal) => this.#noteRule(refusal)).includes(true);
  }

  /** The ruleset without what this host refuses. */
  without(ruleset: Ruleset): Ruleset {
    if (this.#rules.size + this.#timeouts.size === 0) return ruleset;
    return new Map([...ruleset].map(([name, table]) => [name, this.#tableWithout(name, table)]));
  }

  #noteTimeout({ command, reason }: Refusal): boolean {
    const [, table, name] = ADD_TIMEOUT.exec(command) ?? [];
    return name !== undefined && isNew(this.#timeouts, `${table} ${name}`, reason);
  }

  #noteRule({ command, reason }: Refusal): boolean {
    const [, table, chain, text] = ADD_RULE.exec(command) ?? [];
    return text !== undefined && isNew(this.#rules, `${table} ${chain} ${text}`, reason);
  }

  #tableWithout(table: string, { chains, sets }: Table): Table {
    return {
      chains: new Map(
        [...chains].map(([name, chain]) => [name, this.#chainWithout(`${table} ${name}`, chain)]),
      ),
      sets: new Map([...sets].filter(([name]) => !this.#timeouts.has(`${table} ${name}`))),
    };
  }

  #chainWithout(chain: string, { rules, ...rest }: Chain): Chain {
    return { ...rest, rules: rules.flatMap((one) => this.#accepted(chain, one.text) ?? []) };
  }

  /** The rule in its fullest accepted form. Undefined if all forms are refused. */
  #accepted(chain: string, text: string): Rule | undefined {
    if (!this.#isRefused(chain, text)) return rule(text);
    const part = DISPENSABLE.find((one) => one.test(text));
    const rest = part && text.replace(part, "").trim();
    return rest === undefined || rest === "" ? undefined : this.#accepted(chain, rest);
  }

  #isRefused(chain: string, text: string): boolean {
    if (this.#rules.has(`${chain} ${text}`)) return true;
    const timeout = /ct timeout set "(\w+)"/.exec(text)?.[1];
    const table = chain.slice(0, chain.lastIndexOf(" "));
    return timeout !== undefined && this.#timeouts.has(`${table} ${timeout}`);
  }
}

function effectOf(what: string): string | undefined {
  return MINOR.find(([pattern]) => pattern.test(what))?.[1];
}

function isNew(known: Map<string, string>, what: string, reason: string): boolean {
  const isNewOne = !known.has(what);
  known.set(what, reason);
  return isNewOne;
}
