/**
 * The rules in a container's own network namespace. The container's kernel forwards connections to a virtual IP to a
 * live endpoint, for any protocol and without changing ports. That includes the flows which the container routes for
 * others. The host has no rules for it.
 */

import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import { addressTypeOf, FAMILIES, type Family, suffixOf } from "../../../kernel/nft/family.ts";
import type { Chain, ElementSet, Ruleset, Table } from "../../../kernel/nft/ruleset.ts";
import { baseChain, chain, mapOf, setOf } from "../../../kernel/nft/ruleset.ts";
import { beginsWith } from "../../../kernel/nft/sctp-chunks.ts";
import {
  type Balance,
  type Chooser,
  choiceOf,
  chooserName,
  endpointsType,
  IS_REFUSAL,
  oneOf,
  PORT_UNREACHABLE,
  parseChooserName,
  recentRefusals,
  setTimeouts,
  timeoutObject,
  toChosen,
} from "../desired/rules/balance.ts";
import { LOG_UNANSWERED } from "../desired/rules/chain-parts.ts";
import { PRIORITY } from "../desired/rules/priorities.ts";
import { ANSWER_MARK } from "../tasks/answer-marks.ts";
import { addNote, NOTE_CHAINS, NOTE_FORWARDING, NOTE_SETS } from "./flow-notes.ts";
import { DROP_WAITING, TO_SINK, zoneRules } from "./unserved-datagrams.ts";
import type { VirtualIP } from "./virtual-ips.ts";

export const SANDBOX_TABLE = "inet weft_vip";

/**
 * Conntrack forgets an unanswered SYN after this time. A client that has given up leaves no socket by which to find the
 * entry, and its next connection from that port would go to the same endpoint.
 */
const SYN_SENT_S = 3;
/** A new chain needs libnftables in each container. So the chains for this many numbers of endpoints are made together. */
const CHOOSERS_AT_ONCE = 8;

/**
 * Keeps the chains of `found` that have no canary, since a packet may be in one. `keepsUnanswered`: whether rules may
 * log packets of waiting clients.
 */
export function sandboxRules(
  virtualIPs: readonly VirtualIP[],
  found: Ruleset,
  keepsUnanswered = false,
): Ruleset {
  const sets: (readonly [string, ElementSet])[] = [...NOTE_SETS];
  const unanswered = chain([NO_OLD_CONNECTION, ...(keepsUnanswered ? LOG_UNANSWERED : []), "drop"]);
  const chains: (readonly [string, Chain])[] = [
    ["unanswered", unanswered],
    ["raw_output", baseChain("filter", "output", PRIORITY.raw, zoneRules(keepsUnanswered))],
    ...BASE_CHAINS,
    ...NOTE_CHAINS,
  ];
  for (const family of FAMILIES) {
    const ofFamily = virtualIPs.filter(({ address }) => isOfIPv6(address) === (family === "ip6"));
    sets.push(...setsOf(family, ofFamily));
    const [balance, forwarder] = [balanceOf(family), `${family}_to_chosen`];
    chains.push([
      forwarder,
      chain([`meta l4proto tcp ${setTimeouts(family, SYN_SENT_S)}`, ...toChosen(balance)]),
    ]);
    for (const [name, chooser] of choosersOf(family, ofFamily, found))
      chains.push([name, chain(oneOf(balance, chooser, forwarder))]);
  }
  return new Map([[SANDBOX_TABLE, { sets: new Map(sets), chains: new Map(chains) }]]);
}

/**
 * The present table with the missing chains of the desired one. The rest follows in a second step. During a
 * transaction, a packet may see the new verdict with the old rules, and a new chain has no old rules.
 */
export function withNewChains(found: Ruleset, wanted: Ruleset): Ruleset {
  const before = found.get(SANDBOX_TABLE);
  const after = wanted.get(SANDBOX_TABLE);
  if (before === undefined || after === undefined) return found;
  const added = [...after.chains].filter(([name]) => !before.chains.has(name) && isBalancing(name));
  const needed = [...after.sets].filter(([name]) => !before.sets.has(name));
  const table: Table = {
    sets: new Map([...before.sets, ...needed.map(([name, set]) => [name, emptied(set)] as const)]),
    chains: new Map([...before.chains, ...added]),
  };
  return new Map([[SANDBOX_TABLE, table]]);
}

function emptied(set: ElementSet): ElementSet {
  return { ...set, elements: new Map() };
}

/** The virtual IPs in the rules. */
export function knownOf(rules: Ruleset): readonly string[] {
  return FAMILIES.flatMap((family) => elementsOf(rules, `known${suffixOf(family)}`));
}

