/** Finds clients that reach a task and are not served: it does not listen, or the cluster uses their address. Pure. */
import { hostOf } from "../../../../base/net/host-port.ts";
import { isWithin, withoutPrefixLength } from "../../../../base/net/ip-address.ts";
import { listenerProblem } from "../../../../manager/causes/traffic/listener-causes.ts";
import type { Task } from "../../../../shared/cluster/objects.ts";
import { taskName } from "../../../../shared/cluster/tasks/task-names.ts";
import type { KnownCluster } from "../mesh/mesh-source.ts";
import { type TracedPacket, taskAt } from "./traced-packet.ts";

/** Undefined unless the task's node has reported that nothing listens there. `to`: the task's address and port. */
export function whyNotListening(task: Task, protocol: string, to: string): string | undefined {
  const port = Number(to.slice(to.lastIndexOf(":") + 1));
  const isUnserved = task.status.findings?.listening?.unserved.some(
    (range) => range.protocol === protocol && range.first <= port && port <= range.last,
  );
  return isUnserved === true ? listenerProblem(task, task.status.findings?.listening) : undefined;
}

/** Undefined if the answer returns. `to`: the task's address and port. `seenAs`: the source that the task sees. */
export function whyUnanswered(
  known: KnownCluster,
  { entry, question }: TracedPacket,
  { to, seenAs }: { readonly to: string; readonly seenAs: string },
): string | undefined {
  const task = taskAt(known, hostOf(to));
  if (task === undefined) return undefined;
  const own = task.networksAttachments.flatMap(({ addresses }) => addresses);
  if (own.map(withoutPrefixLength).includes(seenAs)) {
    return `task ${taskName(task)} drops the packet, because it has the client's address ${seenAs} itself: give its network another --subnet`;
  }
  const inMesh = own.find((one) => withoutPrefixLength(one) === hostOf(to)) ?? "";
  const isInMesh = (address: string) => isWithin(address, inMesh);
  if (question.from.kind !== "uplink" || !isInMesh(question.source)) return undefined;
  // The route to a link's own network is more specific than that to the mesh.
  if (entry.description?.addresses.some(isInMesh) === true) return undefined;
  return `the answer is lost, because ${question.source} lies in the ingress network: give the nodes a more specific route to the client, or the ingress network another --subnet`;
}
