/**
 * Runs a packet through the chains of a ruleset in memory, from the text of the rules. It knows only the statements
 * that Weft writes, and throws for others.
 */

import { assert } from "../../../base/assert.ts";
import { addressBytes, isOfIPv6, isWithin } from "../../../base/net/ip-address.ts";
import { jhashMod } from "../../../kernel/nft/jhash.ts";
import type { BaseChain, Ruleset, Table } from "../../../kernel/nft/ruleset.ts";
import { CHUNK_TYPES } from "../../../kernel/nft/sctp-chunks.ts";
import type { TransportProtocol } from "../../../kernel/system/sockets.ts";
import { classOf, priorityOf } from "../desired/rules/balance.ts";

export interface Packet {
  iif: string;
  oif: string;
  source: string;
  destination: string;
  protocol: TransportProtocol;
  port: number;
  nextHop: string;
  etherSource: string;
  priority: number;
  mark: number;
  zone: number;
  direction: "original" | "reply";
  isDNATed: boolean;
  isSNATed: boolean;
}

export type Verdict = "accept" | "drop" | "reject";

/** Properties of the host that rules use. */
export interface Surroundings {
  isLocal(address: string): boolean;
  /** The address of the link that the packet leaves by. */
  masqueradeAs(packet: Packet): string;
  /** A number below n, in place of `jhash`. */
  pick(n: number): number;
  /** Whether the connection is among this percentage that a canary gets. */
  isForCanary(percent: number): boolean;
}

export type Hook = BaseChain["hook"];

/** Runs all chains of the hook in the order of their priority. Changes the packet in place. */
export function runHook(
  ruleset: Ruleset,
  hook: Hook,
  packet: Packet,
  around: Surroundings,
): Verdict {
  const chains = [...ruleset.values()].flatMap((table) =>
    [...table.chains].flatMap(([name, { base }]) =>
      base?.hook === hook ? [{ table, name, base }] : [],
    ),
  );
  chains.sort((a, b) => a.base.priority - b.base.priority);
  for (const { table, name } of chains) {
    const verdict = runChain({ table, packet, around }, name);
    if (verdict !== "accept" && verdict !== "continue") return verdict;
  }
  return "accept";
}

interface Walk {
  readonly table: Table;
  readonly packet: Packet;
  readonly around: Surroundings;
}

/**
 * - `continue`: go on with the next statement.
 * - `next`: the rule does not match.
 * - `return`: go back to the calling chain.
 */
type Step = Verdict | "continue" | "next" | "return";

function runChain(walk: Walk, name: string): Verdict | "continue" {
  const chain = walk.table.chains.get(name);
  assert(chain !== undefined, `no chain ${name}`);
  for (const { text } of chain.rules) {
    const step = runRule(walk, text);
    if (step === "return") return "continue";
    if (step !== "next" && step !== "continue") return step;
  }
  return "continue";
}

function runRule(walk: Walk, text: string): Step {
  let rest = text;
  while (rest !== "") {
    const { step, length } = runStatement(walk, rest);
    if (step !== "continue") return step;
    rest = rest.slice(length).trimStart();
  }
  return "continue";
}

function runStatement(walk: Walk, text: string): { step: Step; length: number } {
  for (const [pattern, run] of STATEMENTS) {
    const found = pattern.exec(text);
    if (found !== null) return { step: run(walk, found.slice(1)), length: found[0].length };
  }
  throw new Error(`cannot read the rule: ${text}`);
}

type Statement = readonly [pattern: RegExp, run: (walk: Walk, words: string[]) => Step];

const matches = (condition: boolean): Step => (condition ? "continue" : "next");

/** Changes the packet and goes on. */
function change(packet: Packet, changes: Partial<Packet>): Step {
  Object.assign(packet, changes);
  return "continue";
}

