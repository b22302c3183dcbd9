/** The label `weft.publish.floating`, and `weft floating move`. */
import type { Random } from "../../../../src/base/random.ts";
import type { FloatingAnswer } from "../../../../src/daemon/api/weft/mesh/floating-answer.ts";
import { LABELS } from "../../../../src/shared/cluster/labels/label-table.ts";
import type { Cluster } from "../cluster.ts";
import type { SimNode } from "../node.ts";
import { pick } from "../world/chance.ts";
import { anyManager, NotApplicable, type Operation, update } from "./operation.ts";
import { kindOf, type ServiceSpec } from "./specs.ts";

/** A free address of the hosts' LAN. */
export function floatingAddress(cluster: Cluster, number = 1): string {
  const [first, second] = (cluster.nodes[0]?.host.address ?? "").split(".");
  return `${first}.${second}.250.${number}`;
}

export function moveAddress(cluster: Cluster, from: SimNode, address: string, to: string) {
  cluster.note(`weft floating move ${address} ${to}`);
  return cluster.ask(from, "POST", `/weft/floating/move?address=${address}&node=${to}`);
}

export async function addFloatingAddress(cluster: Cluster, random: Random): Promise<void> {
  const names = (cluster.objects?.list("service") ?? []).map(({ spec }) => spec.name);
  const published = names.filter((name) => ["web", "edge"].includes(kindOf(name)));
  const name = pick(random, published);
  if (name === undefined) throw new NotApplicable("no service has a port in the mesh");
  const address = floatingAddress(cluster, pick(random, [1, 2]));
  cluster.note(`docker service update --label-add ${LABELS.floating.name}=${address} ${name}`);
  await update<ServiceSpec>(cluster, random, `/services/${name}`, (spec) => ({
    ...spec,
    Labels: { ...spec.Labels, [LABELS.floating.name]: address },
  }));
}

export const FLOATING_OPERATIONS: readonly Operation[] = [
  {
    name: "give a service a floating address",
    weight: 2,
    keepsServing: true,
    run: addFloatingAddress,
  },
  {
    name: "move a floating address",
    weight: 2,
    keepsServing: true,
    async run(cluster, random) {
      const manager = anyManager(cluster, random);
      const { Addresses } = await cluster.ask<FloatingAnswer>(manager, "GET", "/weft/floating");
      const { Address = "", Standby = [] } = pick(random, Addresses) ?? {};
      const target = pick(random, Standby);
      const node = cluster.objects?.get("node", target?.ID ?? "");
      if (node?.spec.availability !== "active") throw new NotApplicable("no address can move");
      await moveAddress(cluster, manager, Address, node.id);
    },
  },
];
