/** Reads the state of a task's first process from the kernel. */
import { readFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { constants } from "node:os";
import { hadMemoryKill } from "../../../kernel/system/cgroup.ts";
import {
  serversOf,
  socketCountsOf,
  socketsOf,
  type TaskServers,
  type TaskSockets,
} from "./task-sockets.ts";

export interface TaskProcessReader {
  /**
   * Sockets in the process's network namespace. Undefined if they cannot be read, since the process has ended or is
   * invisible here.
   */
  sockets(pid: number): Promise<TaskSockets | undefined>;
  /** The same without connections, which is cheaper. */
  servers(pid: number): Promise<TaskServers | undefined>;
  /** The kernel's socket counts by kind. Undefined if they cannot be read. Cheap, unlike the sockets themselves. */
  counts(pid: number): Promise<string | undefined>;
  /** Whether the process reacts to this signal, by default SIGTERM. Undefined if the kernel does not show it now. */
  handles(pid: number, signal?: string): Promise<boolean | undefined>;
  /** Whether the process exists and belongs to this container. Another process may have got its ID. */
  runsIn(pid: number, containerID: string): boolean;
  /** How many processes of this host the kernel has killed for lack of memory. Undefined if that cannot be read. */
  memoryKills(): number | undefined;
  /** Whether the kernel has killed a process of this running container for lack of memory. */
  hadMemoryKill(pid: number, containerID: string): boolean;
}

/** From /proc and the cgroups. */
export const taskProcesses: TaskProcessReader = {
  sockets: socketsOf,
  servers: serversOf,
  counts: socketCountsOf,
  handles: async (pid, signal) => {
    const status = await readFile(`/proc/${pid}/status`, "latin1").catch(() => "");
    const wchan = await readFile(`/proc/${pid}/wchan`, "latin1").catch(() => NOT_ASLEEP);
    return handlesSignal(status, wchan, signal);
  },
  runsIn: (pid, containerID) => {
    try {
      // Each of the Engine's cgroup drivers names a container's group after its ID.
      return readFileSync(`/proc/${pid}/cgroup`, "latin1").includes(containerID);
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      // Other errors, such as a lack of file descriptors, are no reason to replace a task.
      return code !== "ENOENT" && code !== "ESRCH";
    }
  },
  memoryKills: () => {
    try {
      const count = /^oom_kill (\d+)$/m.exec(readFileSync("/proc/vmstat", "latin1"))?.[1];
      return count === undefined ? undefined : Number(count);
    } catch {
      return undefined;
    }
  },
  hadMemoryKill,
};

/** The unit of processor time in /proc (USER_HZ). */
const TICK_MS = 10;

/** Processor time of a process and its ended children (proc(5): utime, stime, cutime, cstime). */
export function workedMsIn(stat: string): number {
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return fields.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks) * TICK_MS, 0);
}

/** The `wchan` of a process that runs. Otherwise it names the kernel's function in which the process sleeps. */
const NOT_ASLEEP = "0";

/**
 * The first process of a PID namespace gets only signals that it handles or blocks (pid_namespaces(7)). `status` has the
 * format of proc(5). Without the needed lines the signal counts as effective.
 *
 * The masks lack the signals that a process awaits in sigtimedwait(2), as tini does. So they prove that a signal is ignored
 * only while the process sleeps elsewhere.
 */
export function handlesSignal(
  status: string,
  wchan: string,
  signal = "SIGTERM",
): boolean | undefined {
  const number = signalNumber(signal);
  const isFirst = /^NSpid:.*\t1$/m.test(status);
  if (!isFirst || number === undefined || number === constants.signals.SIGKILL) return true;
  const masks = [...status.matchAll(/^Sig(?:Blk|Cgt):\s*([0-9a-f]+)$/gm)];
  if (masks.some(([, mask]) => (BigInt(`0x${mask}`) >> BigInt(number - 1)) & 1n)) return true;
  return wchan === NOT_ASLEEP ? undefined : wchan.includes("sigtimedwait");
}

/** Whether a signal is the container's stop signal. */
export function isStopSignal(signal: string, stopSignal = "SIGTERM"): boolean {
  return signalNumber(signal) === signalNumber(stopSignal);
}

/** Images name it as SIGTERM, TERM or 15. */
function signalNumber(signal: string): number | undefined {
  if (/^\d+$/.test(signal)) return Number(signal);
  const name = signal.toUpperCase().replace(/^(?!SIG)/, "SIG");
  return constants.signals[name as NodeJS.Signals];
}
