/**
 * Reads the store in a member's files without the other members. A member that has started without a quorum answers no
 * request, so a second etcd runs on a copy of its files, as a cluster of its own.
 */
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { cp } from "node:fs/promises";
import { join } from "node:path";
import { within } from "../../base/clock.ts";
import { writeFailure } from "../../base/disk/files.ts";
import { UnavailableError } from "../../base/errors.ts";
import { stopAll } from "../../base/lifecycle.ts";
import { DriverStore } from "../store/driver-store.ts";
import type { StoreKeys } from "../store/store-keys.ts";
import { ELECTION_MS_MIN } from "./elections.ts";
import { EtcdDriver } from "./etcd-driver.ts";
import { EtcdMember, type EtcdMemberInit } from "./etcd-member.ts";

/** The time for the second etcd to start. Then the reading fails. */
const START_MS_MAX = 60_000;

export interface ReadAloneInit extends EtcdMemberInit {
  readonly keys: StoreKeys;
  /** The directory for the copy. It is removed afterwards. */
  readonly copyDir: string;
  readonly signal: AbortSignal | undefined;
}

/** Calls `read` with the store. The member and its files stay as they are. */
export async function readAlone<T>(
  init: ReadAloneInit,
  read: (store: DriverStore) => Promise<T>,
): Promise<T> {
  const { nodeID, keys, copyDir, clock, log } = init;
  mkdirSync(init.runDir, { recursive: true, mode: 0o700 });
  const runDir = mkdtempSync(join(init.runDir, "copy-"));
  // Even a single member waits for up to an election timeout before it leads.
  const member = new EtcdMember({ ...init, dataDir: copyDir, runDir, electionMs: ELECTION_MS_MIN });
  const { client } = member;
  const driver = new EtcdDriver({ client, nodeID, clock, isFenced: true, codec: keys });
  try {
    rmSync(copyDir, { recursive: true, force: true });
    await copyFiles(init.dataDir, copyDir);
    member.start({ kind: "alone" });
    const starting = member.ready(init.signal);
    if (!(await within(clock, START_MS_MAX, starting))) {
      starting.catch(() => {});
      throw new UnavailableError("etcd cannot read this manager's files: see the daemon's log");
    }
    const stored = await driver.load();
    const secrets = await driver.readSecrets();
    return await read(new DriverStore({ driver, clock, log, keys }, stored, secrets));
  } finally {
    await stopAll([() => driver.close(), () => member.stop()]);
    for (const path of [runDir, copyDir]) rmSync(path, { recursive: true, force: true });
  }
}

/** The log comes last, because it must not be older than the database. Its `.tmp` file is empty space. */
async function copyFiles(from: string, to: string): Promise<void> {
  const options = { recursive: true, filter: (path: string) => !path.endsWith(".tmp") };
  try {
    for (const part of ["member/snap", "member/wal"]) {
      await cp(join(from, part), join(to, part), options);
    }
  } catch (error) {
    throw writeFailure(to, error);
  }
}
