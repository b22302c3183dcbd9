/** An etcd of its own for one test. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { systemClock } from "../../../base/clock.ts";
import { silentLogger } from "../../../base/logger.ts";
import { ELECTION_MS_MIN } from "../elections.ts";
import { EtcdMember, type EtcdMemberInit } from "../etcd-member.ts";
import { findEtcd } from "../etcd-program.ts";

/** Why tests that need etcd are skipped; false where it is there. */
export function missingEtcd(): string | false {
  try {
    findEtcd();
    return false;
  } catch {
    return "no etcd: run 'make setup'";
  }
}

export function memberInit(directory: string, nodeID: string): EtcdMemberInit {
  return {
    program: findEtcd(),
    nodeID,
    dataDir: join(directory, `${nodeID}-data`),
    runDir: join(directory, nodeID),
    // A start waits for up to this time, with a real etcd in real time.
    electionMs: ELECTION_MS_MIN,
    clock: systemClock,
    log: silentLogger,
  };
}

export async function withDirectory(run: (directory: string) => Promise<void>): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), "weft-etcd-"));
  try {
    await run(directory);
  } finally {
    await rm(directory, { recursive: true, force: true, maxRetries: 5 });
  }
}

/** A cluster of one member. */
export async function withEtcd(run: (member: EtcdMember) => Promise<void>): Promise<void> {
  await withDirectory(async (directory) => {
    const member = new EtcdMember(memberInit(directory, "n1"));
    try {
      member.start({ kind: "new" });
      await member.ready();
      await run(member);
    } finally {
      await member.stop();
    }
  });
}