/** Virtual IPs without a task, whose next one is starting. */
export function awaitedOf(rules: Ruleset): readonly string[] {
  return FAMILIES.flatMap((family) => elementsOf(rules, `awaited${suffixOf(family)}`));
}

function elementsOf(rules: Ruleset, name: string): string[] {
  return [...(rules.get(SANDBOX_TABLE)?.sets.get(name)?.elements.keys() ?? [])];
}

/**
 * An SCTP peer on another host may have an address of this container too, because each Engine assigns those of its
 * bridge. This container would try that address with a HEARTBEAT, and abort the association itself.
 */
const NOT_TO_ITSELF = `${beginsWith("heartbeat")} fib daddr type local drop`;

/** A client of a published port may have the same address as a virtual IP. */
const TO_MESH_CLIENT = `meta mark ${ANSWER_MARK} accept`;

/** Most packets need no other rule: those of published ports, answers, and packets to live or draining endpoints. */
const USUAL_PACKETS = [
  "ct state untracked accept",
  "ct direction reply accept",
  "ct state new,invalid tcp flags & syn == 0 jump without_entry",
  ...FAMILIES.map((family) => `${family} daddr @reached${suffixOf(family)} accept`),
  TO_MESH_CLIENT,
];

const GUARD = [...USUAL_PACKETS, ...FAMILIES.flatMap(guard)];

/** Only new connections wait for the next task. The woken client of a dead task sends one packet, and needs its reset. */
const NO_OLD_CONNECTION = "tcp flags & syn == 0 goto refuse";

/**
 * For a flow whose entry is about to be deleted. A repeated SYN is balanced again. Datagrams pass until then, because a
 * drop would fail their `sendto`.
 */
const OUTDATED = ["meta l4proto udp accept", "ct state established goto refuse", "drop"];

/**
 * For segments in the middle of a connection that conntrack does not assign to an entry. Conntrack translates no segment
 * outside the window, and TCP would ignore it. Without these rules, it would reset the connection.
 */
function withoutEntry(ip: Family): string[] {
  const suffix = suffixOf(ip);
  return [
    // The container's kernel has found no socket for an endpoint's untranslated segment.
    `ct state invalid tcp flags & (rst | ack) == rst ${ip} daddr @reached${suffix} drop`,
    // A FIN is also invalid when its entry is gone. It is then refused.
    `ct state invalid tcp flags & fin == 0 ${ip} daddr @known${suffix} drop`,
    `${ip} daddr @${lostSet(ip)} goto refuse`,
  ];
}

/** The set of the addresses that have left the container's networks a moment ago. */
export function lostSet(family: Family): string {
  return `lost${suffixOf(family)}`;
}

/** A woken client answers at once. Later ones find the address unreachable. */
const LOST_BOUNDS = "flags timeout; timeout 1m; gc-interval 1m";

const BASE_CHAINS: readonly [string, Chain][] = [
  [
    "nat_output",
    baseChain("nat", "output", PRIORITY.dstnat, [
      NOT_TO_ITSELF,
      TO_MESH_CLIENT,
      ...TO_SINK,
      ...FAMILIES.map(toOneOf),
    ]),
  ],
  ["nat_prerouting", baseChain("nat", "prerouting", PRIORITY.dstnat, FAMILIES.map(toOneOf))],
  ["guard_output", baseChain("filter", "output", PRIORITY.filter, GUARD)],
  ["guard_forward", baseChain("filter", "forward", PRIORITY.filter, [NOTE_FORWARDING, ...GUARD])],
  ["without_entry", chain(FAMILIES.flatMap(withoutEntry))],
  ["outdated", chain(OUTDATED)],
  ["refuse", chain(refuse())],
  // After conntrack, so that the client's next SYN counts as a new connection.
  ["refused_prerouting", baseChain("filter", "prerouting", PRIORITY.mangle, refused())],
  ["first_refusal", chain(FAMILIES.flatMap(keepBack))],
];

function toOneOf(family: Family): string {
  return `${family} daddr vmap @virtual_ips${suffixOf(family)}`;
}

/**
 * Packets that still have a virtual IP as destination found no live endpoint. They are dropped if a task is starting,
 * else refused. Flows from before the virtual IP, and flows to a removed endpoint, are outdated.
 */
function guard(family: Family): string[] {
  const suffix = suffixOf(family);
  return [
    `${family} daddr @known${suffix} ct status confirmed ${addNote("other", family)} goto outdated`,
    `ct state new ${family} daddr @awaited${suffix} goto unanswered`,
    `${family} daddr @known${suffix} jump refuse`,
    `ct direction original ct status dnat ct original ${family} daddr @known${suffix} goto outdated`,
  ];
}

function refuse(): string[] {
  return [
    "meta l4proto tcp reject with tcp reset",
    "meta l4proto udp reject with icmpx type port-unreachable",
    "reject with icmpx type host-unreachable",
  ];
}

