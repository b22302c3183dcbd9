/** Looks up a question in the sets of names that its client may see. Pure except for the random order. */

import { PORT_MAX } from "../../../base/net/host-port.ts";
import { ipv6OfDigits, isOfIPv6 } from "../../../base/net/ip-address.ts";
import { type Random, randomBelow } from "../../../base/random.ts";
import type { ClientAddresses, Found, NameIndex, Search } from "./name-index.ts";

export interface Question {
  /** The name as in the question, without a trailing dot. */
  readonly name: string;
  /** The record's type, such as "A" or "SRV". */
  readonly type: string;
}

export type AnswerRecord =
  | { readonly type: "A" | "AAAA" | "PTR"; readonly name: string; readonly data: string }
  | {
      readonly type: "SRV";
      readonly name: string;
      readonly data: { readonly target: string; readonly port: number };
    };

/**
 * The result of a lookup. `data`: the name is known, perhaps without records of this type. `nothing`: the name belongs to
 * the cluster and does not exist. `foreign`: another resolver may know it.
 */
export type Lookup =
  | {
      readonly kind: "data";
      readonly answers: readonly AnswerRecord[];
      readonly additionals: readonly AnswerRecord[];
    }
  | { readonly kind: "nothing" }
  | { readonly kind: "foreign" };

export interface SearchScope {
  /** The sets to search, in order of priority. */
  readonly sets: readonly NameIndex[];
  /**
   * Whether the sets are a zone. A zone answers only names with its suffix, and is authoritative for them. Otherwise the
   * sets are a container's networks.
   */
  readonly zone: boolean;
  /** The client's addresses. Absent for clients outside of containers. */
  readonly client?: ClientAddresses;
  /** The client's stack. A name of its services hides all others of that name, also while it has no address. */
  readonly stack?: string | undefined;
}

/** Sorts a container's sets. The networks of the container's own stack come first. Then the alphabet decides, as on Docker. */
export function inSearchOrder(
  sets: readonly NameIndex[],
  stack: string | undefined,
): readonly NameIndex[] {
  const rankOf = ({ frame }: NameIndex) => Number(stack === undefined || frame.stack !== stack);
  return sets.toSorted((a, b) => rankOf(a) - rankOf(b) || (a.suffix < b.suffix ? -1 : 1));
}

const NOTHING_YET: Found = { addresses: [], ports: [], isIdle: false };
type Data = Extract<Lookup, { readonly kind: "data" }>;

const NO_DATA: Data = { kind: "data", answers: [], additionals: [] };
const FOREIGN: Lookup = { kind: "foreign" };
const NOTHING: Lookup = { kind: "nothing" };

export function lookUp(scope: SearchScope, question: Question, random: Random): Lookup {
  const name = question.name.toLowerCase();
  if (question.type === "PTR") {
    const address = addressOfReverse(name);
    if (address !== undefined) return lookUpAddress(scope, question, address);
  }
  const own = scope.stack === undefined ? undefined : lookUpName(scope, question, random);
  const data = own ?? lookUpName({ ...scope, stack: undefined }, question, random);
  if (data !== undefined) return data;
  return scope.zone && scope.sets.some(({ suffix }) => isBelow(name, suffix)) ? NOTHING : FOREIGN;
}

/** Looks up a name. Undefined if no set has the name. With a stack, only the names of its services count. */
function lookUpName(scope: SearchScope, question: Question, random: Random): Data | undefined {
  const name = question.name.toLowerCase();
  let known: Data | undefined;
  let idle: Found | undefined;
  for (const set of scope.sets) {
    const found = findIn(set, name, scope);
    if (found === undefined) continue;
    // Services of other stacks may have the same short name, so only the same service in another network may
    // answer instead.
    if (idle !== undefined && (idle.owner === undefined || found.owner !== idle.owner)) continue;
    const isEmpty = found.addresses.length + found.ports.length === 0;
    const data = isEmpty ? NO_DATA : dataOf(set, question, found, random);
    if (!isEmpty && !found.isIdle) return data;
    if (known === undefined || known === NO_DATA) known = data;
    if (!isEmpty) idle ??= found;
  }
  return known;
}

