/**
 * Weft's rules in iptables, and their positions. Pure.
 *
 * The Docker Engine and ufw set policies to DROP, and an accept in another table does not override that. So Weft
 * accepts its packets in their table, behind the user's rules. Whatever closes a port of `docker run` closes Weft's too.
 */

import { MESH_PROBE_PORT, PROBE_PORT } from "../../../base/net/endpoint-probe.ts";
import { LINK, TASK_LINK_PREFIX } from "../../../shared/mesh/kernel-names.ts";
import { BRIDGE_PREFIX } from "../../../shared/mesh/overlay-links.ts";
import { type FilterTable, USER_CHAIN } from "./filter-table.ts";
import { isSavedInForward, savedRuleDeletions } from "./saved-rules.ts";

const OWN_CHAIN = "WEFT-FORWARD";
const FORWARD = "FORWARD";
const INPUT = "INPUT";
const OUTPUT = "OUTPUT";
const JUMP = `-j ${OWN_CHAIN}`;

const MESH_LINKS = [`${TASK_LINK_PREFIX}+`, LINK];
const INTO_MESH = MESH_LINKS.map((link) => `-o ${link}`);
const FROM_MESH = MESH_LINKS.map((link) => `-i ${link}`);
const IN_OVERLAY = `-i ${BRIDGE_PREFIX}+ -o ${BRIDGE_PREFIX}+`;
/**
 * With br_netfilter, frames between the containers of an overlay network pass FORWARD. No client from outside sends
 * them, and Docker Swarm hides them from the host's rules. So this rule alone precedes the user's.
 */
const ACCEPT_FRAMES = `${IN_OVERLAY} -j ACCEPT`;

/** A difference between a table and Weft's rules. */
export interface Lack {
  readonly chain: string;
  readonly rule: string;
}

export interface TableRepair {
  /** For `iptables-restore`. */
  readonly lines: readonly string[];
  /** Without rules that follow the Engine's bridges or the user's rules. */
  readonly lacks: readonly Lack[];
}

/** `relayedFlag`: the mark's bit for IPv6 clients that the keeper relays. */
export function repairOf(table: FilterTable, relayedFlag: number): TableRepair {
  const repairs = [
    ...forwardRepairs(table),
    acceptIfClosed(table, INPUT, acceptIncoming(table, relayedFlag)),
    ...(table.isIPv6 ? [] : [acceptIfClosed(table, OUTPUT, ACCEPT_OWN_PROBES)]),
  ];
  return {
    lines: repairs.flatMap(({ lines }) => lines),
    lacks: repairs.flatMap(({ lacks }) => lacks),
  };
}

/** A rule that is there stays, so that it is in place when the firewall closes again. */
function acceptIfClosed(table: FilterTable, chain: string, own: string): TableRepair {
  const rules = rulesOf(table, chain);
  // For IPv6 only the policy counts, as for the mark that the rule accepts (`dropsInput6`).
  const isClosed =
    table.chains.get(chain)?.drops === true ||
    (!table.isIPv6 && rules.some((rule) => FOR_THE_REST.test(rule) && REFUSES.test(rule)));
  return isClosed || rules.includes(own) ? placed(chain, rules, own) : NO_REPAIR;
}

/** The missing rules for forwarded packets. */
export function forwardLacks(table: FilterTable): readonly Lack[] {
  return forwardRepairs(table).flatMap(({ lacks }) => lacks);
}

/** Lines for `iptables-restore` that remove Weft's rules, including duplicates. */
export function removalOf(table: FilterTable, relayedFlag: number): readonly string[] {
  return [
    ...savedRuleDeletions(table),
    ...deletions(table, USER_CHAIN, (rule) => rule === ACCEPT_FRAMES),
    ...deletions(table, FORWARD, (rule) => rule === JUMP),
    ...deletions(table, INPUT, (rule) => rule === acceptIncoming(table, relayedFlag)),
    ...deletions(table, OUTPUT, (rule) => rule === ACCEPT_OWN_PROBES),
    ...(table.chains.has(OWN_CHAIN) ? [`-F ${OWN_CHAIN}`, `-X ${OWN_CHAIN}`] : []),
  ];
}

/** Whether the table drops incoming IPv6 packets that no rule accepts, as ufw does. */
export function dropsInput6({ isIPv6, chains }: FilterTable): boolean {
  return isIPv6 && chains.get(INPUT)?.drops === true;
}

/** Whether the table drops forwarded IPv4 packets, although no Engine uses it. Weft leaves such a policy alone. */
export function dropsWithoutEngine({ isIPv6, chains }: FilterTable): boolean {
  return !isIPv6 && chains.get(FORWARD)?.drops === true && !hasEngine(chains);
}

/** A starting Engine makes its own chain and sets the policy at once. DOCKER-USER follows after it has loaded all containers. */
function hasEngine(chains: FilterTable["chains"]): boolean {
  return chains.has(USER_CHAIN) || chains.has("DOCKER");
}

/** Many Engines have no chains for IPv6. Rules stay while ufw is disabled, so that its next start loses no packet. */
export function needsForward(table: FilterTable): boolean {
  const { isIPv6, chains } = table;
  if (isIPv6 ? chains.has(USER_CHAIN) : hasEngine(chains)) return true;
  const hasOwn = chains.has(OWN_CHAIN) || rulesOf(table, FORWARD).some(isSavedInForward);
  return isIPv6 && (hasOwn || chains.get(FORWARD)?.drops === true);
}

