/**
 * This node's ended endpoints that managers have removed lately. A node without a session still has them in its mesh, and
 * would use them again if their announcement ended at once.
 */
import type { Mesh } from "../../../shared/mesh/mesh.ts";
import { endpointsOnNode } from "../mesh/on-node.ts";
import { LATE_MESH_MS } from "./own-endpoints.ts";

/** This many endpoints take about a fifth of a packet. An announcement that exceeds one packet spreads slowly. */
const REMOVED_MAX = 8;

export class RemovedEndpoints {
  readonly #nodeID: string;
  #mesh: Mesh | undefined;
  #listed: ReadonlySet<string> = new Set();
  /** Only these may be announced after their removal. Managers also remove living endpoints of a node that seems dead. */
  #endedAndListed: ReadonlySet<string> = new Set();
  #removed: readonly { readonly taskID: string; readonly at: number }[] = [];

  constructor(nodeID: string) {
    this.#nodeID = nodeID;
  }

  /** Notes the present mesh, and returns the IDs of the removed tasks. `now` is monotonic. */
  update(mesh: Mesh, ended: ReadonlySet<string>, now: number): readonly string[] {
    const listed = mesh === this.#mesh ? this.#listed : tasksOnNode(mesh, this.#nodeID);
    const fresh = [...this.#endedAndListed.difference(listed)].map((taskID) => ({
      taskID,
      at: now,
    }));
    this.#mesh = mesh;
    this.#listed = listed;
    this.#endedAndListed = listed.intersection(ended);
    this.#removed = [...this.#removed, ...fresh]
      .filter(({ taskID, at }) => !listed.has(taskID) && now - at < LATE_MESH_MS)
      .slice(-REMOVED_MAX);
    return this.#removed.map(({ taskID }) => taskID);
  }
}

function tasksOnNode({ nodes, networks }: Mesh, nodeID: string): ReadonlySet<string> {
  const self = nodes.find((node) => node.nodeID === nodeID);
  const endpoints = self && networks.flatMap((network) => endpointsOnNode(network, self.index));
  return new Set(endpoints?.map(({ taskID }) => taskID));
}
