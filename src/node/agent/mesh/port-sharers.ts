/** Prepares the ports that several services publish at different addresses. Pure. */
import { onceForEach } from "../../../base/data/memo.ts";
import { areApart, namesItsAddresses } from "../../../shared/cluster/ports/shared-ports.ts";
import {
  hasSharedPort,
  keyOfPort,
  type MeshPort,
  type MeshService,
} from "../../../shared/mesh/mesh.ts";

const sharedKeysOf = onceForEach(({ ports }: MeshService) =>
  ports.filter(({ sharer }) => sharer !== undefined).map(keyOfPort),
);

/**
 * Gives each service of a shared port a number, and returns the same list if no port is shared. The bindings must include
 * the floating addresses.
 *
 * The mesh has a service's new labels a moment before its new ports, so addresses may overlap. Then the port is left out
 * for the services concerned, because a refused client is better than one at the wrong service.
 */
export function withSharers(services: readonly MeshService[]): readonly MeshService[] {
  const keys = new Set(services.filter(hasSharedPort).flatMap(sharedKeysOf));
  if (keys.size === 0) return services;
  const isShared = (port: MeshPort) => keys.has(keyOfPort(port));
  const sharing = new Set(services.filter(({ ports }) => ports.some(isShared)));
  const shared = [...sharing].flatMap(({ ports }) => ports.filter(isShared));
  const kept = new Set([...Map.groupBy(shared, keyOfPort).values()].flatMap(distinct()));
  const numbered = (port: MeshPort) => {
    if (!isShared(port)) return [port];
    return kept.has(port) ? [{ ...port, sharer: port.sharer ?? 0 }] : [];
  };
  return services.map((service) =>
    sharing.has(service) ? { ...service, ports: service.ports.flatMap(numbered) } : service,
  );
}

/** Returns a filter for the services of one port. All ports of a range have the same addresses, which are compared once. */
function distinct(): (ports: readonly MeshPort[]) => readonly MeshPort[] {
  const known = new Map<string, readonly boolean[]>();
  return (ports) => {
    const named = ports.filter(namesItsAddresses);
    const key = named.map(({ sharer, boundTo }) => `${sharer} ${boundTo?.join()}`).join(" ");
    const areDistinct =
      known.get(key) ?? named.map((a) => named.every((b) => a === b || isDistinct(a, b)));
    known.set(key, areDistinct);
    return named.filter((_, at) => areDistinct[at]);
  };
}

function isDistinct(a: MeshPort, b: MeshPort): boolean {
  return a.sharer !== b.sharer && areApart(a, b);
}
