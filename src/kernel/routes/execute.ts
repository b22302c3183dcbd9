/** Runs batches of network commands with `ip -batch` and `bridge -batch`. */
import { SystemError } from "../../base/errors.ts";
import { ensureKeyNamespace, KEY_NAMESPACE } from "../../node/datapath/encryption/key-namespace.ts";
import type { RunTool } from "../system/run.ts";
import { writeSysctl } from "../system/sysctl.ts";
import type { Batch, SettingBatch, ToolBatch } from "./batch.ts";

/** Throws at the first command that the kernel refuses. */
export async function execute(
  run: RunTool,
  batches: readonly Batch[],
  set: (setting: SettingBatch) => Promise<void> = ({ path, value }) => writeSysctl(path, value),
): Promise<void> {
  for (const batch of batches) {
    if (batch.tool === "sysctl") {
      await set(batch);
      continue;
    }
    if (batch.lines.some((line) => line.includes(KEY_NAMESPACE))) await ensureKeyNamespace(run);
    await runBatch(run, batch, []);
  }
}

/** Deletes objects. Missing ones are ignored. */
export async function executeRemovals(run: RunTool, batches: readonly Batch[]): Promise<void> {
  for (const batch of batches) {
    if (batch.tool !== "sysctl") await runBatch(run, batch, ["-force"]);
  }
}

const IS_GONE =
  /No such (process|file or directory|device)|Cannot find device|Cannot assign requested|address not available/i;

/** With `-force`, the tool continues after a missing object. */
async function runBatch(run: RunTool, batch: ToolBatch, flags: readonly string[]): Promise<void> {
  const input = `${batch.lines.join("\n")}\n`;
  const [tool = "", ...family] = batch.tool.split(" ");
  const { status, stderr } = await run(tool, [...family, ...flags, "-batch", "-"], input);
  if (status === 0) return;
  if (flags.length > 0 && failures(stderr).every((line) => IS_GONE.test(line))) return;
  throw new SystemError(`${batch.tool} refused: ${stderr.trim().replaceAll("\n", "; ")}`, {
    cause: input,
  });
}

/** Each failure has two lines: the kernel's error, and the line of the batch. */
export function failures(stderr: string): string[] {
  return stderr.split("\n").filter((line) => line !== "" && !line.startsWith("Command failed"));
}
