/**
 * `weft repair` on one of several managers. Its etcd data is moved aside. At its next start, a manager without that data
 * joins the others again and gets their state.
 */

import { copyFileSync, existsSync, mkdirSync } from "node:fs";
import { basename, join } from "node:path";
import { moveFile, removeFile, syncWritten } from "../../base/disk/files.ts";
import { ConflictError } from "../../base/errors.ts";
import {
  etcdDirectory,
  type ManagerAddresses,
  StoreBackendFile,
} from "../../manager/etcd/store-backend-file.ts";
import { storeDirectory } from "../../manager/store/open-store.ts";
import { storeFile } from "../../manager/store/sqlite-driver.ts";
import { managerAt } from "../../shared/certificates/client.ts";
import { certificatesDirectory } from "../../shared/certificates/join.ts";
import { NodeCertificates } from "../../shared/certificates/node-certificates.ts";
import { DEFAULT_MANAGER_PORT, parseHostPort } from "../host/addresses.ts";
import type { LaterManager } from "../manager/later-manager-file.ts";

const ANSWER_MS_MAX = 5_000;
/** The directory of the old data. It is outside the store's, which the daemon empties before it joins again. */
export const REPLACED_STORE = "replaced-store";
/** Files of the store that are needed to read etcd's data. */
const COMPANIONS = ["keys.json", "engine.json"];

/** Resolves with the directory of the old data. Throws unless the other managers are a quorum without this one. */
export async function repairReplica(dataDir: string, managers: ManagerAddresses): Promise<string> {
  const all = Object.keys(managers).length;
  const answering = await countOthers(dataDir, managers);
  if (answering <= all / 2) {
    throw new ConflictError(
      `this is one of several managers, and gets its state from the others. That needs more than half of all ${all} managers, ` +
        `and ${answering} answer: start and unlock them. If there are too few for good, see "When most managers are lost" in operate/managers.md`,
    );
  }
  return moveAside(dataDir, [etcdDirectory(storeDirectory(dataDir))]);
}

/** The same for a manager whose store is from a time when it was the only one. Throws unless the later manager answers. */
export async function repairPastManager(dataDir: string, later: LaterManager): Promise<string> {
  const managers = { [later.nodeID]: later.addr };
  if ((await countOthers(dataDir, managers)) === 0) {
    throw new ConflictError(
      `the manager at ${later.addr} has a later state, and does not answer: start and unlock it. ` +
        'If it is lost for good, see "A manager from the past" in operate/managers.md',
    );
  }
  const storeDir = storeDirectory(dataDir);
  new StoreBackendFile(storeDir).write(managers);
  const sqlite = storeFile(storeDir);
  return moveAside(dataDir, [etcdDirectory(storeDir), sqlite, `${sqlite}-wal`]);
}

/** Returns the directory that has these paths of the store afterwards. */
function moveAside(dataDir: string, paths: readonly string[]): string {
  const storeDir = storeDirectory(dataDir);
  const aside = join(dataDir, REPLACED_STORE);
  const existing = paths.filter((path) => existsSync(path));
  if (existing.length === 0) return aside;
  removeReplaced(dataDir);
  mkdirSync(aside, { mode: 0o700 });
  for (const name of COMPANIONS.filter((each) => existsSync(join(storeDir, each)))) {
    copyFileSync(join(storeDir, name), join(aside, name));
  }
  syncWritten(aside);
  for (const path of existing) moveFile(path, join(aside, basename(path)));
  return aside;
}

/** Removes the old data, which has secrets. Called when the node has the others' state, or needs none. */
export function removeReplaced(dataDir: string): void {
  removeFile(join(dataDir, REPLACED_STORE));
}

/** The number of other managers that answer. */
async function countOthers(dataDir: string, managers: ManagerAddresses): Promise<number> {
  const certificates = NodeCertificates.loadLocked(certificatesDirectory(dataDir));
  if (certificates === undefined) return 0;
  const answers = Object.entries(managers).map(async ([nodeID, addr]) => {
    if (nodeID === certificates.identity.nodeID) return false;
    const server = parseHostPort(addr, DEFAULT_MANAGER_PORT);
    return (await managerAt(server, certificates.material, ANSWER_MS_MAX))?.nodeID === nodeID;
  });
  return (await Promise.all(answers)).filter(Boolean).length;
}
