/** `weft volume policy`, and the waits that `stay` causes. */
import { type Random } from "../../../../src/base/random.ts";
import { meetsExpressions } from "../../../../src/shared/cluster/nodes/constraints.ts";
import { type Service, type VolumePolicy } from "../../../../src/shared/cluster/objects.ts";
import { ledgerOf } from "../checks/rows.ts";
import type { Cluster } from "../cluster.ts";
import type { SimNode } from "../node.ts";
import { anyManager, type Operation } from "./operation.ts";

export const CHOOSE_STAY: Operation = {
  name: "choose the volume policy stay",
  weight: 2,
  run: (cluster, random) => choosePolicy(cluster, random, "stay"),
};

export async function choosePolicy(cluster: Cluster, random: Random, policy: VolumePolicy) {
  cluster.note(`weft volume policy ${policy}`);
  await cluster.ask(anyManager(cluster, random), "POST", `/weft/volumes/policy?name=${policy}`);
}

export function hasStay({ objects }: Cluster): boolean {
  return objects?.list("cluster")[0]?.volumePolicy !== "leave";
}

/** Whether the service waits on purpose, because a drained node has its volume. */
export function awaitsDrainedNode(cluster: Cluster, { spec }: Service): boolean {
  const volume = spec.taskTemplate.containerSpec.mounts?.[0]?.source ?? "";
  const hasIt = (node: SimNode) =>
    cluster.objectOf(node)?.spec.availability === "drain" &&
    ledgerOf(cluster).isCurrent(volume, node);
  return hasStay(cluster) && cluster.nodes.some(hasIt);
}

/** Whether the service waits on purpose, because its constraints exclude the node with its volume. An old task may continue there. */
export function awaitsExcludedNode(cluster: Cluster, { spec }: Service): boolean {
  const { containerSpec, placement } = spec.taskTemplate;
  const tasks = cluster.programs.filter(({ service }) => service === spec.name);
  const isAwaited = (node: SimNode) => {
    const object = cluster.objectOf(node);
    return (
      object !== undefined &&
      !meetsExpressions(placement?.constraints, object) &&
      ledgerOf(cluster).isCurrent(containerSpec.mounts?.[0]?.source ?? "", node) &&
      tasks.every(({ host }) => host === node.host)
    );
  };
  return hasStay(cluster) && cluster.nodes.some(isAwaited);
}
