/** Handles a data directory that has a cluster but no node.json, as after an incomplete restore. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import { ConflictError, SystemError } from "../../base/errors.ts";
import type { NodeID } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import {
  createManagerCertificates,
  nodeValidityMs,
  openClusterCA,
} from "../../manager/ca/cluster-ca.ts";
import { StoreBackendFile } from "../../manager/etcd/store-backend-file.ts";
import { copiesIn } from "../../manager/store/automatic-copies.ts";
import { openStore, storeDirectory } from "../../manager/store/open-store.ts";
import { KINDS, type Snapshot, type Store } from "../../manager/store/store.ts";
import { certificatesDirectory } from "../../shared/certificates/join.ts";
import { NodeCertificates } from "../../shared/certificates/node-certificates.ts";
import type { Cluster, Node } from "../../shared/cluster/objects.ts";
import { DEFAULT_MANAGER_PORT, listenFieldsOf, parseHostPort } from "../host/addresses.ts";
import { addressFieldsOf } from "../host/advertised-address.ts";
import { noClusterMessage, type SavedState } from "./saved-state.ts";

interface StoreInit {
  readonly dataDir: string;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Whether the store, or an automatic copy of it, has objects. An interrupted `swarm init` leaves neither. */
export function isInUse(store: Store, dataDir: string): boolean {
  const snapshot = store.view();
  const hasObjects = KINDS.some((kind) => snapshot.list(kind).length > 0);
  return hasObjects || copiesIn(storeDirectory(dataDir)).length > 0;
}

/** Throws ConflictError when the data directory holds a cluster: a new one would replace it. */
export async function refuseStoredCluster(init: StoreInit): Promise<void> {
  await withStoredCluster(init, async () => {
    throw storedClusterError(init.dataDir);
  });
}

export function storedClusterError(dataDir: string): ConflictError {
  return new ConflictError(
    `${storeDirectory(dataDir)} holds a cluster, but ${join(dataDir, "node.json")} is missing. ` +
      "Restore that file and restart weft daemon, or continue the cluster on this host with 'docker swarm init --force-new-cluster'. " +
      "'weft reset --force' deletes the cluster: its services, networks, secrets and configs",
  );
}

/**
 * The content of node.json for the cluster's manager, from its certificate and the store. A missing certificate is issued again
 * with the CA's key from the store. Undefined when the data directory holds no cluster.
 */
export function rebuildSavedState(init: StoreInit): Promise<SavedState | undefined> {
  return withStoredCluster(init, async (store) => {
    const snapshot = store.view();
    const [cluster] = snapshot.list("cluster");
    if (cluster === undefined) {
      throw new SystemError(noClusterMessage(init.dataDir));
    }
    const node = managerIn(snapshot, cluster, init.dataDir);
    if (NodeCertificates.load(certificatesDirectory(init.dataDir)) === undefined) {
      await issueCertificate(init, store, { cluster, nodeID: node.id });
    }
    const addr = node.managerStatus?.addr ?? node.status.addr;
    const { port } = parseHostPort(addr, DEFAULT_MANAGER_PORT);
    return {
      nodeID: node.id,
      role: "manager",
      ...listenFieldsOf(addr, `0.0.0.0:${port}`),
      ...addressFieldsOf(addr, node.status.dataPathAddr),
    };
  });
}

/** The node of this host's certificate, else the cluster's only manager. */
function managerIn(snapshot: Snapshot, cluster: Cluster, dataDir: string): Node {
  const directory = certificatesDirectory(dataDir);
  const identity = NodeCertificates.load(directory)?.identity;
  const managers = snapshot.list("node").filter(({ spec }) => spec.role === "manager");
  const [only, ...others] = managers;
  const found =
    identity === undefined && others.length === 0
      ? only
      : managers.find(({ id }) => id === identity?.nodeID && cluster.id === identity.clusterID);
  if (found !== undefined) return found;
  throw new ConflictError(
    identity === undefined
      ? `${directory} has no certificate: restore it from the same backup as ${storeDirectory(dataDir)}`
      : `the certificate in ${directory} is not of a manager of the cluster in ${storeDirectory(dataDir)}: restore both from the same backup`,
  );
}

async function issueCertificate(
  { dataDir, clock }: StoreInit,
  store: Store,
  { cluster, nodeID }: { readonly cluster: Cluster; readonly nodeID: NodeID },
): Promise<void> {
  await createManagerCertificates({
    rootCA: openClusterCA(store),
    nodeID,
    clusterID: cluster.id,
    directory: certificatesDirectory(dataDir),
    validityMs: nodeValidityMs(cluster),
    clock,
  });
}

/** Runs `work` on the data directory's store if it holds objects, and closes it. */
async function withStoredCluster<T>(
  init: StoreInit,
  work: (store: Store) => Promise<T>,
): Promise<T | undefined> {
  const directory = storeDirectory(init.dataDir);
  if (!existsSync(directory)) return undefined;
  // The SQLite file of a replicated store is empty.
  if (new StoreBackendFile(directory).read() !== undefined) {
    throw new ConflictError(
      `${directory} holds the state of one of several managers, but ${join(init.dataDir, "node.json")} is missing: restore that file and restart weft daemon`,
    );
  }
  const store = await openStore(init);
  try {
    return isInUse(store, init.dataDir) ? await work(store) : undefined;
  } finally {
    await store.close();
  }
}
