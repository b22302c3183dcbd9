/** Finds services by port, endpoint address or interface. An update costs time for changed services only. */

import { type MeshService, portKey } from "../../../shared/mesh/mesh.ts";
import { hasFloatingIPv4 } from "../desired/mesh-view.ts";
import { interfacesNamed } from "../desired/publish-interfaces.ts";

/** A service whose object differs between two views. `was` is absent for a new service, `is` for a removed one. */
export interface ServiceChange {
  readonly was?: MeshService;
  readonly is?: MeshService;
}

export class ServiceIndex {
  /** Services by their ports' keys, as "tcp/8080". */
  readonly ports = new Owners();
  /** Services by endpoint address. */
  readonly addresses = new Owners();
  /** Services by the interfaces that their ports name. */
  readonly interfaces = new Owners();
  /** Services with an SCTP port. */
  readonly withSCTP = new Set<string>();
  /** Services with a floating IPv4 address. */
  readonly withFloating = new Set<string>();
  readonly #byID = new Map<string, MeshService>();
  #services: readonly MeshService[] = [];

  get(serviceID: string): MeshService | undefined {
    return this.#byID.get(serviceID);
  }

  /** Updates the index to these services and returns the changes. */
  follow(services: readonly MeshService[]): readonly ServiceChange[] {
    const changes = changesBetween(this.#services, services);
    for (const { was } of changes) if (was !== undefined) this.#forget(was);
    for (const { is } of changes) if (is !== undefined) this.#note(is);
    this.#services = services;
    return changes;
  }

  #note(service: MeshService): void {
    const { serviceID, ports, endpoints } = service;
    this.#byID.set(serviceID, service);
    if (ports.some(({ protocol }) => protocol === "sctp")) this.withSCTP.add(serviceID);
    if (hasFloatingIPv4(service)) this.withFloating.add(serviceID);
    for (const key of portKeysOf(ports)) this.ports.add(key, serviceID);
    for (const { address } of endpoints) this.addresses.add(address, serviceID);
    for (const name of interfacesNamed(ports)) this.interfaces.add(name, serviceID);
  }

  #forget({ serviceID, ports, endpoints }: MeshService): void {
    this.#byID.delete(serviceID);
    this.withSCTP.delete(serviceID);
    this.withFloating.delete(serviceID);
    for (const key of portKeysOf(ports)) this.ports.remove(key, serviceID);
    for (const { address } of endpoints) this.addresses.remove(address, serviceID);
    for (const name of interfacesNamed(ports)) this.interfaces.remove(name, serviceID);
  }
}

/** Service IDs by key. Most keys have a single service and need no set. */
class Owners {
  readonly #owners = new Map<string, string | ReadonlySet<string>>();

  keys(): Iterable<string> {
    return this.#owners.keys();
  }

  of(key: string): Iterable<string> {
    const owners = this.#owners.get(key);
    return typeof owners === "string" ? [owners] : (owners ?? []);
  }

  add(key: string, owner: string): void {
    const owners = this.#owners.get(key);
    this.#owners.set(key, owners === undefined ? owner : new Set([...this.of(key), owner]));
  }

  remove(key: string, owner: string): void {
    const others = new Set(this.of(key));
    others.delete(owner);
    if (others.size === 0) this.#owners.delete(key);
    else this.#owners.set(key, others);
  }
}

function portKeysOf(ports: MeshService["ports"]): readonly string[] {
  return ports.map(({ protocol, publishedPort }) => portKey(protocol, publishedPort));
}

/** Skips the equal services at both ends with one comparison each. */
function changesBetween(
  before: readonly MeshService[],
  after: readonly MeshService[],
): readonly ServiceChange[] {
  const shorter = Math.min(before.length, after.length);
  let start = 0;
  while (start < shorter && before[start] === after[start]) start += 1;
  let end = 0;
  while (end < shorter - start && before.at(-1 - end) === after.at(-1 - end)) end += 1;
  const left = before.slice(start, before.length - end);
  const found = new Map(left.map((service) => [service.serviceID, service]));
  const changes: ServiceChange[] = [];
  for (const is of after.slice(start, after.length - end)) {
    const was = found.get(is.serviceID);
    found.delete(is.serviceID);
    if (was !== is) changes.push(was === undefined ? { is } : { was, is });
  }
  for (const was of found.values()) changes.push({ was });
  return changes;
}
