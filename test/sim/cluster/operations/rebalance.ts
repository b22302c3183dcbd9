/** `weft rebalance --detach`, mostly after a drained node has become active again. */
import type { Random } from "../../../../src/base/random.ts";
import type { RebalanceAnswer } from "../../../../src/daemon/api/weft/services/rebalance-answer.ts";
import type { Cluster } from "../cluster.ts";
import { setAvailability } from "./nodes.ts";
import { anyManager, type Operation } from "./operation.ts";

export const REBALANCE: Operation = {
  name: "rebalance",
  weight: 3,
  keepsServing: true,
  async run(cluster, random) {
    const drained = cluster.nodes.find(
      (node) => cluster.objectOf(node)?.spec.availability === "drain",
    );
    if (drained !== undefined) await setAvailability(cluster, random, drained, "active");
    await rebalance(cluster, random);
  },
};

export function rebalance(cluster: Cluster, random: Random): Promise<RebalanceAnswer> {
  cluster.note("weft rebalance --detach");
  return cluster.ask(anyManager(cluster, random), "POST", "/weft/rebalance");
}
