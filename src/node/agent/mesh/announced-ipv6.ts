/**
 * Keeps the IPv6 connections of a task that has just started. The gossip announces its IPv6 ports, but only until managers
 * know that it runs. Their mesh may get those ports later. In between, the datapath would delete the connections.
 * The task gets no new IPv6 clients in that time, and its UDP flows are balanced again.
 */
import { ingressOf, type Mesh, type MeshEndpoint } from "../../../shared/mesh/mesh.ts";
import type { EndpointOverrides } from "./corrected-mesh.ts";

export class AnnouncedIPv6 {
  /** Tasks whose IPv6 ports only the gossip has named. */
  #taskIDs = new Set<string>();

  /** Gives these tasks an empty list of IPv6 ports once the announcement has ended. Unchanged parts are the same objects. */
  keep(corrected: Mesh, overrides: EndpointOverrides): Mesh {
    const before = this.#taskIDs;
    this.#taskIDs = new Set();
    for (const [taskID, { ipv6Ports = [] }] of overrides)
      if (ipv6Ports.length > 0) this.#taskIDs.add(taskID);
    if (before.size === 0) return corrected;

    const isLacking = ({ taskID, ipv6Ports }: MeshEndpoint) =>
      ipv6Ports === undefined && before.has(taskID);
    const ingress = ingressOf(corrected);
    const lacking = ingress.services.flatMap(({ endpoints }) => endpoints.filter(isLacking));
    if (lacking.length === 0) return corrected;
    for (const { taskID } of lacking) this.#taskIDs.add(taskID);

    const kept = (one: MeshEndpoint) => (isLacking(one) ? { ...one, ipv6Ports: [] } : one);
    const services = ingress.services.map((one) =>
      one.endpoints.some(isLacking) ? { ...one, endpoints: one.endpoints.map(kept) } : one,
    );
    const networks = corrected.networks.map((one) =>
      one === ingress ? { ...one, services } : one,
    );
    return { ...corrected, networks };
  }
}
