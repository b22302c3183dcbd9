/** The packet that a request to trace names: its client, its destination, and the node that sees it first. */
import { isIP, isIPv4, isIPv6 } from "node:net";
import { defined } from "../../../../base/data/defined.ts";
import { InvalidParameterError, NotFoundError } from "../../../../base/errors.ts";
import { PORT_MAX } from "../../../../base/net/host-port.ts";
import { canonicalIPv6, withoutPrefixLength } from "../../../../base/net/ip-address.ts";
import { PORT_PROTOCOLS } from "../../../../shared/cluster/objects.ts";
import type { TraceQuestion } from "../../../../shared/mesh/trace-result.ts";
import type { FloatingAddressAnswer } from "../mesh/floating-answer.ts";
import type { KnownCluster, KnownNode } from "../mesh/mesh-source.ts";

export interface TracedPacket {
  readonly client: string;
  readonly entry: KnownNode;
  /** The node that sees the packet first: the entry, or the node of the sending task. */
  readonly first: KnownNode;
  readonly question: TraceQuestion;
  /** Whether the destination is a floating address. The entry is then its holder. */
  readonly isFloating?: boolean;
}

/** `to` is a node's name, ID or address, or a floating address. `client` can also be any other address. */
export function readTracedPacket(
  known: KnownCluster,
  query: URLSearchParams,
  floating: readonly FloatingAddressAnswer[] = [],
): TracedPacket {
  const to = spelled(query.get("to") ?? "");
  const found = floating.find(({ Address }) => Address === to);
  if (found === undefined) return readPacket(known, query);
  const holder = known.nodes.find(({ id }) => id === found.Holder?.ID);
  if (holder === undefined) {
    throw new NotFoundError(`no node holds the floating address ${to}: 'weft why' has the reason`);
  }
  return { ...readPacket(known, query, holder), isFloating: true };
}

function readPacket(known: KnownCluster, query: URLSearchParams, holder?: KnownNode): TracedPacket {
  const [client, to] = [spelled(query.get("client") ?? ""), spelled(query.get("to") ?? "")];
  const port = portOf(query, "port");
  const clientPort = query.has("clientPort") ? portOf(query, "clientPort") : undefined;
  const asked = query.get("protocol") ?? "tcp";
  const protocol = PORT_PROTOCOLS.find((one) => one === asked);
  if (protocol === undefined) {
    throw new InvalidParameterError(`invalid protocol '${asked}': must be tcp, udp or sctp`);
  }
  const sender = memberOf(known, client);
  const entry = isLoopback(to) ? sender : (holder ?? memberOf(known, to));
  if (entry === undefined) {
    const fix = isLoopback(to)
      ? "only a node's own processes reach it: name the node as CLIENT"
      : "";
    throw new NotFoundError(`no node has the name, id or address '${to}'${fix && `; ${fix}`}`);
  }
  const family = familyOf(client, to);
  const destination = isIP(to) !== 0 ? to : addressOf(entry, family);
  const packet: Omit<TraceQuestion, "from" | "source"> = {
    destination,
    protocol,
    port,
    ...defined({ clientPort }),
  };
  if (sender?.id === entry.id) {
    const source = isIP(client) !== 0 ? client : destination;
    const from = { kind: "process" } as const;
    return { client, entry, first: entry, question: { ...packet, from, source } };
  }
  const task = taskNodeOf(known, client);
  if (task !== undefined) {
    const from = { kind: "task", address: client } as const;
    return { client, entry, first: task, question: { ...packet, from, source: client } };
  }
  const source = isIP(client) !== 0 ? client : sender && addressOf(sender, family);
  if (source === undefined || isLoopback(source)) {
    throw new NotFoundError(`'${client}' is neither an address nor a node's name or id`);
  }
  const from = { kind: "uplink" } as const;
  return { client, entry, first: entry, question: { ...packet, from, source } };
}

/** Normalizes an IPv6 address. */
function spelled(word: string): string {
  if (!isIPv6(word)) return word;
  if (word.includes("%")) {
    throw new InvalidParameterError(`'${word}': write the address without an interface`);
  }
  return canonicalIPv6(word);
}

/** The IP family of the packet: IPv4, unless `client` or `to` is an IPv6 address. */
function familyOf(client: string, to: string): 4 | 6 {
  const families = new Set([isIP(client), isIP(to)]);
  if (families.has(4) && families.has(6)) {
    throw new InvalidParameterError(
      `'${client}' and '${to}' are addresses of different families: no packet has both`,
    );
  }
  return families.has(6) ? 6 : 4;
}

/** The node's main address if it has this IP family, otherwise the first one that has. */
function addressOf({ id, status, description }: KnownNode, family: 4 | 6): string {
  const found = [status.addr, ...(description?.addresses ?? [])].find(
    (address) => isIP(address) === family,
  );
  if (found !== undefined) return found;
  throw new NotFoundError(`node ${description?.hostname ?? id} has no IPv${family} address`);
}

function portOf(query: URLSearchParams, name: "port" | "clientPort"): number {
  const text = query.get(name) ?? "";
  const port = Number(text);
  if (Number.isInteger(port) && port >= 1 && port <= PORT_MAX) return port;
  throw new InvalidParameterError(`invalid ${name} '${text}': must be 1 to 65535`);
}

function isLoopback(address: string): boolean {
  return (isIPv4(address) && address.startsWith("127.")) || address === "::1";
}

/** Finds a node by address, ID, name or prefix of the ID. */
function memberOf(known: KnownCluster, reference: string): KnownNode | undefined {
  if (isIP(reference) !== 0) {
    return known.nodes.find(
      ({ status, ingressAddress, description }) =>
        [status.addr, ingressAddress].includes(reference) ||
        description?.addresses?.includes(reference) === true,
    );
  }
  try {
    return known.findNode(reference);
  } catch (error) {
    if (error instanceof NotFoundError) return undefined;
    throw error;
  }
}

/** The node of the running task with this address in the mesh. */
function taskNodeOf(known: KnownCluster, address: string): KnownNode | undefined {
  const nodeID = taskAt(known, address)?.nodeID;
  return known.nodes.find(({ id }) => id === nodeID);
}

export function taskAt(known: KnownCluster, address: string) {
  return known.tasks.find(
    ({ status, networksAttachments }) =>
      status.state === "running" &&
      networksAttachments.some(({ addresses }) =>
        addresses.map(withoutPrefixLength).includes(address),
      ),
  );
}
