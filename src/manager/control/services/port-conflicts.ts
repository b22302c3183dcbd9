/** Checks a service's published ports against those of the other services. Pure. */

import type { PortConfig, Service, ServiceSpec } from "../../../shared/cluster/objects.ts";
import { publishAccess } from "../../../shared/cluster/ports/publish-labels.ts";
import {
  areApart,
  commonAddresses,
  namesItsAddresses,
  type PortAddresses,
  portAddresses,
  SHARERS_MAX,
} from "../../../shared/cluster/ports/shared-ports.ts";
import type { Snapshot } from "../../store/store.ts";
import { ALLOWED_SOURCES_MAX } from "../limits.ts";
import { rpcError } from "../rpc-errors.ts";
import { publishedPorts } from "./spec.ts";

/** Another service that has one of the wanted ports. */
interface Rival {
  readonly port: PortConfig;
  readonly other: Service;
  readonly taken: PortConfig;
  /** Whether the allocator chose the other service's port. */
  readonly isChosen: boolean;
}

/**
 * Refuses a port that another service publishes at one of the same addresses. Two services may publish the same port in
 * host mode, because the scheduler places their tasks on different nodes. `stored`: the service before this write.
 */
export function checkPorts(
  snapshot: Snapshot,
  spec: ServiceSpec,
  stored: Service | undefined,
  mayRollBack: (service: Service) => boolean,
): void {
  const rivals = rivalsOf(snapshot, spec, stored);
  for (const rival of rivals) checkApart(spec, rival, mayRollBack);
  const byPort = Map.groupBy(rivals, ({ port }) => port);
  for (const sharers of byPort.values()) checkRoom(sharers);
  checkPairs(spec, [...byPort.keys()]);
  for (const [other, shared] of Map.groupBy(rivals, (rival) => rival.other))
    checkPairs(
      other.spec,
      shared.map(({ port }) => port),
    );
}

function rivalsOf(snapshot: Snapshot, spec: ServiceSpec, stored: Service | undefined): Rival[] {
  const wanted = new Map(publishedPorts(spec.endpointSpec).map((port) => [keyOf(port), port]));
  if (wanted.size === 0) return [];
  const rivals: Rival[] = [];
  for (const other of snapshot.list("service")) {
    if (other.id === stored?.id) continue;
    const named = publishedPorts(other.spec.endpointSpec);
    for (const [at, taken] of [...named, ...chosenPorts(other)].entries()) {
      const port = wanted.get(keyOf(taken));
      if (port === undefined || (isHostMode(port) && isHostMode(taken))) continue;
      rivals.push({ port, other, taken, isChosen: at >= named.length });
    }
  }
  return rivals;
}

function checkApart(spec: ServiceSpec, rival: Rival, mayRollBack: (one: Service) => boolean): void {
  const { port, other, taken, isChosen } = rival;
  const [ours, theirs] = [addressesOf(spec, port), addressesOf(other.spec, port)];
  // Without these labels, the message is exactly Docker's.
  if (![ours, theirs].some(hasLabel)) throw inUse(rival);
  if (isHostMode(port) || isHostMode(taken))
    throw inUse(rival, "a port in host mode cannot be shared");
  if (isChosen) throw inUse(rival, "a port that the cluster has chosen cannot be shared");
  if (![ours, theirs].every(namesItsAddresses)) {
    const { name } = namesItsAddresses(ours) ? other.spec : spec;
    throw inUse(
      rival,
      `to share it, limit service '${name}' to some addresses with the label weft.publish.address. An interface or 0.0.0.0 does not count`,
    );
  }
  const common = commonAddresses(ours, theirs);
  if (common !== undefined)
    throw inUse(rival, `both would answer at ${common}. Give each service addresses of its own`);
  // An automatic rollback restores the labels without a check.
  const { previousSpec } = other;
  if (previousSpec === undefined || areApart(ours, addressesOf(previousSpec, port))) return;
  if (!mayRollBack(other)) return;
  throw inUse(
    rival,
    "it returns to the same addresses if its update is rolled back. Try again when that update has ended",
  );
}

/**
 * Refuses too many pairs of an address and an allowed network. The kernel has a shared port's allowed networks once for
 * each address of the service.
 */
function checkPairs({ name, labels }: ServiceSpec, shared: readonly PortConfig[]): void {
  const pairs = shared.reduce((sum, { publishedPort = 0 }) => {
    const { boundTo = [], allowedSources } = publishAccess(labels, publishedPort);
    return sum + boundTo.length * (allowedSources?.length ?? 1);
  }, 0);
  if (pairs <= ALLOWED_SOURCES_MAX) return;
  throw rpcError(
    "InvalidArgument",
    `service '${name}' would have ${pairs} combinations of a shared port, an address and an allowed network, the maximum is ${ALLOWED_SOURCES_MAX}: name fewer, wider networks`,
  );
}

function checkRoom(sharers: readonly Rival[]): void {
  const [first] = sharers;
  if (first === undefined) return;
  if (sharers.length >= SHARERS_MAX)
    throw inUse(first, `${SHARERS_MAX} services can share a port at most`);
}

function inUse({ port, other, taken }: Rival, why?: string): Error {
  const how = isHostMode(taken) ? "a host-published port" : "an ingress port";
  const text = `port '${port.publishedPort}' is already in use by service '${other.spec.name}' (${other.id}) as ${how}`;
  return rpcError("InvalidArgument", why === undefined ? text : `${text}: ${why}`);
}

function addressesOf({ labels }: ServiceSpec, { publishedPort = 0 }: PortConfig): PortAddresses {
  return portAddresses(labels, publishedPort);
}

function hasLabel({ boundTo, floating = [] }: PortAddresses): boolean {
  return boundTo !== undefined || floating.length > 0;
}

function keyOf({ protocol, publishedPort }: PortConfig): string {
  return `${protocol}/${publishedPort}`;
}

function isHostMode({ publishMode }: PortConfig): boolean {
  return publishMode === "host";
}

/** The ports that the allocator chose, because the spec names none for their target. */
function chosenPorts({ spec, endpoint }: Service): readonly PortConfig[] {
  const targetOf = ({ protocol, targetPort }: PortConfig) => `${protocol}/${targetPort}`;
  const { unnamed = [], named = [] } = Object.groupBy(spec.endpointSpec?.ports ?? [], (port) =>
    port.publishedPort === undefined ? "unnamed" : "named",
  );
  if (unnamed.length === 0) return [];
  const [targets, keys] = [new Set(unnamed.map(targetOf)), new Set(named.map(keyOf))];
  return (endpoint?.ports ?? []).filter(
    (port) => targets.has(targetOf(port)) && !keys.has(keyOf(port)),
  );
}
