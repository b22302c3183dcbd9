/** Finds the networks that a running task has left, as by `docker network disconnect`. */
import { onceForEach } from "../../../../base/data/memo.ts";
import { overlayLinkKey } from "../../../datapath/index.ts";
import type { KeeperEndpoint } from "../../../keeper/protocol.ts";
import type { FactReader, LocalTask } from "../../facts.ts";
import { linkOf } from "../link-watch.ts";
import type { TaskProcessReader } from "../processes.ts";

export interface DisconnectionSources {
  readonly facts: FactReader;
  readonly processes: Pick<TaskProcessReader, "runsIn">;
}

/** The networks' IDs. Undefined if there are none. */
export function disconnectedNetworks(
  { task, status }: Pick<LocalTask, "task" | "status">,
  { facts, processes }: DisconnectionSources,
): readonly string[] | undefined {
  const { mesh, endpoints } = facts.now;
  const { pid, containerID } = status.containerStatus ?? {};
  const reported = status.findings?.disconnected;
  if (status.state !== "running" || pid === undefined || containerID === undefined)
    return undefined;
  if (mesh === undefined || endpoints === undefined) return reported;
  const left = task.networksAttachments.filter((attachment) => {
    const link = linkOf(attachment, mesh);
    return link !== undefined && !joinedLinks(endpoints).has(link);
  });
  if (left.length === 0) return undefined;
  // The Engine also disconnects a container that has ended, and may report that end much later.
  return processes.runsIn(pid, containerID) ? left.map(({ network }) => network.id) : reported;
}

const joinedLinks = onceForEach((endpoints: readonly KeeperEndpoint[]): ReadonlySet<string> => {
  const joined = endpoints.filter(({ state }) => state === "joined");
  return new Set(
    joined.map(({ vni, address }) => (vni === undefined ? address : overlayLinkKey(vni, address))),
  );
});
