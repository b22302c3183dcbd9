/** Sends a node to the manager that leads: only that one has sessions. */
import { create } from "@bufbuild/protobuf";
import type { SessionStream } from "../../manager/dispatcher/node-session.ts";
import type { ManagerAddresses } from "../../manager/etcd/store-backend-file.ts";
import { ManagerFrameSchema } from "../../shared/protocol/gen/weft_pb.ts";

export interface RedirectInit {
  readonly ownNodeID: string;
  readonly leaderID: string | undefined;
  readonly managers: ManagerAddresses;
}

/** The node tries the managers in this order, after the one that it is at. */
export function redirectSession(stream: SessionStream, init: RedirectInit): void {
  stream.on("error", () => {});
  stream.on("data", () => {});
  const managers = redirectOrder(init).map(([nodeId, addr]) => ({ nodeId, addr }));
  stream.write(create(ManagerFrameSchema, { kind: { case: "managers", value: { managers } } }));
  stream.end();
}

/**
 * The leader comes first, and this manager last. The others are in the order of a ring that begins after this manager.
 * A node that managers without a leader redirect then reaches all of them, and does not alternate between two.
 */
export function redirectOrder({
  ownNodeID,
  leaderID,
  managers,
}: RedirectInit): (readonly [nodeID: string, addr: string])[] {
  const rank = (nodeID: string) => {
    if (nodeID === ownNodeID) return 3;
    if (nodeID === leaderID) return 0;
    return nodeID > ownNodeID ? 1 : 2;
  };
  return Object.entries(managers).sort(
    ([a], [b]) => rank(a) - rank(b) || Number(a > b) - Number(a < b),
  );
}
