/** Runs commands for the links of overlay networks. */

import type { SettingBatch } from "../../../kernel/routes/batch.ts";
import { execute, executeRemovals } from "../../../kernel/routes/execute.ts";
import type { RunTool } from "../../../kernel/system/run.ts";
import { readSysctl, writeSysctl } from "../../../kernel/system/sysctl.ts";
import type { OverlayCommand } from "./overlay-command.ts";
import { overlayBatches } from "./overlay-command.ts";

/** Throws at the first command that the kernel refuses. */
export async function executeLinks(
  run: RunTool,
  commands: readonly OverlayCommand[],
): Promise<void> {
  await execute(run, overlayBatches(commands), setIfThere);
}

/** A bridge with a port of a small MTU has no IPv6 settings. */
async function setIfThere({ path, value }: SettingBatch): Promise<void> {
  if (path.startsWith("net/ipv6/") && readSysctl(path) === undefined) return;
  await writeSysctl(path, value);
}

/** Deletes objects. Missing ones are ignored. */
export async function executeLinkRemovals(
  run: RunTool,
  commands: readonly OverlayCommand[],
): Promise<void> {
  await executeRemovals(run, overlayBatches(commands));
}
