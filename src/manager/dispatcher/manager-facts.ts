/** Information for the nodes about their managers: addresses and trusted roots. Pure. */
import type { MessageInitShape } from "@bufbuild/protobuf";
import type { ManagerSchema, TrustSchema } from "../../shared/protocol/gen/weft_pb.ts";
import { issuingRootOf, rootsOf, theCluster } from "../ca/cluster-ca.ts";
import type { Snapshot } from "../store/store.ts";

export type ManagerAddress = MessageInitShape<typeof ManagerSchema>;
export type Trust = MessageInitShape<typeof TrustSchema>;

/** Time in which a manager can sign one certificate. When all nodes need one, each gets its share of the total. */
const RENEWAL_MS = 20;

export function managersIn(snapshot: Snapshot): readonly ManagerAddress[] {
  return snapshot
    .list("node")
    .flatMap(({ id, managerStatus }) =>
      managerStatus === undefined ? [] : [{ nodeId: id, addr: managerStatus.addr }],
    );
}

export function trustIn(snapshot: Snapshot): Trust {
  const cluster = theCluster(snapshot);
  return {
    roots: rootsOf(cluster).join(""),
    issuer: issuingRootOf(cluster),
    renewWithinMs: snapshot.list("node").length * RENEWAL_MS,
  };
}
