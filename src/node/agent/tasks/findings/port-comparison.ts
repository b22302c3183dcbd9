/** Compares a task's listening sockets with the target ports of its published ports. Pure. */

import { defined } from "../../../../base/data/defined.ts";
import { withoutPrefixLength } from "../../../../base/net/ip-address.ts";
import { isOnHostNetwork } from "../../../../shared/cluster/networks/predefined-networks.ts";
import {
  FINDING_LIMITS,
  type Listener,
  type Listening,
  type Task,
} from "../../../../shared/cluster/objects.ts";
import {
  byProtocolAndPort,
  type Port,
  rangesOf,
} from "../../../../shared/cluster/ports/port-ranges.ts";
import { targetPortsOf } from "../../../../shared/cluster/ports/target-ports.ts";
import { isComposeService } from "../../../../shared/cluster/volumes/project-mounts.ts";
import { portKey } from "../../../../shared/mesh/mesh.ts";
import type { BoundPort } from "../../../datapath/index.ts";
import { RESOLVER_ADDRESS } from "../../../keeper/dns/redirect.ts";
import { taskAddress } from "../container-config.ts";
import type { BoundSocket } from "../task-sockets.ts";

/** The range from which Linux gives a client's socket its port, unless `ip_local_port_range` was changed. */
const EPHEMERAL = { first: 32_768, last: 60_999 };

export function comparePorts(task: Task, sockets: readonly BoundSocket[]): Listening {
  const address = taskAddress(task);
  const listeners = sockets
    .filter((socket) => socket.address !== RESOLVER_ADDRESS)
    .map((socket): Listener => {
      const { protocol, port } = socket;
      return {
        protocol,
        port,
        ...(isReachable(socket, address) ? {} : { onlyAt: socket.address }),
      };
    });
  const reachable = new Set(listeners.filter(({ onlyAt }) => onlyAt === undefined).map(keyOf));
  const targets = targetsOf(task);
  const served = targets.filter((target) => reachable.has(keyOf(target)));
  const unserved = targets.filter((target) => !reachable.has(keyOf(target)));
  const servedKeys = new Set(served.map(keyOf));
  const others = listeners.filter((listener) => !servedKeys.has(keyOf(listener)));
  return {
    served: rangesOf(served).slice(0, FINDING_LIMITS.ranges),
    unserved: rangesOf(unserved).slice(0, FINDING_LIMITS.ranges),
    instead: unserved.length === 0 ? [] : listenersInstead(task, others, unserved),
  };
}

/** The target ports that a Compose task serves only at its address in an overlay network. Under Compose, clients arrive there. */
export function boundPortsOf(task: Task, sockets: readonly BoundSocket[]): readonly BoundPort[] {
  const meshAddress = taskAddress(task);
  if (meshAddress === undefined || !isComposeService(task.serviceAnnotations.labels)) return [];
  const subnets = task.networksAttachments.flatMap(({ network, addresses: [first] }) =>
    network.overlay && first ? first : [],
  );
  return targetsOf(task).flatMap(({ protocol, port }) => {
    const own = sockets.filter((socket) => keyOf(socket) === keyOf({ protocol, port }));
    if (protocol === "sctp" || own.some((socket) => isReachable(socket, meshAddress))) return [];
    const subnet = subnets.find((it) =>
      own.some(({ address }) => address === withoutPrefixLength(it)),
    );
    return subnet
      ? { protocol, port, meshAddress, address: withoutPrefixLength(subnet), subnet }
      : [];
  });
}

/** One listener for each TCP port, as other tasks find it. */
export function tcpListenersOf(sockets: readonly BoundSocket[]): readonly Listener[] {
  const own = sockets.filter(
    ({ protocol, address }) => protocol === "tcp" && address !== RESOLVER_ADDRESS,
  );
  const listeners = Array.from(
    Map.groupBy(own, ({ port }) => port),
    ([port, alike]): Listener => {
      const isOpen = alike.some((socket) => isReachable(socket, undefined));
      return {
        protocol: "tcp",
        port,
        ...defined({ onlyAt: isOpen ? undefined : alike[0]?.address }),
      };
    },
  );
  return listeners.sort(byProtocolAndPort).slice(0, FINDING_LIMITS.listeners);
}

function targetsOf(task: Task): readonly Port[] {
  const ports = targetPortsOf(task);
  return ports.map(({ protocol, targetPort }) => ({ protocol, port: targetPort }));
}

/**
 * Whether clients reach the socket. The mesh forwards IPv4 clients to `meshAddress`. A task in the host's network has
 * none, and gets them directly.
 */
function isReachable({ address, isIPv6Only }: BoundSocket, meshAddress: string | undefined) {
  if (meshAddress === undefined) return address !== "::1" && !address.startsWith("127.");
  return address === "0.0.0.0" || address === meshAddress || (address === "::" && !isIPv6Only);
}

function listenersInstead(
  task: Task,
  listeners: readonly Listener[],
  unserved: readonly Port[],
): readonly Listener[] {
  const numbers = new Set(unserved.map(({ port }) => port));
  const sorted = listeners.toSorted(
    (a, b) => byProtocolAndPort(a, b) || (a.onlyAt ?? "").localeCompare(b.onlyAt ?? ""),
  );
  // A server may have one socket for each family, or for each of its processes.
  const unique = [...new Map(sorted.map((one) => [`${keyOf(one)} ${one.onlyAt}`, one])).values()];
  const reachable = new Set(unique.filter(({ onlyAt }) => onlyAt === undefined).map(keyOf));
  const best = unique.filter((one) => one.onlyAt === undefined || !reachable.has(keyOf(one)));
  const near = best.filter(({ port }) => numbers.has(port));
  // In the host's network the other sockets may belong to any program.
  const far = isOnHostNetwork(task.spec)
    ? []
    : best.filter((one) => !numbers.has(one.port) && !isClient(one));
  return [...near, ...far].slice(0, FINDING_LIMITS.listeners);
}

/** Whether the socket is probably a client's. An unconnected UDP client differs from a server only in its port. */
function isClient({ protocol, port }: Listener): boolean {
  return protocol === "udp" && port >= EPHEMERAL.first && port <= EPHEMERAL.last;
}

function keyOf({ protocol, port }: Port): string {
  return portKey(protocol, port);
}
