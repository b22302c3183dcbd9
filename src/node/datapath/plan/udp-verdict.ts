/**
 * Decides whether a UDP entry of conntrack still has its reason. UDP has no end of a connection, and each datagram renews
 * its entry. So an entry may stay only if its datagrams go where those of a new flow could go.
 */
import { isOfIPv6, isWithin } from "../../../base/net/ip-address.ts";
import type { UDPVerdict } from "../../../kernel/conntrack/conntrack.ts";
import type { Flow } from "../../../kernel/conntrack/listed-flows.ts";
import type { UDPPort, UDPState } from "./udp-state.ts";

/**
 * The verdict on an entry of the host. `rebalanced`: the ports that have just lost a task, or got their first one.
 */
export function verdictOnHost(
  flow: Flow,
  state: UDPState,
  rebalanced: ReadonlySet<number>,
): UDPVerdict {
  const { client, server, target, replyTo } = flow;
  if (target.address !== server.address && state.isInMesh(target.address))
    return isStillForwarded(flow, state, rebalanced) ? "keep" : "retire";
  // Each direction of any other entry may take the datagrams of a published port.
  const isStale =
    isMisdirected({ from: client, to: server, arrivesAt: target }, state) ||
    isMisdirected({ from: target, to: replyTo, arrivesAt: client }, state) ||
    isOfEndedTask(flow, state) ||
    isLeftBehind(flow, state) ||
    isDisplacedTask(flow, state, rebalanced);
  return isStale ? "delete" : "keep";
}

/** The verdict on an entry of a container. `live`: the endpoints of each virtual IP, and none for a removed one. */
export function verdictInContainer(
  { server, target }: Flow,
  live: ReadonlyMap<string, ReadonlySet<string>>,
): UDPVerdict {
  const endpoints = live.get(server.address);
  if (endpoints === undefined || endpoints.has(target.address)) return "keep";
  return target.address === server.address ? "delete" : "retire";
}

type Endpoint = Flow["client"];

/** One direction of an entry. */
interface Direction {
  readonly from: Endpoint;
  readonly to: Endpoint;
  /** The destination after translation. */
  readonly arrivesAt: Endpoint;
}

/** For a flow that this node has forwarded to a task. */
function isStillForwarded(flow: Flow, state: UDPState, rebalanced: ReadonlySet<number>): boolean {
  const { client, server, target, replyTo } = flow;
  const port = portAt(server, state);
  if (port === undefined || !admits(port, client, state) || !hasTarget(port, target)) return false;
  // Neighbours may still send to a floating address's last holder. That node's own clients have to follow the address.
  const isLocal =
    replyTo.address !== client.address ||
    state.isOwn(client.address) ||
    state.isInMesh(client.address);
  if (isHeldElsewhere(server, state) && isLocal) return false;
  const isDisplaced = replyTo.address === client.address && replyTo.port !== client.port;
  return !(isDisplaced && mayRegainPorts(port, target, rebalanced));
}

/** Whether the datagrams are for a published port, and a new flow would go elsewhere. */
function isMisdirected({ from, to, arrivesAt }: Direction, state: UDPState): boolean {
  const port = portAt(to, state);
  if (port === undefined || !state.isOwn(to.address)) return false;
  // The keeper would go on relaying a client that is refused now. An answer to a container's own flow needs no permission.
  if (!admits(port, from, state)) return arrivesAt.address === to.address;
  return isForwardable(port, from, to) && !hasTarget(port, arrivesAt);
}

/** Whether an ended task has begun the flow. The next task with its address would get the answers. */
function isOfEndedTask({ client, replyTo }: Flow, state: UDPState): boolean {
  const { address } = client;
  if (replyTo.address === address || !state.isInMesh(address)) return false;
  return !state.localTasks.has(address) && !state.isOwn(address);
}

/** Whether a container began the flow while this node held the floating address. A new flow would be masqueraded. */
function isLeftBehind({ client, server, target, replyTo }: Flow, state: UDPState): boolean {
  const isUntranslated = target.address === server.address && replyTo.address === client.address;
  return isUntranslated && isHeldElsewhere(server, state) && !state.isOwn(client.address);
}

function isHeldElsewhere({ address }: Endpoint, state: UDPState): boolean {
  return state.floating.has(address) && !state.isOwn(address);
}

/** Whether a task sends from its published port, and conntrack has given the flow another one. */
function isDisplacedTask(
  { client, replyTo }: Flow,
  state: UDPState,
  rebalanced: ReadonlySet<number>,
): boolean {
  if (replyTo.port === client.port || !rebalanced.has(client.port)) return false;
  const port = portAt({ address: replyTo.address, port: client.port }, state);
  return port !== undefined && hasTarget(port, client) && mayRegainPorts(port, client, rebalanced);
}

/**
 * Peers with fixed ports accept no other source port. Conntrack changes that port while an entry of the previous task is
 * in the way. Replicas are in each other's way for good, so their entries stay.
 */
function mayRegainPorts(port: UDPPort, task: Endpoint, rebalanced: ReadonlySet<number>): boolean {
  return rebalanced.has(port.number) && port.targets.size === 1 && task.port === port.number;
}

function portAt({ address, port }: Endpoint, { ports }: UDPState): UDPPort | undefined {
  return ports.get(port)?.find(({ boundTo }) => isAmong(address, boundTo));
}

/** The host's own processes are always admitted. */
function admits({ allowedSources }: UDPPort, { address }: Endpoint, state: UDPState): boolean {
  return isAmong(address, allowedSources) || state.isOwn(address);
}

/** The keeper relays the other IPv6 clients. */
function isForwardable({ targets6 }: UDPPort, from: Endpoint, to: Endpoint): boolean {
  if (!isOfIPv6(to.address)) return true;
  const isLinkLocal = [from, to].some(({ address }) => isWithin(address, "fe80::/10"));
  return targets6.size > 0 && to.address !== "::1" && !isLinkLocal;
}

function hasTarget({ targets, targets6 }: UDPPort, { address, port }: Endpoint): boolean {
  return (isOfIPv6(address) ? targets6 : targets).has(`${address} . ${port}`);
}

function isAmong(address: string, networks: readonly string[] | undefined): boolean {
  return networks?.some((network) => isWithin(address, network)) ?? true;
}
