/**
 * Rules that distribute new connections over endpoints. Published ports and virtual IPs use the same ones.
 *
 * One rule chooses the number of an endpoint, and the next one looks it up in a map, together with the service. nftables
 * before 1.0.3 accepts no computed number in such a key, but any field of the packet. So the number passes through the
 * priority of the connection's first packet. Weft's bits of the mark cannot carry it, because nftables cannot combine
 * it with the bits of other programs.
 */
import { type Family, suffixOf } from "../../../../kernel/nft/family.ts";
import { type ElementSet, setOf } from "../../../../kernel/nft/ruleset.ts";

export interface Balance {
  readonly family: Family;
  /** The packet's property that selects the service, as `tcp dport` or `ip daddr`. */
  readonly key: string;
  /** The map of the endpoints, by key and `choiceOf`. */
  readonly map: string;
  /** Whether the endpoints have a port besides their address. */
  readonly hasPorts: boolean;
  /** The packet's property that selects the endpoint, as `ip saddr . tcp sport`. Random when absent. */
  readonly by?: string;
  /** Matches a connection that an endpoint has just refused. */
  readonly afterRefusal?: string;
}

/** The priority that stands for the first endpoint. It is a class of tc whose queue, 9338, is unlikely to exist. */
export const FIRST_CHOICE = 0x9338_0000;
/** Equal on all nodes, so that each can compute the others' choices. */
const SEED = "0x77656674";
/** With the same seed, the canary would take its share from the first endpoints alone. */
const CANARY_SEED = "0x63616e61";

/** The number of an endpoint as a priority, in the spelling of nftables: "9338:a" for 10. */
export function choiceOf(number: number): string {
  return classOf(FIRST_CHOICE + number);
}

/** A priority in the spelling of nftables. */
export function classOf(priority: number): string {
  return `${(priority >>> 16).toString(16)}:${(priority & 0xffff).toString(16)}`;
}

/** The reverse of `classOf`. */
export function priorityOf(text: string): number {
  const [major = 0, minor = 0] = text.split(":").map((half) => Number.parseInt(half, 16));
  return major * 0x1_0000 + minor;
}

/** A choice among the endpoints with the numbers below `count`. A canary has the next number. */
export interface Chooser {
  readonly count: number;
  /** From 1 to 100. */
  readonly canaryPercent?: number | undefined;
}

/** As "one_of_3" or "one_of_3_canary_5". Services with the same chooser share its chain. */
export function chooserName({ count, canaryPercent }: Chooser): string {
  return `one_of_${count}${canaryPercent === undefined ? "" : `_canary_${canaryPercent}`}`;
}

/** Undefined unless the text ends with a chooser's name. */
export function parseChooserName(text: string): Chooser | undefined {
  const [, count, percent] = /one_of_(\d{1,5})(?:_canary_(\d{1,3}))?$/.exec(text) ?? [];
  if (count === undefined) return undefined;
  return {
    count: Number(count),
    canaryPercent: percent === undefined ? undefined : Number(percent),
  };
}

/** The rules of a chooser. The chain `next` has the rules of `toChosen`. */
export function oneOf(balance: Balance, chooser: Chooser, next: string): string[] {
  return [...secondChoice(balance, chooser, next), ...firstChoice(balance, chooser, next)];
}

/**
 * A refused connection gets the next endpoint, and the first one follows the last one. The canary gets no such connection,
 * because it may have refused it. An only endpoint is followed by a spare one, if the map has any.
 */
function secondChoice(
  { by, afterRefusal }: Balance,
  { count, canaryPercent }: Chooser,
  next: string,
): string[] {
  if (afterRefusal === undefined) return [];
  const spare = choiceOf(canaryPercent === undefined ? 1 : 2);
  if (count === 1) return [`${afterRefusal} meta priority set ${spare} goto ${next}`];
  if (by === undefined) return [];
  const hash = `jhash ${by} mod ${count} seed ${SEED}`;
  const following = `${hash} <= ${count - 2} meta priority set ${hash} offset ${FIRST_CHOICE + 1}`;
  return [following, `meta priority set ${choiceOf(0)}`].map(
    (choice) => `${afterRefusal} ${choice} goto ${next}`,
  );
}

