/** Waits for users' own containers to leave the cluster's networks. Nodes report that with a delay. */
import { delay } from "../../../base/clock.ts";
import type { Attachment, Network } from "../../../shared/cluster/objects.ts";
import { decodeContainerRows } from "../../../shared/docker/engine-objects.ts";
import { jsonOf } from "../engine/engine-proxy.ts";
import type { ApiCall } from "../request/call.ts";

/** After this time, a network with containers counts as used. */
export const DETACH_MS_MAX = 2_000;
export const DETACH_POLL_MS = 100;

/** A script may remove a container and then its network. */
export async function untilDetached(call: ApiCall, network: Network): Promise<void> {
  await untilGone(call, ({ networkID }) => networkID === network.id);
}

/** A script may remove a container of this host and then prune. Containers that exist are not waited for. */
export async function untilRemovalsReported(call: ApiCall): Promise<void> {
  const { backend, engine } = call.context;
  const { nodeID } = backend.status();
  const own = attachmentsOf(call).filter((each) => each.nodeID === nodeID);
  if (own.length === 0) return;
  const answer = await engine.get("/containers/json?all=1", call.signal);
  if (answer.status !== 200) return;
  const containers = decodeContainerRows(jsonOf(answer));
  const existing = new Set<string | undefined>(
    containers.flatMap(({ Id, Names }) => [Id, ...Names]),
  );
  const removed = own.filter(
    ({ containerID, containerName }) =>
      !existing.has(containerID) && !existing.has(`/${containerName}`),
  );
  const ids = new Set(removed.map(({ id }) => id));
  await untilGone(call, ({ id }) => ids.has(id));
}

async function untilGone(
  call: ApiCall,
  isAwaited: (attachment: Attachment) => boolean,
): Promise<void> {
  const { backend, clock } = call.context;
  for (let waitedMs = 0; waitedMs < DETACH_MS_MAX; waitedMs += DETACH_POLL_MS) {
    if (!attachmentsOf(call).some(isAwaited)) return;
    backend.member()?.agent.attachments.markDirty();
    await delay(clock, "detach", DETACH_POLL_MS, call.signal);
  }
}

/** Empty on a worker. */
function attachmentsOf({ context }: ApiCall): readonly Attachment[] {
  return context.backend.manager()?.store.view().list("attachment") ?? [];
}
