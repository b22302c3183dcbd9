/** Archives the old Swarm's state, which a move back needs. */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { type Clock, delay } from "../../base/clock.ts";
import { syncWritten, toolFailure } from "../../base/disk/files.ts";
import { messageOf, SystemError } from "../../base/errors.ts";
import { type ProgramResult, runProgram } from "../../base/process/program.ts";

const ARCHIVE_MS_MAX = 10 * 60_000;
const PAUSE_MS = 1_000;
const ATTEMPTS_MAX = 30;
/** The exit status of GNU tar if a file changed while it was read. That archive may be inconsistent. */
const FILE_CHANGED = 1;

export interface StateArchiveInit {
  readonly backupFile: string;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/**
 * The Swarm still runs, and writes to its files, as it does after a drain. So this repeats the archive until no file
 * has changed while it was read.
 */
export async function archiveState(
  engineRoot: string,
  { backupFile, clock, signal }: StateArchiveInit,
): Promise<void> {
  if (!existsSync(join(engineRoot, "swarm"))) return;
  for (let attempt = 1; ; attempt++) {
    const { status, stderr } = await runTar(engineRoot, backupFile);
    if (status === 0) return syncWritten(backupFile);
    if (status !== FILE_CHANGED || attempt === ATTEMPTS_MAX) {
      const reason = messageOf(toolFailure(backupFile, stderr));
      const fix =
        status === FILE_CHANGED
          ? ". Repeat the command when no task of the old Swarm starts or stops"
          : "";
      throw new SystemError(
        `the old Swarm's state cannot be kept, so this host stays: ${reason}${fix}`,
      );
    }
    await delay(clock, "changed state", PAUSE_MS, signal);
  }
}

/** Only root can read the archive, because it has the Swarm's secrets and their key. */
async function runTar(engineRoot: string, backupFile: string): Promise<ProgramResult> {
  const previous = process.umask(0o077);
  try {
    const args = ["-C", engineRoot, "-cf", backupFile, "swarm"];
    const environment = { ...process.env, LC_ALL: "C" };
    return await runProgram("tar", args, { environment, deadlineMs: ARCHIVE_MS_MAX });
  } finally {
    process.umask(previous);
  }
}
