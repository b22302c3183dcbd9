/** Reports to systemd, and reads the host's state from it. Does nothing if systemd has not started the daemon. */
import type { Logger } from "../../base/logger.ts";
import { runTool } from "../../kernel/system/run.ts";

/** The time for systemd to answer whether the host shuts down. */
const SYSTEMD_ANSWER_MS = 3_000;

/** Whether systemd stops this daemon because the host is shut down or restarted. */
export async function isHostStopping(): Promise<boolean> {
  if (process.env["NOTIFY_SOCKET"] === undefined) return false;
  const late = AbortSignal.timeout(SYSTEMD_ANSWER_MS);
  const asking = runTool("systemctl", ["is-system-running"], "", late);
  const result = await asking.catch(() => undefined);
  return result?.stdout.trim() === "stopping";
}

/** Reports to systemd that the API answers. `systemctl restart weft` waits for this. */
export async function tellSystemd(log: Logger): Promise<void> {
  if (process.env["NOTIFY_SOCKET"] === undefined) return;
  const problem = await runTool("systemd-notify", ["--ready"]).then(
    ({ status, stderr }) => (status === 0 ? undefined : stderr.trim()),
    (error: unknown) => error,
  );
  if (problem !== undefined)
    log.error("systemd does not know that the daemon has started", { problem });
}
