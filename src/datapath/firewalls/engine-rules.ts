/** Weft's rules in the Engine's chains and their order, in the format of `iptables -S`. Pure. */
import { BRIDGE_PREFIX } from "../../base/overlay-links.ts";
import { LINK, TASK_LINK_PREFIX } from "../kernel-names.ts";

export const USER_CHAIN = "DOCKER-USER";
/** The rules have no comment. A comment is a match that costs as much per packet as the rule itself. */
export const TARGET = "-j ACCEPT";
/** Bridges of overlay networks. With br_netfilter, frames between their ports pass FORWARD. */
const BRIDGES = `${BRIDGE_PREFIX}+`;
const MESH_LINKS = [LINK, `${TASK_LINK_PREFIX}+`];

const INTO_MESH = MESH_LINKS.map((link) => `-o ${link}`);
const FROM_MESH = MESH_LINKS.map((link) => `-i ${link}`);

/**
 * Without chain and target. Each rule is inserted at the head, so the last one comes first. Packets into the mesh are the
 * most common ones, and each comparison of a link's name is expensive.
 */
const BY_LINKS = [`-i ${BRIDGES} -o ${BRIDGES}`, ...FROM_MESH, ...INTO_MESH];

export const ACCEPT_RULES: readonly string[] = BY_LINKS.map((links) => `${links} ${TARGET}`);
/**
 * When the Engine makes a network, it removes its `-j DOCKER-USER` from FORWARD, and inserts it again with the next run
 * of iptables.
 */
export const WAY_RULES: readonly string[] = BY_LINKS.map((links) => `${links} -j ${USER_CHAIN}`);

/** The accept rules that also match the packets of `returnRules`. */
const AFTER_RETURNS = inChain(
  USER_CHAIN,
  FROM_MESH.map((links) => `${links} ${TARGET}`),
);

/**
 * Rules that pass packets from Weft's links to the Engine's bridges on to the Engine's own rules. Without them, a task
 * could reach every port of every container on its host, with Engines up to 28.1.
 */
export function returnRules(bridges: ReadonlySet<string>): readonly string[] {
  return [...bridges].flatMap((bridge) =>
    FROM_MESH.map((from) => `${from} -o ${bridge} -j RETURN`),
  );
}

const RETURN_RULE = new RegExp(
  `^${USER_CHAIN} -i (${LINK}|${TASK_LINK_PREFIX}\\+) -o \\S+ -j RETURN$`,
);

/** Whether the rule is from `returnRules`, also for a removed bridge. */
export function isReturnRule(rule: string): boolean {
  return RETURN_RULE.test(rule);
}

/**
 * Lines for `iptables-restore` that turn the present rules into the needed ones. Each rule stands after its chain's name.
 * Missing rules are inserted at the head. The return rules are inserted before the first accept rule that would match.
 */
export function repairsOf(rules: readonly string[], needed: readonly string[]): readonly string[] {
  const missing = needed.filter((rule) => !rules.includes(rule) && !isReturnRule(rule));
  const inserts = missing.map((rule) => `-I ${rule}`);
  const repaired = [...missing.toReversed(), ...rules].filter((rule) =>
    rule.startsWith(`${USER_CHAIN} `),
  );
  const [present, wanted] = [rules.filter(isReturnRule), needed.filter(isReturnRule)];
  const isSame = present.length === wanted.length && wanted.every((rule) => present.includes(rule));
  const isInOrder = repaired.findLastIndex(isReturnRule) < firstAccept(repaired);
  if (isSame && (isInOrder || wanted.length === 0)) return inserts;
  const number = firstAccept(repaired.filter((rule) => !isReturnRule(rule))) + 1;
  return [
    ...present.map((rule) => `-D ${rule}`),
    ...inserts,
    ...wanted.map((rule) => `-I ${USER_CHAIN} ${number}${rule.slice(USER_CHAIN.length)}`),
  ];
}

function firstAccept(rules: readonly string[]): number {
  return rules.findIndex((rule) => AFTER_RETURNS.includes(rule));
}

export function inChain(chain: string, rules: readonly string[]): readonly string[] {
  return rules.map((rule) => `${chain} ${rule}`);
}
