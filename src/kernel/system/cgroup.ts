/** Reads a container's CPU time, memory use and kills for lack of memory from its control groups, with cgroup v1 or v2. */
import { readFileSync } from "node:fs";
import { join } from "node:path";

export interface CgroupUsage {
  /** Since the container's start. */
  readonly cpuNanoseconds: number;
  /** Without the inactive page cache, as Docker's CLI shows it. */
  readonly memoryBytes: number;
}

/**
 * `pid` is a process of the container. Undefined if it has ended, or the host lacks a controller. `root` is the root
 * of the file system.
 */
export function cgroupUsage(pid: number, containerID: string, root = "/"): CgroupUsage | undefined {
  try {
    const { isV1, readIn } = filesOf(pid, containerID, root);
    const cpuNanoseconds = isV1
      ? Number.parseInt(readIn("cpuacct", "cpuacct.usage"), 10)
      : 1_000 * fieldOf(readIn("", "cpu.stat"), "usage_usec");
    const used = isV1 ? readIn("memory", "memory.usage_in_bytes") : readIn("", "memory.current");
    const inactive = isV1
      ? fieldOf(readIn("memory", "memory.stat"), "total_inactive_file")
      : fieldOf(readIn("", "memory.stat"), "inactive_file");
    const memoryBytes = Math.max(0, Number.parseInt(used, 10) - inactive);
    return Number.isNaN(cpuNanoseconds + memoryBytes) ? undefined : { cpuNanoseconds, memoryBytes };
  } catch {
    return undefined;
  }
}

/** The number of periods in which the container has reached its CPU limit. Throws if the process has ended. */
export function throttledPeriods(pid: number, containerID: string): number | undefined {
  const groups = groupsIn(readFileSync(`/proc/${pid}/cgroup`, "latin1"), containerID);
  const controller = groups.has("cpu") ? "cpu" : "";
  const group = groups.get(controller);
  if (group === undefined) return undefined;
  return fieldOf(
    readFileSync(join("/sys/fs/cgroup", controller, group, "cpu.stat"), "latin1"),
    "nr_throttled",
  );
}

/**
 * Whether the kernel has killed a process of the container for lack of memory. False if `pid` has ended, or the host lacks
 * the controller.
 */
export function hadMemoryKill(pid: number, containerID: string, root = "/"): boolean {
  try {
    const { isV1, readIn } = filesOf(pid, containerID, root);
    const counts = isV1 ? readIn("memory", "memory.oom_control") : readIn("", "memory.events");
    return fieldOf(counts, "oom_kill") > 0;
  } catch {
    return false;
  }
}

interface CgroupFiles {
  /** Whether cgroup v1 has the memory controller. */
  readonly isV1: boolean;
  /** Returns "" if the container has no group with this controller. */
  readonly readIn: (controller: string, file: string) => string;
}

/** Throws if the process has ended. */
function filesOf(pid: number, containerID: string, root: string): CgroupFiles {
  const read = (...path: string[]) => readFileSync(join(root, ...path), "latin1");
  const groups = groupsIn(read(`proc/${pid}/cgroup`), containerID);
  return {
    isV1: groups.has("memory"),
    readIn: (controller, file) => {
      const group = groups.get(controller);
      return group === undefined ? "" : read("sys/fs/cgroup", controller, group, file);
    },
  };
}

/**
 * The container's group by controller, "" for cgroup v2 (cgroups(7)). The Engine names it after the container's ID.
 * The process may be in a group below it, as systemd in a container is.
 */
function groupsIn(text: string, containerID: string): ReadonlyMap<string, string> {
  const groups = new Map<string, string>();
  for (const line of text.split("\n")) {
    const [, controllers = "", ...rest] = line.split(":");
    const names = rest.join(":").split("/");
    const own = names.findIndex((name) => name.includes(containerID));
    if (own === -1) continue;
    for (const name of controllers.split(",")) groups.set(name, names.slice(0, own + 1).join("/"));
  }
  return groups;
}

function fieldOf(text: string, name: string): number {
  const line = text.split("\n").find((each) => each.startsWith(`${name} `));
  return Number(line?.slice(name.length));
}
