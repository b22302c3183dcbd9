/**
 * The names that the daemon sends to the keeper. There is one set for each network of this node, and one for
 * load balancers outside. A set consists of groups, one for each service, container or node. Changes replace
 * whole groups.
 */

import { isIP } from "node:net";
import { defined } from "../../../base/data/defined.ts";
import { InvalidParameterError } from "../../../base/errors.ts";
import {
  integerIn,
  type JSONObject,
  listOf,
  objectOf,
  optionalString,
  stringField,
  textsOf,
} from "../decode-state.ts";

/** A port of a host. The host is a name in the same set. */
export interface NamedPort {
  readonly host: string;
  readonly port: number;
}

/** Names for the same thing. Without addresses, the names exist but have no records. */
export interface NameEntry {
  /** In lower case, without the set's suffix: `web`, `tasks.web`. */
  readonly names: readonly string[];
  readonly addresses?: readonly string[];
  /** Further addresses, which only containers with one of all these addresses get. */
  readonly peers?: readonly string[];
  /** Names in the same set whose addresses are used. */
  readonly hosts?: readonly string[];
  /** For SRV records. */
  readonly ports?: readonly NamedPort[];
  /** The name returned for reverse lookups of these addresses. */
  readonly reverse?: string;
  /** No task serves behind these addresses now. The same service in another network is preferred. */
  readonly idle?: true;
}

export interface NameGroup {
  readonly id: string;
  readonly entries: readonly NameEntry[];
}

/** A change of a set. Without `base` it is the whole set. */
export interface NameSetChange {
  readonly set: string;
  /** Optional suffix of the names: the network's name, or the zone. */
  readonly suffix: string;
  /** Only this set answers reverse lookups in these networks, also when an address has no name. */
  readonly subnets: readonly string[];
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

export function decodeNameSetChange(object: JSONObject): NameSetChange {
  const base = optionalString(object, "base");
  const { listen } = object;
  return {
    set: nameSetID(stringField(object, "set")),
    suffix: nameOf(object["suffix"]),
    subnets: textsOf(object["subnets"], "subnets").map(subnetOf),
    revision: stringField(object, "revision"),
    put: listOf(object["put"], "put").map(decodeGroup),
    remove: textsOf(object["remove"], "remove"),
    ...(listen === undefined ? {} : { listen: textsOf(listen, "listen").map(listenerText) }),
    ...defined({ base }),
    ...(object["more"] === true ? { more: true } : {}),
  };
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

function listenerText(text: string): string {
  if (parseListener(text) !== undefined) return text;
  throw new InvalidParameterError(`${text} is not an address and port such as 127.0.0.1:9353`);
}

/** Set IDs are used as file names. */
export function nameSetID(text: string): string {
  if (/^[a-z0-9][a-z0-9-]{0,63}$/.test(text)) return text;
  throw new InvalidParameterError(`invalid ID for a set of names: ${text}`);
}

export function decodeGroup(value: unknown): NameGroup {
  const object = objectOf(value, "a group of names");
  const entries = listOf(object["entries"], "entries").map(decodeEntry);
  return { id: stringField(object, "id"), entries };
}

function decodeEntry(value: unknown): NameEntry {
  const object = objectOf(value, "an entry");
  const { addresses, peers, hosts, ports } = object;
  const reverse = optionalString(object, "reverse");
  return {
    names: listOf(object["names"], "names").map(nameOf),
    ...(addresses === undefined ? {} : { addresses: listOf(addresses, "addresses").map(ipOf) }),
    ...(peers === undefined ? {} : { peers: listOf(peers, "peers").map(ipOf) }),
    ...(hosts === undefined ? {} : { hosts: listOf(hosts, "hosts").map(nameOf) }),
    ...(ports === undefined ? {} : { ports: listOf(ports, "ports").map(decodePort) }),
    ...(reverse === undefined ? {} : { reverse: nameOf(reverse) }),
    ...(object["idle"] === true ? { idle: true } : {}),
  };
}

function decodePort(value: unknown): NamedPort {
  const object = objectOf(value, "a port");
  return { host: nameOf(object["host"]), port: integerIn(object["port"], "port", 1, 65_535) };
}

/** Whether a DNS message can contain this name: printable characters, labels of 1 to 63 characters. */
export function isDomainName(text: string): boolean {
  return (
    text.length <= NAME_CHARACTERS_MAX &&
    /^[\x21-\x2d\x2f-\x7e]{1,63}(?:\.[\x21-\x2d\x2f-\x7e]{1,63})*$/.test(text)
  );
}

function nameOf(value: unknown): string {
  if (typeof value === "string" && isDomainName(value)) return value.toLowerCase();
  throw new InvalidParameterError(`${String(value)} is not a valid DNS name`);
}

function ipOf(value: unknown): string {
  if (typeof value === "string" && isIP(value) !== 0) return value;
  throw new InvalidParameterError(`${String(value)} is not an IP address`);
}

function subnetOf(text: string): string {
  const [address = "", length = ""] = text.split("/");
  const bits = isIP(address) === 6 ? 128 : 32;
  if (isIP(address) !== 0 && /^\d{1,3}$/.test(length) && Number(length) <= bits) return text;
  throw new InvalidParameterError(`${text} is not a subnet`);
}
