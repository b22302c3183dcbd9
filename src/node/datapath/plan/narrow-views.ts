/**
 * Removes services from two views that are equal in both. The plan between the narrow views is the same as between the
 * whole ones, and its cost depends on the changed services, not on all ten thousand.
 * Objects are compared as a whole, so a new field needs no line here.
 */

import { isDeepStrictEqual } from "node:util";
import { sameValue } from "../../../shared/cluster/same-value.ts";
import {
  keyOfPort,
  keyOfSharer,
  type MeshService,
  withoutSharer,
} from "../../../shared/mesh/mesh.ts";
import type { HostFacts } from "../desired/host-facts.ts";
import { isSameTopology, type MeshView } from "../desired/mesh-view.ts";
import { answeredPorts, NextHops } from "../desired/reachable-endpoints.ts";
import { mayHaveOptionalChains, optionalChainsOf } from "../desired/rules/served-ports.ts";
import { type ServiceChange, ServiceIndex } from "./service-index.ts";

/** A view with the host's facts at that time. */
export interface ViewOnHost {
  readonly view: MeshView;
  readonly facts: HostFacts;
}

export interface Narrowed {
  readonly before: MeshView;
  readonly after: MeshView;
}

/**
 * Undefined if the topology or a fact of the host differs, because every rule and service may then change.
 * `index` is updated to the services of `after`, so a caller that keeps it pays only for changed services.
 */
export function narrow(
  before: ViewOnHost,
  after: ViewOnHost,
  index: ServiceIndex = new ServiceIndex(),
): Narrowed | undefined {
  if (!isSameHost(before.facts, after.facts) || !isSameTopology(before.view, after.view))
    return undefined;
  const changes = changesBetween(before.view, after.view, index);
  const reserved = difference(before.view.reservedPorts, after.view.reservedPorts);
  const changed = new Set(changes.flatMap(({ was, is }) => was?.serviceID ?? is?.serviceID ?? []));
  for (const key of reserved) for (const id of index.ports.of(withoutSharer(key))) changed.add(id);
  for (const address of changedLinks(before, after))
    for (const id of index.addresses.of(address)) changed.add(id);
  // Tasks with host ports are also endpoints of services, which know whether they drain.
  for (const { address } of [...before.view.hostPorts, ...after.view.hostPorts])
    for (const id of index.addresses.of(address)) changed.add(id);
  // The host's settings depend on whether any service has an SCTP port, or a floating address.
  for (const [id] of [index.withSCTP, index.withFloating]) if (id !== undefined) changed.add(id);
  const kept = new Set([...changed, ...sharing(changes, changed, index)]);
  for (const representative of representatives(before, after, kept)) kept.add(representative);
  const services = { before: those(before.view, kept), after: those(after.view, kept) };
  const ports = portsOf(
    reserved,
    [...services.before, ...services.after],
    [before.view, after.view],
  );
  return {
    before: only(before.view, services.before, ports),
    after: only(after.view, services.after, ports),
  };
}

/** Compares all facts but the links, which `changedLinks` follows. */
function isSameHost(a: HostFacts, b: HostFacts): boolean {
  return isDeepStrictEqual(a, { ...b, links: a.links });
}

/** Services that were added, removed or changed in any field. */
function changesBetween(
  before: MeshView,
  after: MeshView,
  index: ServiceIndex,
): readonly ServiceChange[] {
  // Another view may have been indexed since.
  index.follow(before.services);
  return index.follow(after.services).filter(({ was, is }) => !sameValue(was, is));
}

/** Addresses of local tasks whose link was added, removed or changed in any field. */
function changedLinks(before: ViewOnHost, after: ViewOnHost): Set<string> {
  const linksOf = ({ view, facts }: ViewOnHost) =>
    new Set(
      view.localLinks
        .filter(({ link }) => facts.links.has(link))
        .map((link) => `${link.address} ${JSON.stringify(link)}`),
    );
  const changed = difference(linksOf(before), linksOf(after));
  return new Set([...changed].map((link) => link.slice(0, link.indexOf(" "))));
}

/**
 * Unchanged services that share a port or an address with a changed one. The last service in the view's order wins, so
 * both must be in the narrow views.
 */
function* sharing(
  changes: readonly ServiceChange[],
  changed: ReadonlySet<string>,
  index: ServiceIndex,
): Generator<string> {
  const versions = [
    ...changes.map(({ was }) => was),
    ...Array.from(changed, (id) => index.get(id)),
  ];
  for (const service of versions) {
    for (const port of service?.ports ?? []) yield* index.ports.of(keyOfPort(port));
    for (const { address } of service?.endpoints ?? []) yield* index.addresses.of(address);
  }
}

/**
 * Unchanged services that must stay in both views. Ports with the same number of endpoints share a chain, and so do
 * SCTP ports and sticky ones. Without such a service the chain would seem to be added or removed.
 */
function* representatives(
  before: ViewOnHost,
  after: ViewOnHost,
  kept: ReadonlySet<string>,
): Generator<string> {
  const wanted = difference(chainsOf(before, kept), chainsOf(after, kept));
  if (wanted.size === 0) return;
  const { view, facts } = after;
  const hops = new NextHops(view, facts.links);
  for (const service of view.services) {
    if (kept.has(service.serviceID) || !mayHaveOptionalChains(service)) continue;
    const ports = answeredPorts({ ...view, hostPorts: [], services: [service] }, hops);
    const found = [...ports].flatMap(optionalChainsOf).filter((name) => wanted.delete(name));
    if (found.length > 0) yield service.serviceID;
    if (wanted.size === 0) return;
  }
}

/** Chains of the view's services, without those that always exist. */
function chainsOf({ view, facts }: ViewOnHost, kept: ReadonlySet<string>): Set<string> {
  const ports = answeredPorts(
    { ...view, services: those(view, kept) },
    new NextHops(view, facts.links),
  );
  return new Set([...ports].flatMap(optionalChainsOf));
}

/** Reserved ports that were added or removed, and those of the remaining services. */
function portsOf(
  reserved: ReadonlySet<string>,
  services: readonly MeshService[],
  views: readonly MeshView[],
): Set<string> {
  const ports = new Set(reserved);
  for (const view of views) for (const port of view.hostPorts) ports.add(keyOfPort(port));
  for (const service of services) for (const port of service.ports) ports.add(keyOfSharer(port));
  return ports;
}

/** The kept services in the view's order. */
function those(view: MeshView, kept: ReadonlySet<string>): readonly MeshService[] {
  return kept.size === 0 ? [] : view.services.filter(({ serviceID }) => kept.has(serviceID));
}

/** The view with these services and ports. Host ports and links are few, so all of them stay. */
function only(
  view: MeshView,
  services: readonly MeshService[],
  ports: ReadonlySet<string>,
): MeshView {
  const reservedPorts = new Set([...ports].filter((key) => view.reservedPorts.has(key)));
  return { ...view, services, reservedPorts };
}

/** Elements that only one of the sets has. */
function difference(a: ReadonlySet<string>, b: ReadonlySet<string>): Set<string> {
  const found = new Set<string>();
  if (a === b) return found;
  for (const one of a) if (!b.has(one)) found.add(one);
  for (const one of b) if (!a.has(one)) found.add(one);
  return found;
}