const STATEMENTS: readonly Statement[] = [
  [
    /^meta nfproto ipv([46])\b/,
    ({ packet }, [version]) => matches(isOfFamily(packet, version === "6" ? "ip6" : "ip")),
  ],
  [
    /^([io])if(?:name)? (!= )?"([^"]+)"/,
    ({ packet }, [which, not, name = ""]) =>
      matches(isNamed(which === "i" ? packet.iif : packet.oif, name) === (not === undefined)),
  ],
  // Simulated packets are tracked.
  [/^ct state untracked\b/, () => "next"],
  [
    /^ip6? ([sd])addr \. rt ip6? nexthop @(\w+)/,
    ({ table, packet: { source, destination, nextHop } }, [which, set]) =>
      matches(has(table, set, `${which === "s" ? source : destination} . ${nextHop}`)),
  ],
  [/^rt ip6 nexthop (\S+)/, ({ packet }, [nextHop]) => matches(packet.nextHop === nextHop)],
  [
    /^ip6? saddr \. ip6? daddr @(\w+)/,
    ({ table, packet }, [set]) =>
      matches(has(table, set, `${packet.source} . ${packet.destination}`)),
  ],
  [
    /^ip6? daddr \. ip6? daddr (!= )?@(\w+)/,
    ({ table, packet: { destination } }, [not, set]) =>
      matches(has(table, set, `${destination} . ${destination}`) === (not === undefined)),
  ],
  [
    /^ip6? daddr \. meta l4proto \. th dport @(\w+)/,
    ({ table, packet }, [set]) =>
      matches(has(table, set, `${packet.destination} . ${portOf(packet)}`)),
  ],
  [
    /^ip daddr \. tcp dport @(\w+)/,
    ({ table, packet: { destination, protocol, port } }, [set]) =>
      matches(protocol === "tcp" && has(table, set, `${destination} . ${port}`)),
  ],
  [/^tcp dport (\d+)/, ({ packet }, [port]) => matches(portOf(packet) === `tcp . ${port}`)],
  // No simulated client has been refused.
  [/^ip6? saddr \. tcp sport \. ip6? daddr \. tcp dport @refusals/, () => "next"],
  // Simulated clients use their own address, and none is the proxy.
  [/^fib saddr \. iif oif missing\b/, () => "next"],
  [/^meta skuid \d+/, () => "next"],
  // Simulated clients send from no published port and no target port, and their answers have an entry.
  [/^(?:ip6? saddr \. )?meta l4proto \. th sport @\w+/, () => "next"],
  [
    /^ip6? ([sd])addr (!= )?([\da-f.:/]+)/,
    ({ packet }, [which, not, cidr = ""]) => {
      const address = which === "s" ? packet.source : packet.destination;
      return matches(isWithin(address, cidr) === (not === undefined));
    },
  ],
  [
    /^ip6 daddr != \{ ([\da-f:/, ]+) \}/,
    ({ packet }, [networks = ""]) =>
      matches(!networks.split(", ").some((one) => isWithin(packet.destination, one))),
  ],
  [
    /^fib ([sd])addr type local\b/,
    ({ packet, around }, [which]) =>
      matches(around.isLocal(which === "s" ? packet.source : packet.destination)),
  ],
  [
    /^(?:ip protocol|ip6 nexthdr) \. th dport \. ip6? ([sd])addr != @(\w+)/,
    ({ table, packet }, [which, set]) => {
      const address = which === "s" ? packet.source : packet.destination;
      const head = `${portOf(packet)} . `;
      const networks = keysOf(table, set).filter((key) => key.startsWith(head));
      return matches(!networks.some((key) => isWithin(address, key.slice(head.length))));
    },
  ],
  [
    /^(?:ip protocol|ip6 nexthdr) \. th dport \. (ip6?) daddr (?:\. ip6? saddr )?(vmap )?@(\w+)/,
    (walk, [family, isMap, set]) => {
      const isNew = walk.packet.direction === "original";
      const key = isNew ? keyAtAddress(walk, set, family === "ip6" ? "ip6" : "ip") : undefined;
      if (key === undefined) return "next";
      return isMap === undefined ? "continue" : goToVerdict(walk, set, key);
    },
  ],
  [
    /^meta priority set (?:ip protocol|ip6 nexthdr) \. th dport \. (ip6?) daddr map @(\w+)/,
    (walk, [family, map]) =>
      setPriority(walk, map, keyAtAddress(walk, map, family === "ip6" ? "ip6" : "ip") ?? ""),
  ],
  [
    /^meta priority set meta l4proto \. meta priority map @(\w+)/,
    (walk, [map]) =>
      setPriority(walk, map, `${walk.packet.protocol} . ${classOf(walk.packet.priority)}`),
  ],
  [
    /^meta priority set meta priority & (\w+:\w+) \| (\w+:\w+)/,
    ({ packet }, [mask = "", bits = ""]) =>
      change(packet, { priority: ((packet.priority & priorityOf(mask)) | priorityOf(bits)) >>> 0 }),
  ],
  [/^meta l4proto \. th dport vmap @(\w+)/, (walk, [set]) => goToService(walk, set)],
  [/^ether saddr vmap @(\w+)/, (walk, [map]) => goToVerdict(walk, map, walk.packet.etherSource)],
  [
    /^meta l4proto \. th dport (!= )?@(\w+)/,
    ({ table, packet }, [not, set]) =>
      matches(has(table, set, portOf(packet)) === (not === undefined)),
  ],
  [
    /^meta l4proto (!= )?(\w+)/,
    ({ packet }, [not, protocol]) =>
      matches((packet.protocol === protocol) === (not === undefined)),
  ],
  [
    /^(?:meta l4proto|ip6 nexthdr) \{ ([\w, ]+) \}/,
    ({ packet }, [protocols = ""]) => matches(protocols.split(", ").includes(packet.protocol)),
  ],
  [
    /^@th,96,8 ([=!])= (\d+)/,
    ({ packet }, [how, chunk]) => {
      // Only the first packets are simulated, and simulated tasks do not refuse.
      const isInit = packet.direction === "original" && chunk === `${CHUNK_TYPES.init}`;
      return matches(isInit === (how === "="));
    },
  ],
  // Only the packets inside the tunnel are simulated.
  [/^udp dport \d+ @th,(?:96,24|64,8) /, () => "next"],
  [/^icmp(v6)? type [\w-]+\b/, () => "next"],
  [/^tcp flags syn\b/, () => "next"],
  [/^ct original zone set (\d+)/, ({ packet }, [zone]) => change(packet, { zone: Number(zone) })],
  [/^ct original zone != 0\b/, ({ packet }) => matches(packet.zone !== 0)],
  [
    /^ct original zone & (\d+) == (\d+)/,
    ({ packet }, [mask, value]) => matches((packet.zone & Number(mask)) === Number(value)),
  ],
  [
    /^ct direction (original|reply)\b/,
    ({ packet }, [direction]) => matches(packet.direction === direction),
  ],
  [/^ct state new(,invalid)?\b/, ({ packet }) => matches(packet.direction === "original")],
  [/^ct state established,related\b/, ({ packet }) => matches(packet.direction === "reply")],
  [/^ct state established\b/, ({ packet }) => matches(packet.direction === "reply")],
  // Assured means that packets have followed the answer. Only the first packets are simulated.
  [/^ct status assured\b/, () => "next"],
  [/^ct status dnat\b/, ({ packet }) => matches(packet.isDNATed)],
  [/^ct status & dnat == 0\b/, ({ packet }) => matches(!packet.isDNATed)],
  [
    /^meta mark set meta mark & (0x\w+) \| (0x\w+)/,
    ({ packet }, [mask, bits]) =>
      change(packet, { mark: ((packet.mark & Number(mask)) | Number(bits)) >>> 0 }),
  ],
  [
    /^meta mark set meta mark ([&|]) (0x\w+)/,
    ({ packet }, [operator, bits]) => {
      const value = Number(bits);
      return change(packet, {
        mark: (operator === "&" ? packet.mark & value : packet.mark | value) >>> 0,
      });
    },
  ],
  [
    /^meta mark & (0x\w+) == (\w+)/,
    ({ packet }, [mask, value]) => matches((packet.mark & Number(mask)) >>> 0 === Number(value)),
  ],
  [
    /^meta priority set jhash [\w .]+ mod (\d+) seed \w+ offset (\d+)/,
    ({ packet, around }, [n, offset]) =>
      change(packet, { priority: Number(offset) + around.pick(Number(n)) }),
  ],
  [
    /^jhash [\w .]+ mod 100 seed \w+ <= (\d+)/,
    ({ around }, [last]) => matches(around.isForCanary(Number(last) + 1)),
  ],
  [
    /^jhash ip6? saddr mod 2 seed (\w+) == 1\b/,
    ({ packet }, [seed]) =>
      matches(jhashMod(addressBytes(packet.source) ?? Buffer.alloc(4), 2, Number(seed)) === 1),
  ],
  [
    /^meta priority set (meta priority \| )?(\w+:\w+)/,
    ({ packet }, [isAdded, value = ""]) =>
      change(packet, { priority: ((isAdded ? packet.priority : 0) | priorityOf(value)) >>> 0 }),
  ],
  [
    /^meta priority set (?:(meta priority)|\w+ dport) map @(\w+)/,
    (walk, [isPriority, map]) =>
      setPriority(walk, map, isPriority ? classOf(walk.packet.priority) : `${walk.packet.port}`),
  ],
  // Queues are not simulated.
  [/^meta priority \S+ meta priority set none/, () => "continue"],
  [/^ct timeout set "\w+"/, () => "continue"],
  [/^ct event set \w+/, () => "continue"],
  // Simulated tasks do not refuse connections.
  [/^tcp flags & \(fin \| syn \| rst \| ack\) == \(rst \| ack\)/, () => "next"],
  [
    /^tcp flags & \(fin \| syn \| rst \| ack\) == syn\b/,
    ({ packet }) => matches(packet.protocol === "tcp" && packet.direction === "original"),
  ],
  [
    /^tcp flags & \(fin \| syn \| rst \| ack\) != syn\b/,
    ({ packet }) => matches(packet.protocol === "tcp" && packet.direction !== "original"),
  ],
  [/^log group \d+/, () => "continue"],
  [/^tcp option maxseg size set rt mtu/, () => "continue"],
  [
    /^dnat ip6? addr \. port to (tcp|udp|sctp) dport \. meta priority map @(\w+)/,
    ({ table, packet }, [protocol, map]) => {
      if (packet.protocol !== protocol) return "next";
      const target = lookUp(table, map, `${packet.port} . ${classOf(packet.priority)}`);
      if (target === undefined) return "next";
      const [destination = "", port] = target.split(" . ");
      change(packet, { destination, port: Number(port), isDNATed: true });
      return "accept";
    },
  ],
  [/^snat ip6? to ([\da-f.:]+)/, ({ packet }, [source = ""]) => translateSource(packet, source)],
  [/^masquerade\b/, ({ packet, around }) => translateSource(packet, around.masqueradeAs(packet))],
  [/^reject with [\w -]+/, () => "reject"],
  [/^jump (\w+)/, (walk, [chain = ""]) => runChain(walk, chain)],
  [/^goto (\w+)/, (walk, [chain = ""]) => leave(runChain(walk, chain))],
  [/^(accept|drop|return)\b/, (_, [verdict]) => verdict as Step],
];

