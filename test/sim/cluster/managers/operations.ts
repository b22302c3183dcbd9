/** Changes of the nodes' roles. */
import type { Random } from "../../../../src/base/random.ts";
import type { NodeRole } from "../../../../src/shared/cluster/objects.ts";
import { type Cluster, CommandError } from "../cluster.ts";
import type { SimNode } from "../node.ts";
import { type Operation, update } from "../operations/operation.ts";
import { pick } from "../world/chance.ts";
import { ledgerOf } from "./writers.ts";

const MANAGERS_MAX = 5;

export const ROLE_OPERATIONS: readonly Operation[] = [
  { name: "promote or demote a node", weight: 3, run: changeRole },
];

export async function changeRole(cluster: Cluster, random: Random): Promise<void> {
  const withRole = (role: string) =>
    cluster.nodes.filter(
      (node) => cluster.objectOf(node)?.spec.role === role && node.nodeID !== "",
    );
  const [managers, workers] = [withRole("manager"), withRole("worker")];
  const demotable = managers.length > 1 ? managers : [];
  const groups = [demotable, managers.length < MANAGERS_MAX ? workers : []];
  // Users mostly demote a manager because it is lost.
  const lost = demotable.filter((node) => isLost(cluster, node));
  const choices = [...groups, lost, lost].filter(({ length }) => length > 0);
  const node = pick(random, pick(random, choices) ?? []);
  if (node === undefined) throw new CommandError("no node can get another role");
  await setRole(cluster, random, node, managers.includes(node) ? "worker" : "manager");
}

function isLost({ leader, world }: Cluster, { daemon, host }: SimNode): boolean {
  return daemon?.isPaused !== false || !world.network.reaches(host, leader?.host ?? host);
}

export async function setRole(cluster: Cluster, random: Random, node: SimNode, Role: NodeRole) {
  const { nodeID, name } = node;
  const { roles } = ledgerOf(cluster);
  cluster.note(`docker node ${Role === "manager" ? "promote" : "demote"} ${name}`);
  roles.delete(nodeID);
  await update<object>(cluster, random, `/nodes/${nodeID}`, (spec) => ({ ...spec, Role }));
  roles.set(nodeID, Role);
}
