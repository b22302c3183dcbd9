/**
 * Reads one manager's own data while the managers have no quorum. etcd answers no client without one. So a second etcd
 * runs alone on a copy of the data, without a way to the other managers. The member's own data stays as it is.
 */
import { cp, rm } from "node:fs/promises";
import { join } from "node:path";
import { type Clock, within } from "../base/clock.ts";
import { UnavailableError } from "../base/errors.ts";
import type { Logger } from "../base/logger.ts";
import { DriverStore } from "../cluster/store/driver-store.ts";
import type { StoreKeys } from "../cluster/store/store-keys.ts";
import type { Store } from "../cluster/store.ts";
import { EtcdDriver } from "./etcd-driver.ts";
import { EtcdMember } from "./etcd-member.ts";
import { findEtcd } from "./etcd-program.ts";
import { etcdDirectory } from "./store-backend-file.ts";

/** The time for etcd to start on the copy. Then the read fails. */
const START_MS_MAX = 30_000;

export interface ReadWithoutQuorumInit {
  readonly nodeID: string;
  /** The directory of the cluster's store. */
  readonly storeDir: string;
  /** The directory of the member's sockets. */
  readonly runDir: string;
  readonly keys: StoreKeys;
  /** The path of an etcd program that replaces Weft's own. */
  readonly program: string | undefined;
  readonly clock: Clock;
  readonly log: Logger;
  readonly signal: AbortSignal;
}

/** Resolves with a closed store, which can only be read. It lacks the changes that this manager has missed. */
export async function readWithoutQuorum(init: ReadWithoutQuorumInit): Promise<Store> {
  const { nodeID, storeDir, keys, clock, log, signal } = init;
  const dataDir = join(storeDir, "etcd-copy");
  const runDir = join(init.runDir, "copy");
  const removeCopy = () => rm(dataDir, { recursive: true, force: true });
  const program = findEtcd(init.program);
  const member = new EtcdMember({ program, nodeID, dataDir, runDir, clock, log });
  const { client } = member;
  const driver = new EtcdDriver({ client, nodeID, clock, isFenced: true, codec: keys });
  try {
    await removeCopy();
    await cp(etcdDirectory(storeDir), dataDir, { recursive: true });
    member.start({ kind: "alone" });
    const starting = member.ready(signal);
    starting.catch(() => {});
    if (!(await within(clock, START_MS_MAX, starting))) {
      throw new UnavailableError("etcd does not start on a copy of this manager's data");
    }
    const stored = await driver.load();
    const store = new DriverStore({ driver, clock, log, keys }, stored, await driver.readSecrets());
    await store.close();
    return store;
  } finally {
    await driver.close();
    await member.stop();
    await removeCopy();
  }
}