function firstChoice({ by }: Balance, { count, canaryPercent }: Chooser, next: string): string[] {
  const below = (limit: number, seed: string) =>
    by === undefined ? `numgen random mod ${limit}` : `jhash ${by} mod ${limit} seed ${seed}`;
  const stable = `meta priority set ${below(count, SEED)} offset ${FIRST_CHOICE} goto ${next}`;
  if (canaryPercent === undefined) return [stable];
  // nftables refuses "< 100".
  const isCanary = `${below(100, CANARY_SEED)} <= ${canaryPercent - 1}`;
  return [`${isCanary} meta priority set ${choiceOf(count)} goto ${next}`, stable];
}

/**
 * Forwards the connection to the chosen endpoint. The last rule always finds the first endpoint. It is for packets
 * that are in the chain while their service shrinks, or that find no spare endpoint.
 */
export function toChosen({ family, key, map, hasPorts }: Balance): string[] {
  const forward = `dnat ${family}${hasPorts ? " addr . port" : ""} to ${key} . meta priority map @${map}`;
  return [forward, `meta priority set ${choiceOf(0)} ${forward}`];
}

/** Removes a choice up to this number from a packet, before a queue of the host could take it for a priority. */
export function forgetChoice(last: number): string {
  return `meta priority ${choiceOf(0)}-${choiceOf(last)} meta priority set none`;
}

export const FORGET_CHOICE = forgetChoice(0xffff);

/** The name of the map from a published port and a choice to an endpoint. */
export function endpointsMap(protocol: string, family: Family = "ip"): string {
  return `${protocol}_choices${suffixOf(family)}`;
}

/** The type of the endpoints' map. The arguments are types of nftables, as `inet_service`. */
export function endpointsType(key: string, target: string): string {
  return `type ${key} . classid : ${target}`;
}

/**
 * Timeouts for forwarded TCP connections, independent of the host's settings:
 *
 * - established: the kernel's default of five days.
 * - close_wait: an hour instead of a minute, because a half-closed connection still transfers data.
 * - close: after a reset by the server, the entry is gone before the client's SYN is repeated. Otherwise the client
 *   would reach the same endpoint.
 */
export const TCP_TIMEOUTS_S = { established: 432_000, closeWait: 3_600, close: 1 } as const;

/**
 * The object with these timeouts, and with one for unanswered SYNs if it is given. Hosts and containers keep an existing
 * object unchanged, so other values need another name.
 */
export function timeoutObject(
  family: Family,
  synSentS?: number,
): [name: string, timeout: ElementSet] {
  const { established, closeWait, close } = TCP_TIMEOUTS_S;
  const opening = synSentS === undefined ? "" : `syn_sent : ${synSentS}, `;
  const type = `protocol tcp; l3proto ${family}; policy = { ${opening}established : ${established}, close_wait : ${closeWait}, close : ${close} }`;
  return [timeoutName(family, synSentS), { kind: "ct timeout", type, elements: new Map() }];
}

/** The statement that applies these timeouts. */
export function setTimeouts(family: Family, synSentS?: number): string {
  return `ct timeout set "${timeoutName(family, synSentS)}"`;
}

/** Open connections refer to the object, and would lose their timeouts if an upgrade changed its name. */
function timeoutName(family: Family, synSentS: number | undefined): string {
  return `${synSentS === undefined ? "led" : `syn${synSentS}`}_tcp${suffixOf(family)}`;
}

/** The answer to a SYN on a closed port has sequence number 0 (RFC 9293 §3.10.7.1). */
export const IS_REFUSAL = "tcp flags & (fin | syn | rst | ack) == (rst | ack) tcp sequence 0";

/**
 * The refusals of the last seconds. If the set is full, further ones pass at once. By default, the kernel walks all
 * buckets every second to find expired elements. An empty set of this size has as many buckets as a full one.
 */
export function recentRefusals(type: string, size: number): ElementSet {
  return setOf(`${type}; flags dynamic,timeout; timeout 10s; gc-interval 30s; size ${size}`, []);
}

/**
 * "Port unreachable" from a task that has stopped reading datagrams. Without it, clients repeat their request instead
 * of giving up, and reach another task by then.
 */
export const PORT_UNREACHABLE: readonly string[] = [
  "icmp type destination-unreachable icmp code port-unreachable",
  "icmpv6 type destination-unreachable icmpv6 code port-unreachable",
];