/** Address translation applies to a connection's first packet. */
function translateSource(packet: Packet, source: string): Step {
  if (packet.direction === "original" && !packet.isSNATed) {
    change(packet, { source, isSNATed: true });
  }
  return "accept";
}

function setPriority({ table, packet }: Walk, map: string | undefined, key: string): Step {
  const found = lookUp(table, map, key);
  return found === undefined ? "next" : change(packet, { priority: priorityOf(found) });
}

/** The key with the packet's port, a network of its destination, and one of its source if the set has those. */
function keyAtAddress({ table, packet }: Walk, set: string | undefined, family: "ip" | "ip6") {
  if (!isOfFamily(packet, family)) return undefined;
  const head = `${portOf(packet)} . `;
  return keysOf(table, set).find((key) => {
    if (!key.startsWith(head)) return false;
    const [to = "", from = packet.source] = key.slice(head.length).split(" . ");
    return isWithin(packet.destination, to) && isWithin(packet.source, from);
  });
}

function goToService(walk: Walk, map: string | undefined): Step {
  // NAT chains do not see packets of known connections.
  return walk.packet.direction === "reply" ? "next" : goToVerdict(walk, map, portOf(walk.packet));
}

function goToVerdict(walk: Walk, map: string | undefined, key: string): Step {
  const verdict = lookUp(walk.table, map, key);
  const target = /^goto (\w+)$/.exec(verdict ?? "")?.[1];
  return target === undefined ? "next" : leave(runChain(walk, target));
}

/** After a goto, the calling chain does not continue. */
function leave(verdict: Verdict | "continue"): Step {
  return verdict === "continue" ? "return" : verdict;
}

function portOf(packet: Packet): string {
  return `${packet.protocol} . ${packet.port}`;
}

function isNamed(link: string, pattern: string): boolean {
  return pattern.endsWith("*") ? link.startsWith(pattern.slice(0, -1)) : link === pattern;
}

function keysOf(table: Table, set: string | undefined): string[] {
  const found = table.sets.get(set ?? "");
  assert(found !== undefined, `no set ${set}`);
  return [...found.elements.keys()];
}

function has(table: Table, set: string | undefined, key: string): boolean {
  return lookUp(table, set, key) !== undefined;
}

function lookUp(table: Table, set: string | undefined, key: string): string | undefined {
  const found = table.sets.get(set ?? "");
  assert(found !== undefined, `no set ${set}`);
  return found.elements.get(key);
}

function isOfFamily({ destination }: Packet, family: "ip" | "ip6"): boolean {
  return isOfIPv6(destination) === (family === "ip6");
}
