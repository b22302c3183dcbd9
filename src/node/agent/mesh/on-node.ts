/** Finds one node's endpoints in the whole mesh. Lists never change in place, so each is searched once. */
import type { MeshEndpoint, NetworkMembers } from "../../../shared/mesh/mesh.ts";

interface Found {
  readonly nodeIndex: number;
  readonly endpoints: readonly MeshEndpoint[];
}

const found = new WeakMap<readonly MeshEndpoint[], Found>();

/** The list's endpoints on this node. */
export function onNode(list: readonly MeshEndpoint[], nodeIndex: number): readonly MeshEndpoint[] {
  const known = found.get(list);
  if (known?.nodeIndex === nodeIndex) return known.endpoints;
  const endpoints = list.filter((one) => one.nodeIndex === nodeIndex);
  found.set(list, { nodeIndex, endpoints });
  return endpoints;
}

/** A network's endpoints on this node: tasks of its services, and users' own containers. */
export function endpointsOnNode(
  { services, containers }: NetworkMembers,
  nodeIndex: number,
): readonly MeshEndpoint[] {
  const own: MeshEndpoint[] = [];
  for (const { endpoints } of services) own.push(...onNode(endpoints, nodeIndex));
  own.push(...onNode(containers, nodeIndex));
  return own;
}
