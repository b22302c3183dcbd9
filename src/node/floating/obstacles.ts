/** Finds what keeps this node from serving the ports behind each floating address. Pure. */
import { unreachable } from "../../base/assert.ts";
import type { PortProblem, ProxyProblem } from "../../shared/cluster/objects.ts";
import { portsOfRoutes } from "../../shared/cluster/routes/http-labels.ts";
import { keyOfSharer, type MeshService } from "../../shared/mesh/mesh.ts";

/** The part of an address' ports that a node does not serve. */
export interface Obstacle {
  /** Their number, at least 1. The node with the fewest is the best holder. */
  readonly ports: number;
  readonly isTotal: boolean;
  /** For the first of them. */
  readonly reason: string;
}

export interface LocalProblems {
  readonly portProblems: readonly PortProblem[];
  readonly proxyProblems: readonly ProxyProblem[];
}

export interface Findings extends LocalProblems {
  /** Whether the service has tasks, and the tunnel reaches none of them. */
  readonly reachesNoTaskOf: (service: MeshService) => boolean;
}

/** By address. An address whose ports are all served has no entry. */
export function obstaclesOf(
  services: readonly MeshService[],
  findings: Findings,
): ReadonlyMap<string, Obstacle> {
  const conflicts = new Map(findings.portProblems.map((one) => [keyOfSharer(one), one.reason]));
  const ports = services.flatMap((service) => {
    const { serviceName, floating = [], routes } = service;
    const tunnel = findings.reachesNoTaskOf(service)
      ? `its tunnel reaches no task of ${serviceName}`
      : undefined;
    const ofMesh = service.ports.map((port) => {
      const conflict = conflicts.get(keyOfSharer(port));
      return conflict && `port ${port.publishedPort}/${port.protocol}: ${conflict}`;
    });
    const ofProxy = portsOfRoutes(routes).map((port) =>
      findings.proxyProblems.map((one) => proxyReason(one, service, port)).find(Boolean),
    );
    return floating.flatMap((address) =>
      [...ofMesh, ...ofProxy].map((reason) => ({ address, reason: reason ?? tunnel })),
    );
  });
  const obstacles = new Map<string, Obstacle>();
  for (const [address, all] of Map.groupBy(ports, (port) => port.address)) {
    const reasons = all.flatMap(({ reason }) => reason ?? []);
    const [reason] = reasons;
    if (reason === undefined) continue;
    obstacles.set(address, {
      ports: reasons.length,
      isTotal: reasons.length === all.length,
      reason,
    });
  }
  return obstacles;
}

function proxyReason(
  problem: ProxyProblem,
  { serviceID, serviceName }: MeshService,
  port: number,
): string | undefined {
  switch (problem.kind) {
    case "port-conflict":
      return problem.port === port ? `another program has its proxy's port ${port}` : undefined;
    case "no-keys":
      return problem.port === port ? "its proxy has no certificates yet" : undefined;
    case "route":
      return problem.serviceID === serviceID
        ? `its proxy does not serve ${serviceName}`
        : undefined;
    case "access-log":
      return undefined;
    // All nodes get the same certificates.
    case "certificate":
    case "other-certificate":
      return undefined;
    case "missing":
    case "too-old":
    case "failed":
      return "its proxy does not run";
    default:
      return unreachable(problem);
  }
}
