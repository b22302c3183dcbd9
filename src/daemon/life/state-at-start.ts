/** Adapts a node's state to changes of its host since the last start, such as new addresses. */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { makePrivateDirectory, writeFileAtomic } from "../../base/disk/files.ts";
import { ConflictError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import { storeDirectory } from "../../manager/store/open-store.ts";
import { ownInterfaces } from "../../node/keeper/own-interfaces.ts";
import { managerAt } from "../../shared/certificates/client.ts";
import type { NodeCertificates } from "../../shared/certificates/node-certificates.ts";
import {
  DEFAULT_MANAGER_PORT,
  interfaceOf,
  listenAddrNow,
  listenFieldsOf,
  parseHostPort,
} from "../host/addresses.ts";
import { addressFieldsOf } from "../host/advertised-address.ts";
import type { SavedState, SavedStateFile } from "./saved-state.ts";

/** The time for another host to answer at this manager's address. It delays the start of a manager that has moved. */
const COPY_ANSWER_MS = 2_000;

/**
 * Throws if the data directory is a copy of a manager's that runs, or has run beside it. During a restart of that
 * manager, nodes would connect to this copy and follow its outdated store. So the copy gets a mark, which only a user
 * removes.
 */
export async function refuseCopy(
  dataDir: string,
  { role, nodeID, advertiseAddr }: SavedState,
  certificates: NodeCertificates | undefined,
): Promise<void> {
  const advertised = parseHostPort(advertiseAddr, DEFAULT_MANAGER_PORT);
  if (role !== "manager" || interfaceOf(advertised.host, ownInterfaces()) !== undefined) return;
  if (certificates === undefined) return;
  const mark = join(storeDirectory(dataDir), "is-copy");
  if (!existsSync(mark)) {
    const there = await managerAt(advertised, certificates.material, COPY_ANSWER_MS);
    if (there?.nodeID !== nodeID) return;
    makePrivateDirectory(storeDirectory(dataDir));
    writeFileAtomic(mark, "");
  }
  throw new ConflictError(
    `this host's ${dataDir} is a copy of the manager's at ${advertiseAddr}, which has run beside it: ` +
      "delete this copy, all of its cluster included, with 'weft reset --force'. " +
      `To replace that manager instead, stop it for good and delete ${mark}`,
  );
}

/**
 * Adds the interface of the node's address, because that interface may get another address later.
 */
export function withInterface(state: SavedState, file: SavedStateFile, log: Logger): SavedState {
  const { dataPathAddr, ...rest } = state;
  const followed = { ...rest, ...addressFieldsOf(state.advertiseAddr, dataPathAddr) };
  if (isDeepStrictEqual(followed, state)) return state;
  try {
    file.write(followed);
  } catch (error) {
    log.error("the interface of this node's address is not on disk", { error });
  }
  return followed;
}

/**
 * Adapts a manager's listen address if the host has lost it. The manager can then start, and users can give it a new
 * address. It listens in the family that it advertises.
 */
export function listeningNow(state: SavedState, log: Logger): SavedState {
  const { role, listenAddr: configured } = state;
  const { listenAddr, managers } = listenFieldsOf(
    state.advertiseAddr,
    listenAddrNow(configured, ownInterfaces()),
  );
  if (role !== "manager" || listenAddr === configured) return state;
  log.warn("the manager cannot use its listen address", { configured, listenAddr });
  return { ...state, listenAddr, managers };
}
