/** The requests of `swarm init` and `swarm join` (api/types/swarm/swarm.go). */
import { DEFAULT_CLUSTER_SPEC } from "../../../manager/store/initial-objects.ts";
import { NODE_AVAILABILITIES } from "../../../shared/cluster/objects.ts";
import type { InitRequest, JoinRequest, ReconnectRequest } from "../request/backend.ts";
import { clusterSpec } from "./cluster.ts";
import {
  type Codec,
  flag,
  list,
  oneOf,
  required,
  struct,
  text,
  uint32,
  unlessEmpty,
} from "./schema.ts";

const texts = list(text);

const availability = required(
  "Availability",
  oneOf("swarm.NodeAvailability", NODE_AVAILABILITIES, (word) => `invalid Availability: "${word}"`),
  "active",
);

export const initRequest: Codec<InitRequest> = struct<InitRequest>("swarm.InitRequest", {
  listenAddr: required("ListenAddr", text, ""),
  advertiseAddr: required("AdvertiseAddr", text, ""),
  dataPathAddr: required("DataPathAddr", text, ""),
  dataPathPort: required("DataPathPort", uint32, 0),
  forceNewCluster: required("ForceNewCluster", flag, false),
  // Not of Docker's: programs such as Portainer know a cluster by its ID.
  clusterID: unlessEmpty("ClusterID", text),
  spec: required("Spec", clusterSpec, DEFAULT_CLUSTER_SPEC),
  availability,
  defaultAddrPool: required("DefaultAddrPool", texts, []),
  subnetSize: required("SubnetSize", uint32, 0),
  autoLockManagers: required("AutoLockManagers", flag, false),
});

export const unlockRequest: Codec<{ readonly unlockKey: string }> = struct<{
  readonly unlockKey: string;
}>("swarm.UnlockRequest", { unlockKey: required("UnlockKey", text, "") });

export const reconnectRequest: Codec<ReconnectRequest> = struct<ReconnectRequest>(
  "weft.ReconnectRequest",
  {
    manager: required("Manager", text, ""),
    advertiseAddr: required("AdvertiseAddr", text, ""),
    dataPathAddr: required("DataPathAddr", text, ""),
    token: required("Token", text, ""),
  },
);

export const joinRequest: Codec<JoinRequest> = struct<JoinRequest>("swarm.JoinRequest", {
  listenAddr: required("ListenAddr", text, ""),
  advertiseAddr: required("AdvertiseAddr", text, ""),
  dataPathAddr: required("DataPathAddr", text, ""),
  remoteAddrs: required("RemoteAddrs", texts, []),
  joinToken: required("JoinToken", text, ""),
  availability,
});
