/** `weft repair`: continues a manager's cluster from a damaged store. */
import { join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import { defined } from "../../base/data/defined.ts";
import { lockFile } from "../../base/disk/lock.ts";
import type { NodeID } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import { StoreBackendFile } from "../../manager/etcd/store-backend-file.ts";
import { openStore, storeDirectory } from "../../manager/store/open-store.ts";
import { repairStore, type StoreRepair } from "../../manager/store/repair-store.ts";
import { RestoredMark } from "../../manager/store/restored-mark.ts";
import { isLocked, StoreKeys } from "../../manager/store/store-keys.ts";
import { advertisedHostOf } from "../host/advertised-address.ts";
import { SavedStateFile } from "../life/saved-state.ts";
import { LaterManagerFile } from "../manager/later-manager-file.ts";
import { repairPastManager, repairReplica } from "./repair-replica.ts";

export interface RepairInit {
  readonly dataDir: string;
  readonly clock: Clock;
  readonly log: Logger;
  /** Asks for the unlock key of a cluster with autolock. */
  readonly unlockKey: () => Promise<string>;
}

/** On one of several managers, only the directory with its old data. */
export type ReplicaRepair = Pick<StoreRepair, "aside">;

/** Undefined when nothing is damaged. The daemon must not run. */
export async function repairCluster(
  init: RepairInit,
): Promise<StoreRepair | ReplicaRepair | undefined> {
  const { dataDir, clock } = init;
  const running = `a weft daemon uses ${dataDir}: stop it first`;
  const lock = lockFile(join(dataDir, "daemon.lock"), running);
  try {
    const directory = storeDirectory(dataDir);
    const later = new LaterManagerFile(directory).read();
    if (later !== undefined) return { aside: await repairPastManager(dataDir, later) };
    const managers = new StoreBackendFile(directory).read();
    if (managers !== undefined) return { aside: await repairReplica(dataDir, managers) };
    const unlockKey = isLocked(directory) ? await init.unlockKey() : undefined;
    const keys = StoreKeys.load(directory, unlockKey);
    const repair = await repairStore(directory, clock.now(), keys);
    if (repair === undefined) return undefined;
    new RestoredMark(directory).set();
    await restoreOwnNode(init, keys);
    return repair;
  } finally {
    lock.release();
  }
}

/** Without its own node in the store, a manager would refuse its own session. */
async function restoreOwnNode(init: RepairInit, keys: StoreKeys): Promise<void> {
  const state = new SavedStateFile(init.dataDir).read();
  if (state?.role !== "manager") return;
  const { nodeID, advertiseAddr: addr, dataPathAddr } = state;
  const store = await openStore({ ...init, keys });
  try {
    await store.update((tx) => {
      if (tx.get("node", nodeID) !== undefined) return;
      tx.put("node", {
        id: nodeID as NodeID,
        spec: { labels: {}, role: "manager", availability: "active" },
        status: { state: "unknown", addr: advertisedHostOf(addr), ...defined({ dataPathAddr }) },
        managerStatus: { leader: true, reachability: "reachable", addr },
      });
    });
  } finally {
    await store.close();
  }
}
