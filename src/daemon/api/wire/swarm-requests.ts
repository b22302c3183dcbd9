/** The requests of `swarm init` and `swarm join` (api/types/swarm/swarm.go). */

import {
  flag,
  oneOf,
  required,
  struct,
  structOf,
  text,
  texts,
  uint32,
  unlessEmpty,
} from "../../../shared/cluster/objects/schema.ts";
import {
  clusterSpec,
  DEFAULT_CLUSTER_SPEC,
  NODE_AVAILABILITIES,
} from "../../../shared/cluster/objects.ts";
import type { InitRequest, JoinRequest, ReconnectRequest } from "../request/backend.ts";

const availability = required(
  "Availability",
  oneOf("swarm.NodeAvailability", NODE_AVAILABILITIES, (word) => `invalid Availability: "${word}"`),
  "active",
);

export const initRequest = structOf<InitRequest>("swarm.InitRequest", {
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

export const unlockRequest = struct("swarm.UnlockRequest", {
  unlockKey: required("UnlockKey", text, ""),
});

export const reconnectRequest = structOf<ReconnectRequest>("weft.ReconnectRequest", {
  manager: required("Manager", text, ""),
  advertiseAddr: required("AdvertiseAddr", text, ""),
  dataPathAddr: required("DataPathAddr", text, ""),
  token: required("Token", text, ""),
});

export const joinRequest = structOf<JoinRequest>("swarm.JoinRequest", {
  listenAddr: required("ListenAddr", text, ""),
  advertiseAddr: required("AdvertiseAddr", text, ""),
  dataPathAddr: required("DataPathAddr", text, ""),
  remoteAddrs: required("RemoteAddrs", texts, []),
  joinToken: required("JoinToken", text, ""),
  availability,
});