function findIn(set: NameIndex, name: string, scope: SearchScope): Found | undefined {
  const { zone } = scope;
  const { suffix } = set;
  if (zone && name === suffix) return NOTHING_YET;
  const short = isBelow(name, suffix) ? name.slice(0, -suffix.length - 1) : undefined;
  const inner = short === undefined ? undefined : set.find(short, scope);
  if (!zone) {
    return (
      inner ?? set.find(name, scope) ?? servedIn(set, short, scope) ?? servedIn(set, name, scope)
    );
  }
  if (inner !== undefined) return inner;
  // The service exists, but no task has this port.
  const service = short === undefined ? undefined : /^_[^.]+\._[^.]+\.(.+)$/.exec(short)?.[1];
  return service === undefined || set.find(service) === undefined ? undefined : NOTHING_YET;
}

/**
 * Answers an SRV question such as `_80._tcp.tasks.web` in a network. Any port is accepted, because overlay networks do not
 * restrict ports.
 */
function servedIn(set: NameIndex, name: string | undefined, search: Search): Found | undefined {
  const [, port, host] = /^_(\d{1,5})\._(?:tcp|udp|sctp)\.(.+)$/.exec(name ?? "") ?? [];
  if (host === undefined) return undefined;
  return Number(port) >= 1 && Number(port) <= PORT_MAX
    ? set.findAt(host, Number(port), search)
    : undefined;
}

function isBelow(name: string, suffix: string): boolean {
  return (
    name.endsWith(suffix) && (name.length === suffix.length || name.at(-suffix.length - 1) === ".")
  );
}

function dataOf(set: NameIndex, question: Question, found: Found, random: Random): Data {
  const { name, type } = question;
  if (type === "SRV") return portsOf(set, name, found, random);
  const answers = shuffled(found.addresses, random)
    .map((address) => addressRecord(name, address))
    .filter((record) => type === record.type || type === "ANY");
  return { kind: "data", answers, additionals: [] };
}

/** The SRV records of a name. The answer includes the hosts' addresses, which saves the client further questions. */
function portsOf(set: NameIndex, name: string, found: Found, random: Random): Data {
  const hosts = new Set<string>();
  const answers = shuffled(found.ports, random).map(({ host, port }): AnswerRecord => {
    hosts.add(host);
    return { type: "SRV", name, data: { target: `${host}.${set.suffix}`, port } };
  });
  const additionals = [...hosts].flatMap((host) =>
    (set.find(host)?.addresses ?? []).map((address) =>
      addressRecord(`${host}.${set.suffix}`, address),
    ),
  );
  return { kind: "data", answers, additionals };
}

function addressRecord(name: string, address: string): AnswerRecord {
  return { type: isOfIPv6(address) ? "AAAA" : "A", name, data: address };
}

function lookUpAddress(scope: SearchScope, question: Question, address: string): Lookup {
  let ours = false;
  for (const set of scope.sets) {
    const names = set.findAddress(address);
    if (names === undefined) continue;
    ours = true;
    if (names.length === 0) continue;
    const answers = names.map(
      (name): AnswerRecord => ({ type: "PTR", name: question.name, data: `${name}.${set.suffix}` }),
    );
    return { kind: "data", answers, additionals: [] };
  }
  return ours ? NOTHING : FOREIGN;
}

/** The address in `5.1.0.10.in-addr.arpa` or in 32 digits below `ip6.arpa`, as the kernel writes it. */
export function addressOfReverse(name: string): string | undefined {
  const ipv4 = /^(\d{1,3})\.(\d{1,3})\.(\d{1,3})\.(\d{1,3})\.in-addr\.arpa$/.exec(name);
  if (ipv4 !== null) return ipv4.slice(1).reverse().map(Number).join(".");
  if (!/^(?:[0-9a-f]\.){32}ip6\.arpa$/.test(name)) return undefined;
  const digits = name.slice(0, 64).split(".").reverse().join("");
  return ipv6OfDigits(digits);
}

/** The list in a random order. All orders are equally likely. */
function shuffled<T>(list: readonly T[], random: Random): readonly T[] {
  if (list.length < 2) return list;
  const result = [...list];
  for (let at = result.length - 1; at > 0; at--) {
    const other = randomBelow(random, at + 1);
    [result[at], result[other]] = [result[other] as T, result[at] as T];
  }
  return result;
}
