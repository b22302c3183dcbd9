/**
 * The names that the daemon sends to the keeper. There is one set for each network of this node, and one for
 * load balancers outside. A set consists of groups, one for each service, container or node. Changes replace
 * whole groups.
 */

import { isIP } from "node:net";
import * as v from "valibot";
import { type Json } from "../../../base/data/decode.ts";
import { whole } from "../../../base/data/every-field.ts";
import { InvalidParameterError } from "../../../base/errors.ts";
import {
  anyText,
  decode,
  integer,
  list,
  object,
  optionalFlag,
  optionalList,
  optionalText,
  text,
  textThatIs,
  unlessEmpty,
} from "../json-fields.ts";

/** A port of a host. The host is a name in the same set. */
export interface NamedPort {
  readonly host: string;
  readonly port: number;
}

/** Names for the same thing. Without addresses, the names exist but have no records. */
export interface NameEntry {
  /** The names in lower case, without the set's suffix: `web`, `tasks.web`. */
  readonly names: readonly string[];
  readonly addresses?: readonly string[];
  /** Further addresses, which only containers with one of all these addresses get. */
  readonly peers?: readonly string[];
  /** Names in the same set whose addresses are used. */
  readonly hosts?: readonly string[];
  /** The ports of its SRV records. */
  readonly ports?: readonly NamedPort[];
  /** The name returned for reverse lookups of these addresses. */
  readonly reverse?: string;
  /** No task serves behind these addresses now. The same service in another network is preferred. */
  readonly idle?: true;
}

export interface NameGroup {
  readonly id: string;
  readonly entries: readonly NameEntry[];
  /** The stack of the group's service. */
  readonly stack?: string;
  /** With `stack`: the IPv4 addresses of the service's tasks, in any state. Their questions come from that stack. */
  readonly tasks?: readonly string[];
}

/** A change of a set. Without `base` it is the whole set. */
export interface NameSetChange {
  readonly set: string;
  /** Optional suffix of the names: the network's name, or the zone. */
  readonly suffix: string;
  /** Only this set answers reverse lookups in these networks, also when an address has no name. */
  readonly subnets: readonly string[];
  /** The stack that has created the network. */
  readonly stack?: string;
  /**
   * Listen addresses for any client, such as `127.0.0.1:9353`. Absent for a network, which answers only its
   * containers.
   */
  readonly listen?: readonly string[];
  /** The revision that this change applies to. */
  readonly base?: string;
  readonly revision: string;
  /**
   * More parts of a whole set follow, with this revision as their base. Until the last one, the old set is
   * answered.
   */
  readonly more?: boolean;
  readonly put: readonly NameGroup[];
  readonly remove: readonly string[];
}

/** The ID of an overlay network's set, from its VNI. */
export function networkSetID(vni: number): string {
  return `network-${vni}`;
}

/** Maximum length of a domain name (RFC 1035 §2.3.4). */
const NAME_CHARACTERS_MAX = 253;

const name = v.pipe(textThatIs("a valid DNS name", isDomainName), v.toLowerCase());
const addresses = optionalList(textThatIs("an IP address", (given) => isIP(given) !== 0));
const listener = textThatIs(
  "an address and port such as 127.0.0.1:9353",
  (given) => parseListener(given) !== undefined,
);

const entry = object({
  names: list(name),
  addresses,
  peers: addresses,
  hosts: optionalList(name),
  ports: optionalList(object({ host: name, port: integer(1, 65_535) })),
  reverse: unlessEmpty(name),
  idle: optionalFlag,
});
const group = object({ id: text, entries: list(entry), stack: optionalText, tasks: addresses });
const change = object({
  set: v.pipe(text, v.transform(nameSetID)),
  suffix: name,
  subnets: list(textThatIs("a subnet", isSubnet)),
  stack: optionalText,
  revision: text,
  put: list(group),
  remove: list(anyText),
  listen: optionalList(listener),
  base: optionalText,
  more: optionalFlag,
});

export function decodeNameSetChange(body: Json): NameSetChange {
  return whole<NameSetChange>()(decode(change, body));
}

/** A listen address and port. */
export interface Listener {
  readonly address: string;
  readonly port: number;
}

/** Parses `127.0.0.1:9353` or `[fd00::1]:53`. Undefined for anything else. */
export function parseListener(text: string): Listener | undefined {
  const match = /^(?:\[([^\]]+)\]|([^:]+)):(\d{1,5})$/.exec(text);
  const address = match?.[1] ?? match?.[2] ?? "";
  const port = Number(match?.[3]);
  const family = match?.[1] === undefined ? 4 : 6;
  return isIP(address) === family && port >= 1 && port <= 65_535 ? { address, port } : undefined;
}

/** Checks the ID of a set, which is used as a file name. */
export function nameSetID(text: string): string {
  if (/^[a-z0-9][a-z0-9-]{0,63}$/.test(text)) return text;
  throw new InvalidParameterError(`invalid ID for a set of names: ${text}`);
}

export function decodeGroup(value: unknown): NameGroup {
  return decode(group, value, "a group of names");
}

/** Whether a DNS message can contain this name: printable characters, labels of 1 to 63 characters. */
export function isDomainName(text: string): boolean {
  return (
    text.length <= NAME_CHARACTERS_MAX &&
    /^[\x21-\x2d\x2f-\x7e]{1,63}(?:\.[\x21-\x2d\x2f-\x7e]{1,63})*$/.test(text)
  );
}

function isSubnet(text: string): boolean {
  const [address = "", length = ""] = text.split("/");
  const bits = isIP(address) === 6 ? 128 : 32;
  return isIP(address) !== 0 && /^\d{1,3}$/.test(length) && Number(length) <= bits;
}
