/** The attachments of one node or network, without a scan of all others. */
import { onceForEach } from "../../base/data/memo.ts";
import type { Attachment } from "../../shared/cluster/objects.ts";
import type { Snapshot } from "../store/store.ts";

/** A snapshot gives the same list each time, until an attachment changes. */
const byNode = onceForEach((all: readonly Attachment[]) => Map.groupBy(all, (one) => one.nodeID));
const byNetwork = onceForEach((all: readonly Attachment[]) =>
  Map.groupBy(all, ({ networkID }) => networkID),
);

export function attachmentsOfNode(snapshot: Snapshot, nodeID: string): readonly Attachment[] {
  return byNode(snapshot.list("attachment")).get(nodeID as Attachment["nodeID"]) ?? [];
}

export function attachmentsOfNetwork(snapshot: Snapshot, networkID: string): readonly Attachment[] {
  return byNetwork(snapshot.list("attachment")).get(networkID as Attachment["networkID"]) ?? [];
}