/** Refusals by a virtual IP's endpoint. */
function refused(): string[] {
  return [
    `${IS_REFUSAL} ct direction reply ct status dnat jump first_refusal`,
    "meta l4proto tcp accept",
    DROP_WAITING,
    // Errors of the container's own kernel arrive by lo, and pass.
    ...PORT_UNREACHABLE.map((message) => `${message} ct status dnat iifname != "lo" drop`),
  ];
}

/**
 * A task may run shortly before it listens, and after it has stopped listening. So the first refusal is dropped. The
 * client retransmits its SYN within a second, and may reach another endpoint. The second refusal passes.
 */
function keepBack(family: Family): string[] {
  const suffix = suffixOf(family);
  const client = `${family} daddr . tcp dport`;
  return [
    `${client} @refusals${suffix} accept`,
    `ct original ${family} daddr @known${suffix} add @refusals${suffix} { ${client} } drop`,
  ];
}

const REFUSALS_MAX = 4_096;

function setsOf(
  family: Family,
  virtualIPs: readonly VirtualIP[],
): (readonly [string, ElementSet])[] {
  const suffix = suffixOf(family);
  const addressType = addressTypeOf(family);
  const type = `type ${addressType}`;
  const verdicts = virtualIPs
    .filter(({ live }) => live.length > 0)
    .map((one) => [one.address, `goto ${chainOf(family, chooserOf(one))}`] as const);
  const endpoints = virtualIPs.flatMap(({ address, live, chosen = live, spare = [] }) =>
    chosen
      .concat(spare)
      .map((endpoint, index) => [`${address} . ${choiceOf(index)}`, endpoint] as const),
  );
  const known = virtualIPs.map(({ address }) => address);
  const awaited = virtualIPs.filter((one) => one.awaited).map(({ address }) => address);
  const refusing = virtualIPs.flatMap((one) =>
    one.live.length > 0 || one.awaited ? [] : one.address,
  );
  const reached = virtualIPs.flatMap(({ live, draining }) => [...live, ...draining]);
  return [
    [`virtual_ips${suffix}`, mapOf(`${type} : verdict`, verdicts)],
    [balanceOf(family).map, mapOf(endpointsType(addressType, addressType), endpoints)],
    [`known${suffix}`, setOf(type, known)],
    [`awaited${suffix}`, setOf(type, awaited)],
    [`refusing${suffix}`, setOf(type, refusing)],
    [`reached${suffix}`, setOf(type, reached)],
    [lostSet(family), setOf(`${type}; ${LOST_BOUNDS}`, [])],
    [`refusals${suffix}`, recentRefusals(`${type} . inet_service`, REFUSALS_MAX)],
    timeoutObject(family, SYN_SENT_S),
  ];
}

function balanceOf(family: Family): Balance {
  const key = `${family} daddr`;
  const afterRefusal = `${family} saddr . tcp sport @refusals${suffixOf(family)}`;
  return { family, key, map: `choices${suffixOf(family)}`, hasPorts: false, afterRefusal };
}

function chooserOf({ live, chosen = live, canaryPercent }: VirtualIP): Chooser {
  return { count: chosen.length - (canaryPercent === undefined ? 0 : 1), canaryPercent };
}

function chainOf(family: Family, chooser: Chooser): string {
  return `${family}_${chooserName(chooser)}`;
}

function isBalancing(chainName: string): boolean {
  return parseChooserName(chainName) !== undefined || chainName.endsWith("_to_chosen");
}

/** From 1 to 8, from 9 to 16, and so on. */
function choosersAround(count: number): readonly Chooser[] {
  const last = Math.ceil(Math.max(count, 1) / CHOOSERS_AT_ONCE) * CHOOSERS_AT_ONCE;
  return Array.from({ length: CHOOSERS_AT_ONCE }, (_, below) => ({ count: last - below }));
}

/** The choosers that need a chain or keep one, by its name. */
function choosersOf(
  family: Family,
  virtualIPs: readonly VirtualIP[],
  found: Ruleset,
): ReadonlyMap<string, Chooser> {
  const needed = virtualIPs.filter(({ live }) => live.length > 0).map(chooserOf);
  const counts = new Set(virtualIPs.map((one) => chooserOf(one).count));
  needed.push(...[...counts].flatMap(choosersAround));
  const choosers = new Map(needed.map((chooser) => [chainOf(family, chooser), chooser]));
  for (const name of found.get(SANDBOX_TABLE)?.chains.keys() ?? []) {
    const count = parseChooserName(name)?.count;
    if (count !== undefined && name === chainOf(family, { count })) choosers.set(name, { count });
  }
  return choosers;
}