function forwardRepairs(table: FilterTable): readonly TableRepair[] {
  if (!needsForward(table)) return [];
  const forward = rulesOf(table, FORWARD).filter((rule) => !isSavedInForward(rule));
  return [
    ownChainRepair(table),
    { lines: savedRuleDeletions(table), lacks: [] },
    placed(FORWARD, forward, JUMP),
    framesRepair(table),
  ];
}

function ownChainRepair(table: FilterTable): TableRepair {
  const [present, wanted] = [rulesOf(table, OWN_CHAIN), ownRules(table)];
  if (present.join("\n") === wanted.join("\n")) return NO_REPAIR;
  const missing = wanted.filter((rule) => !present.includes(rule) && !rule.endsWith(RETURN));
  return {
    // The first line makes the chain, or empties it.
    lines: [`:${OWN_CHAIN} - [0:0]`, ...wanted.map((rule) => `-A ${OWN_CHAIN} ${rule}`)],
    lacks: missing.map((rule) => ({ chain: OWN_CHAIN, rule })),
  };
}

const RETURN = "-j RETURN";

/**
 * The chain asks DOCKER-USER itself before it accepts. The Engine's jump to DOCKER-USER is missing for a moment when it
 * starts or makes a network, and for good after `iptables -F FORWARD`.
 *
 * The Engine alone decides about packets to its bridges. Otherwise a task could reach every port of every container on
 * its host, with Engines up to 28.1.
 */
function ownRules(table: FilterTable): readonly string[] {
  const targets = table.chains.has(USER_CHAIN) ? [USER_CHAIN, "ACCEPT"] : ["ACCEPT"];
  const accept = (links: string) => targets.map((target) => `${links} -j ${target}`);
  return [
    ...INTO_MESH.flatMap(accept),
    ACCEPT_FRAMES,
    ...engineBridges(table).map((bridge) => `-o ${bridge} ${RETURN}`),
    ...FROM_MESH.flatMap(accept),
  ];
}

/** Each Engine since 20.10 has chains with rules for every bridge. Their names depend on the version. */
function engineBridges({ chains }: FilterTable): readonly string[] {
  const rules = [...chains].flatMap(([name, chain]) =>
    name.startsWith("DOCKER-") && name !== USER_CHAIN ? chain.rules : [],
  );
  const bridges = rules.flatMap((rule) => /(?:^|(?<!!) )-o (\S+)/.exec(rule)?.[1] ?? []);
  return [...new Set(bridges)].toSorted();
}

function framesRepair(table: FilterTable): TableRepair {
  if (table.chains.get(USER_CHAIN)?.rules.includes(ACCEPT_FRAMES) !== false) return NO_REPAIR;
  const lines = [`-I ${USER_CHAIN} ${ACCEPT_FRAMES}`];
  return { lines, lacks: [{ chain: USER_CHAIN, rule: ACCEPT_FRAMES }] };
}

const TO_ENGINE = /(?:^| )-j DOCKER(?:-\S+)?$/;
/** A rule for all remaining packets, which stands for the chain's policy. ufw's chains "after" log and reject these. */
const FOR_THE_REST =
  /^(?:-m comment --comment (?:"(?:[^"\\]|\\.)*"|\S+) )?-j (?:(?:DROP|REJECT|LOG|NFLOG)(?: |$)|ufw6?-after-)/;
const REFUSES = /-j (?:DROP|REJECT)(?: |$)/;

/**
 * Puts the rule behind the Engine's last jump, or without one behind all rules of the user. It may stay further down, but
 * not behind a rule for all remaining packets.
 */
function placed(chain: string, rules: readonly string[], own: string): TableRepair {
  const others = rules.filter((rule) => rule !== own);
  const afterEngine = others.findLastIndex((rule) => TO_ENGINE.test(rule)) + 1;
  const rest = others.findIndex((rule, at) => at >= afterEngine && FOR_THE_REST.test(rule));
  const last = rest < 0 ? others.length : rest;
  const first = afterEngine > 0 ? afterEngine : last;
  const copies = rules.filter((rule) => rule === own);
  const at = rules.indexOf(own);
  if (copies.length === 1 && at >= first && at <= last) return NO_REPAIR;
  const add = first === others.length ? `-A ${chain}` : `-I ${chain} ${first + 1}`;
  return {
    lines: [...copies.map(() => `-D ${chain} ${own}`), `${add} ${own}`],
    lacks: copies.length === 0 ? [{ chain, rule: own }] : [],
  };
}

const NO_REPAIR: TableRepair = { lines: [], lacks: [] };

/** The keeper's clients: other nodes that probe it through the tunnel, and the IPv6 clients that it relays. */
function acceptIncoming({ isIPv6 }: FilterTable, flag: number): string {
  if (!isIPv6) return `-i ${LINK} -p tcp -m tcp --dport ${PROBE_PORT} -j ACCEPT`;
  const bits = `0x${flag.toString(16)}`;
  return `-m mark --mark ${bits}/${bits} -j ACCEPT`;
}

/** Without it, this node would take the tasks of each silent daemon for dead. */
const ACCEPT_OWN_PROBES = `-o ${LINK} -p tcp -m tcp --dport ${MESH_PROBE_PORT}:${PROBE_PORT} -j ACCEPT`;

function deletions(table: FilterTable, chain: string, isOwn: (rule: string) => boolean): string[] {
  return rulesOf(table, chain)
    .filter(isOwn)
    .map((rule) => `-D ${chain} ${rule}`);
}

function rulesOf({ chains }: FilterTable, chain: string): readonly string[] {
  return chains.get(chain)?.rules ?? [];
}
