/** Makes a node a manager, or a manager a worker. Both begin at the other managers, and end with the node's new components. */

import { removeFile } from "../../base/disk/files.ts";
import { withPort } from "../../base/net/host-port.ts";
import { checkEtcd } from "../../manager/etcd/etcd-version.ts";
import { etcdDirectory, StoreBackendFile } from "../../manager/etcd/store-backend-file.ts";
import { StoreKeys } from "../../manager/store/store-keys.ts";
import type { NodeCertificates } from "../../shared/certificates/node-certificates.ts";
import { DEFAULT_MANAGER_PORT, listenFieldsOf, parseHostPort } from "../host/addresses.ts";
import { addressFieldsOf } from "../host/advertised-address.ts";
import { advertisedHost } from "../host/own-address.ts";
import { callAnyManager } from "../manager/manager-calls.ts";
import type { NodeRunner } from "./node-runner.ts";
import type { RunningNode } from "./running-node.ts";
import { rememberedManagers, type SavedState } from "./saved-state.ts";

/**
 * Joins the managers of the node's cluster. The node already has a manager's certificate. It is a manager on the disk before
 * it gets a vote: a cluster of two would not survive the loss of this vote.
 */
export async function becomeManager(
  runner: NodeRunner,
  state: SavedState,
  certificates: NodeCertificates,
): Promise<void> {
  const { nodeID, listenAddr, dataPathAddr } = state;
  const { port } = parseHostPort(listenAddr, DEFAULT_MANAGER_PORT);
  const addr = withPort(advertisedHost(state), port);
  // Before the admission, which moves the store of a single manager and adds a member.
  await checkEtcd(runner.etcd);
  const answer = await callAnyManager(state.managers, certificates, "admit", { nodeID, addr });
  new StoreBackendFile(runner.storeDir).write(answer.managers);
  const keys = new StoreKeys(runner.storeDir);
  keys.accept(answer.keys);
  await runner.halt();
  removeFile(etcdDirectory(runner.storeDir));
  const advertiseAddr = answer.managers[nodeID] ?? addr;
  const next: SavedState = {
    nodeID,
    role: "manager",
    ...listenFieldsOf(advertiseAddr, listenAddr),
    ...addressFieldsOf(advertiseAddr, dataPathAddr),
  };
  await runner.begin(next, certificates, { joining: answer.members, keys });
}

/** Ends a manager's part. From the moment when the state is written, a restart continues as a worker. */
export async function becomeWorker(runner: NodeRunner, running: RunningNode): Promise<void> {
  const { state, certificates, member } = running;
  const managers = otherManagers(running);
  // The other managers may need this one's vote to remove its member, so this comes before its components stop.
  await releaseManager(running, { isDemoted: true });
  const next: SavedState = { ...state, role: "worker", managers };
  // A worker needs no unlock key.
  certificates.protect(undefined);
  runner.file.write(next);
  await member.renewCertificate("worker");
  await runner.halt();
  runner.removeStore();
  await runner.run(next, certificates);
}

/** Resolves when the other managers' quorum no longer counts this one. */
export async function releaseManager(
  running: RunningNode,
  { isDemoted = false } = {},
): Promise<void> {
  const { manager, certificates } = running;
  if (manager === undefined || manager.others.length === 0) return;
  const { nodeID } = certificates.identity;
  await manager.handOver();
  await callAnyManager(otherManagers(running), certificates, "release", { nodeID, isDemoted });
}

/** Before its first session, a manager has the others' addresses only in its store. After a long absence, only the session has them. */
function otherManagers({ state, manager, remoteManagers }: RunningNode): readonly string[] {
  const sent = remoteManagers.filter(({ nodeID }) => nodeID !== "" && nodeID !== state.nodeID);
  return rememberedManagers(
    sent.map(({ addr }) => addr),
    manager?.others ?? [],
  );
}
