/** Identifies a process after its end, since the kernel reuses process IDs. */
import { readFileSync } from "node:fs";

export interface ProcessMark {
  readonly pid: number;
  /** Boot ID and clock ticks since boot; empty for a process that has ended. */
  readonly startTime: string;
}

export function markOf(pid: number): ProcessMark {
  return { pid, startTime: startTimeOf(pid) ?? "" };
}

/** Reads a mark that was written as JSON; undefined when the file is absent or incomplete. */
export function readMark(file: string): ProcessMark | undefined {
  try {
    return JSON.parse(readFileSync(file, "utf8")) as ProcessMark;
  } catch {
    return undefined;
  }
}

export function isAlive({ pid, startTime }: ProcessMark): boolean {
  return startTimeOf(pid) === startTime;
}

/** Undefined for an absent process and for a zombie. */
function startTimeOf(pid: number): string | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
    // The name may contain blanks and parentheses. The state follows it; the start time is field 22 of the line.
    const afterName = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    if (afterName[0] === "Z") return undefined;
    const bootId = readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim();
    return `${bootId}/${afterName[19]}`;
  } catch {
    return undefined;
  }
}
