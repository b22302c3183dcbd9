/** `swarm init`: a new cluster's store, with this node as its manager. */

import { present } from "../../base/data/defined.ts";
import { removeFile } from "../../base/disk/files.ts";
import type { ClusterID, NetworkID, NodeID } from "../../base/ids.ts";
import { newID } from "../../base/ids.ts";
import {
  createClusterCA,
  createManagerCertificates,
  nodeValidityMs,
  theCluster,
} from "../../manager/ca/cluster-ca.ts";
import type { DriverStore } from "../../manager/store/driver-store.ts";
import { initialObjects, uniqueLocalSubnet } from "../../manager/store/initial-objects.ts";
import { type OpenStoreInit, openStore, storeDirectory } from "../../manager/store/open-store.ts";
import {
  needsEncryption,
  switchEncryption,
  tunnelAddressOf,
} from "../../manager/store/queries/encryption.ts";
import { certificatesDirectory } from "../../shared/certificates/join.ts";
import type { NodeCertificates } from "../../shared/certificates/node-certificates.ts";
import type { InitRequest } from "../api/request/backend.ts";
import { DEFAULT_MANAGER_PORT, parseHostPort } from "../host/addresses.ts";
import { isInUse, storedClusterError } from "./stored-cluster.ts";

export interface NewClusterRequest extends InitRequest {
  readonly dataDir: string;
  /** CIDRs that overlay subnets keep clear of. */
  readonly hostRoutes: readonly string[];
  /** Whether the host has an address of IPv6 that others can reach. */
  readonly hasIPv6: boolean;
  /** Whether the host's kernel has WireGuard. */
  readonly canEncrypt: boolean;
}

/**
 * Creates a cluster's store, with this node as its manager, and the node's certificates. After a failure neither is left.
 * Throws ConflictError when the data directory holds a cluster.
 */
export async function createCluster(
  components: Pick<OpenStoreInit, "clock" | "log" | "meters">,
  request: NewClusterRequest,
): Promise<{ readonly store: DriverStore; readonly certificates: NodeCertificates }> {
  const { clock } = components;
  const { dataDir, dataPathAddr } = request;
  const store = await openStore({ ...components, dataDir });
  if (isInUse(store, dataDir)) {
    await store.close();
    throw storedClusterError(dataDir);
  }
  try {
    const clusterID = (request.clusterID ?? newID()) as ClusterID;
    const nodeID = newID<NodeID>();
    const { rootCA, joinTokens } = await createClusterCA(store, clock);
    const objects = initialObjects({
      ...request,
      clusterID,
      networkID: newID<NetworkID>(),
      rootCACertificate: rootCA.certificate,
      joinTokens,
      ...(request.hasIPv6 ? { ingressSubnet6: uniqueLocalSubnet(request.hostRoutes) } : {}),
    });
    const addr = parseHostPort(request.advertiseAddr, DEFAULT_MANAGER_PORT).host;
    const status = { state: "unknown", addr, ...present({ dataPathAddr }) } as const;
    await store.update((tx) => {
      tx.put("cluster", objects.cluster);
      tx.put("network", objects.network);
      tx.put("node", {
        id: nodeID,
        spec: { labels: {}, role: "manager", availability: request.availability },
        status,
        managerStatus: { leader: true, reachability: "reachable", addr: request.advertiseAddr },
      });
      if (request.canEncrypt && needsEncryption([tunnelAddressOf({ status })]))
        switchEncryption(tx, true);
    });
    const validityMs = nodeValidityMs(theCluster(store.view()));
    const directory = certificatesDirectory(dataDir);
    const identity = { rootCA, nodeID, clusterID };
    const certificates = await createManagerCertificates({
      ...identity,
      directory,
      validityMs,
      clock,
    });
    return { store, certificates };
  } catch (error) {
    await store.close();
    removeFile(storeDirectory(dataDir));
    throw error;
  }
}
