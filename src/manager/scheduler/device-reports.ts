/** The scheduler's wait for the nodes' reports on devices. */

import { nodeStateOf } from "../../shared/cluster/nodes/node-state.ts";
import type { Task } from "../../shared/cluster/objects.ts";
import { devicePathsOf, wantedDevices } from "../store/queries/wanted-devices.ts";
import type { Snapshot } from "../store/store.ts";

/**
 * Whether a ready node has yet to report on the task's devices, which takes one round trip. Without this wait, the first
 * node to answer would get all tasks.
 */
export function awaitsDeviceReports({ spec, nodeID }: Task, snapshot: Snapshot): boolean {
  const paths = devicePathsOf(spec).filter((path) => wantedDevices(snapshot).includes(path));
  if (paths.length === 0) return false;
  return snapshot
    .list("node")
    .filter((node) => (nodeID ?? node.id) === node.id && nodeStateOf(node).kind === "ready")
    .some(({ description }) => paths.some((path) => description?.devices?.[path] === undefined));
}
