/** Reads the signs of a running task's problems from the kernel. */
import { readFileSync } from "node:fs";
import { AttemptSocket } from "../../../../kernel/sockets/attempt-socket.ts";
import { throttledPeriods } from "../../../../kernel/system/cgroup.ts";

/** Counted from the start of a task's network namespace. */
export interface NetworkCounts {
  readonly packets: number;
  /** Events that may be failed attempts: refused or repeated SYNs, sent resets, and sent datagrams, as those of DNS. */
  readonly possibleFailures: number;
}

/** Each result is undefined if the process has ended, or the kernel lacks the means. */
export interface TaskProbes {
  networkCounts(pid: number): NetworkCounts | undefined;
  openAttempts(pid: number): Pick<AttemptSocket, "read" | "close"> | undefined;
  throttledPeriods(pid: number, containerID: string): number | undefined;
}

const POSSIBLE_FAILURES = [
  "Tcp:AttemptFails",
  "Tcp:RetransSegs",
  "Tcp:OutRsts",
  "Udp:OutDatagrams",
];

export const taskProbes: TaskProbes = {
  networkCounts: (pid) =>
    unlessFailing(() => countsIn(readFileSync(`/proc/${pid}/net/snmp`, "latin1"))),
  openAttempts: (pid) => unlessFailing(() => new AttemptSocket(`/proc/${pid}/ns/net`)),
  throttledPeriods: (pid, containerID) => unlessFailing(() => throttledPeriods(pid, containerID)),
};

/** Each protocol has a line of names and a line of values. */
function countsIn(snmp: string): NetworkCounts {
  const rows = snmp.split("\n").map((line) => line.split(" "));
  const count = (key: string) => {
    const [protocol, name = ""] = key.split(":");
    const [names = [], values = []] = rows.filter(([first]) => first === `${protocol}:`);
    return Number(values[names.indexOf(name)] ?? 0);
  };
  const sum = (keys: readonly string[]) => keys.reduce((all, key) => all + count(key), 0);
  // These include IPv6 for TCP.
  return {
    packets: sum(["Tcp:InSegs", "Udp:InDatagrams", "Udp:OutDatagrams"]),
    possibleFailures: sum(POSSIBLE_FAILURES),
  };
}

function unlessFailing<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
