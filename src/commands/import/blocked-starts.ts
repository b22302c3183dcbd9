/** Finds the services that cannot run in the other cluster yet, before any of them is stopped. Pure. */

import { meetsExpressions } from "../../shared/cluster/nodes/constraints.ts";
import type { Node } from "../../shared/cluster/objects.ts";
import type { SwarmNode, SwarmService } from "../../shared/docker/swarm-objects.ts";
import { hostsOf, localVolumes } from "./copied-service.ts";
import { groupsOf } from "./copy-plan.ts";
import { presentHostnames, runsIn, type SwarmSnapshot } from "./swarm-snapshot.ts";
import { resumed } from "./switch-service.ts";

export interface Clusters {
  readonly old: SwarmSnapshot;
  readonly weft: Pick<SwarmSnapshot, "nodes" | "tasks">;
}

/**
 * The reasons by name. `chosen` are services of Weft. Services that share a network with a blocked one wait too, because
 * the clusters do not share networks.
 */
export function blockedStarts(
  chosen: readonly SwarmService[],
  clusters: Clusters,
  isBack: boolean,
): ReadonlyMap<string, string> {
  const names = chosen.map(({ Spec }) => Spec.Name);
  const blocked = new Map<string, string>();
  for (const here of chosen) {
    const there = clusters.old.services.find(({ Spec }) => Spec.Name === here.Spec.Name);
    if (there === undefined) continue;
    const reason = isBack ? blockedThere(here, there, clusters) : blockedHere(there, clusters);
    if (reason !== undefined) blocked.set(here.Spec.Name, reason);
  }
  const waiting = [...blocked.keys()];
  for (const group of groupsOf(clusters.old)) {
    const first = group.find((name) => waiting.includes(name));
    for (const name of group) {
      if (first === undefined || blocked.has(name) || !names.includes(name)) continue;
      blocked.set(name, `waits with ${first}, as they share a network`);
    }
  }
  return blocked;
}

/** A service waits until the host of its volume has joined Weft. */
function blockedHere(there: SwarmService, { old, weft }: Clusters): string | undefined {
  const moved = presentHostnames(weft.nodes);
  const missing = hostsOf(there, old).filter((hostname) => !moved.has(hostname));
  return waitingFor(missing, there);
}

/** A service returns after the host of its volume, and only if the old Swarm has a node for it. */
function blockedThere(
  here: SwarmService,
  there: SwarmService,
  { old, weft }: Clusters,
): string | undefined {
  const ready = old.nodes.filter((node) => node.Status.State === "ready");
  const moved = presentHostnames(weft.nodes).difference(presentHostnames(ready));
  // The old Swarm shows a host as ready for some seconds after it has left.
  const inUse = runsIn(weft, here) ? presentHostnames(weft.nodes) : moved;
  const hosts = new Set([...hostsOf(here, weft), ...hostsOf(there, old)]);
  const waiting = waitingFor([...hosts.intersection(inUse)], there);
  if (waiting !== undefined) return `${waiting}. Move the host back to the old Swarm first`;
  const constraints = resumed(there.Spec).TaskTemplate.Placement.Constraints;
  const suits = (node: SwarmNode) =>
    node.Spec.Availability === "active" && meetsExpressions(constraints, nodeOf(node));
  if (!runsIn(weft, here) || ready.some(suits)) return undefined;
  const wanted = constraints.length === 0 ? "" : ` with ${constraints.join(", ")}`;
  return `stays here: the old Swarm has no ready and active node${wanted}`;
}

function waitingFor(hostnames: readonly string[], service: SwarmService): string | undefined {
  const volumes = localVolumes(service);
  if (volumes.length === 0 || hostnames.length === 0) return undefined;
  return `waits for ${hostnames.join(", ")}: volume ${volumes.join(", ")} is there`;
}

/** The fields of a node that constraints refer to. */
function nodeOf({ ID, Spec, Status, Description }: SwarmNode): Node {
  const { Hostname, Platform, Engine } = Description;
  return {
    id: ID,
    spec: { role: Spec.Role, labels: Spec.Labels },
    status: { addr: Status.Addr },
    description: {
      hostname: Hostname,
      platform: { os: Platform.OS, architecture: Platform.Architecture },
      engine: { labels: Engine.Labels },
    },
  } as Node;
}
