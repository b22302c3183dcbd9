/** The daemons' processes in a guest. */
import { readdirSync, readFileSync } from "node:fs";
import { parseSchedstat } from "../cpu.ts";

/** The daemons of clusters that were measured. They stay stopped, because taking hosts down takes longer than the rest. */
const measured = new Set<number>();

export function stopDaemons(): void {
  for (const pid of daemons()) {
    process.kill(pid, "SIGSTOP");
    measured.add(pid);
  }
}

/** The daemons' own work is measured by itself. They stop for the second or so that a load takes. */
export async function withoutDaemons<Value>(action: () => Promise<Value>): Promise<Value> {
  const pids = daemons();
  for (const pid of pids) process.kill(pid, "SIGSTOP");
  try {
    return await action();
  } finally {
    for (const pid of pids) process.kill(pid, "SIGCONT");
  }
}

/** The daemons of the present cluster, with containerd's shims. Nothing else runs in the guest. */
function daemons(): readonly number[] {
  return running(/(^|\/)(dockerd|containerd(-shim[^/]*)?|node|weft[^/]*)$/);
}

function running(program: RegExp): readonly number[] {
  const pids = readdirSync("/proc").map(Number).filter(Number.isInteger);
  return pids.filter(
    (pid) => pid !== process.pid && !measured.has(pid) && program.test(programOf(pid)),
  );
}

function programOf(pid: number): string {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0")[0] ?? "";
  } catch {
    return ""; // the process has ended
  }
}

/**
 * CPU time of the daemons and of the tools with which Weft follows changes in the kernel. containerd is left out. Both
 * clusters need it for the same work, and in some guests its runtime wakes up hundreds of times a second.
 */
export function secondsAtRest(): number {
  const threads = running(/(^|\/)(dockerd|node|weft[^/]*|nft|ip)$/).flatMap((pid) =>
    readdirSync(`/proc/${pid}/task`).map((thread) => `/proc/${pid}/task/${thread}/schedstat`),
  );
  return threads.reduce((sum, file) => sum + parseSchedstat(readFileSync(file, "utf8")), 0);
}
