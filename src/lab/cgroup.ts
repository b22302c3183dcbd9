/**
 * Control groups of the lab's machines, in version 1, version 2 and hybrid hierarchies. Each machine has a subtree.
 * This separates its containers from those of other machines, and makes them easy to remove.
 */
import {
  existsSync,
  globSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmdirSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { CGROUP_PREFIX } from "./directories.ts";
import { untilBlocking } from "./until.ts";

interface Hierarchy {
  readonly mountPoint: string;
  readonly version: 1 | 2;
}

/** The hierarchies mounted on this machine. */
export function hierarchies(): Hierarchy[] {
  const found: Hierarchy[] = [];
  for (const line of readFileSync("/proc/self/mountinfo", "utf8").split("\n")) {
    const [fields = "", rest = ""] = line.split(" - ");
    const mountPoint = fields.split(" ")[4] ?? "";
    const type = rest.split(" ")[0];
    if (!mountPoint.startsWith("/sys/fs/cgroup")) continue;
    if (type === "cgroup") found.push({ mountPoint, version: 1 });
    if (type === "cgroup2") found.push({ mountPoint, version: 2 });
  }
  return found;
}

/** A directory of this machine, and its path inside the lab's machine. */
export interface CgroupBind {
  readonly from: string;
  readonly at: string;
}

/** Makes a machine's subtree in every hierarchy. Returns the directories that the machine has to mount. */
export function makeCgroups(labId: string, machine: string): CgroupBind[] {
  return hierarchies().map(({ mountPoint, version }) => {
    const lab = join(mountPoint, `${CGROUP_PREFIX}${labId}`);
    const own = join(lab, machine);
    for (const dir of [lab, own]) {
      if (version === 2) delegateControllers(dirname(dir));
      mkdirSync(dir, { recursive: true });
      if (version === 1) inheritCpuset(dir);
    }
    return { from: own, at: mountPoint };
  });
}

/** Removes the subtrees of a lab, or of one of its machines. Waits for processes that are ending. */
export function removeCgroups(labId: string, machine = ""): void {
  for (const { mountPoint } of hierarchies()) {
    const dir = join(mountPoint, `${CGROUP_PREFIX}${labId}`, machine);
    untilBlocking(() => removeTree(dir), `control group ${dir} to be empty`);
  }
}

/** Version 1: a process of a paused container does not end at SIGKILL, until its group is thawed. */
export function thawCgroups(labId: string, machine = ""): void {
  for (const { mountPoint } of hierarchies()) {
    const dir = join(mountPoint, `${CGROUP_PREFIX}${labId}`, machine);
    if (!existsSync(join(dir, "freezer.state"))) continue;
    for (const file of globSync("**/freezer.state", { cwd: dir })) {
      try {
        writeFileSync(join(dir, file), "THAWED");
      } catch {
        // The group has ended meanwhile.
      }
    }
  }
}

/** The labs that have control groups on this machine, and whether these contain processes. */
export function labsWithCgroups(): Map<string, { readonly inUse: boolean }> {
  const found = new Map<string, { readonly inUse: boolean }>();
  for (const { mountPoint } of hierarchies()) {
    for (const name of readdirSync(mountPoint)) {
      if (!name.startsWith(CGROUP_PREFIX)) continue;
      const id = name.slice(CGROUP_PREFIX.length);
      const inUse = found.get(id)?.inUse === true || hasProcesses(join(mountPoint, name));
      found.set(id, { inUse });
    }
  }
  return found;
}

function hasProcesses(dir: string): boolean {
  try {
    if (readFileSync(join(dir, "cgroup.procs"), "utf8") !== "") return true;
    const groups = readdirSync(dir, { withFileTypes: true }).filter((entry) => entry.isDirectory());
    return groups.some((group) => hasProcesses(join(dir, group.name)));
  } catch {
    return true; // another process removes or owns it
  }
}

/** Returns false while the group still contains a killed process. */
function removeTree(dir: string): boolean {
  if (!existsSync(dir)) return true;
  const groups = readdirSync(dir, { withFileTypes: true }).filter((entry) => entry.isDirectory());
  if (!groups.every((group) => removeTree(join(dir, group.name)))) return false;
  try {
    rmdirSync(dir);
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EBUSY") return false;
    throw error;
  }
}

/** Version 2: a group can use a controller only if its parent delegates it. */
function delegateControllers(dir: string): void {
  const controllers = readFileSync(join(dir, "cgroup.controllers"), "utf8").split(/\s+/);
  for (const controller of controllers.filter(Boolean)) {
    try {
      writeFileSync(join(dir, "cgroup.subtree_control"), `+${controller}`);
    } catch {
      // The parent contains processes or cannot delegate this controller. Containers then run without its limits.
    }
  }
}

/** Version 1: a new cpuset accepts no process until it has the processors and memory nodes of its parent. */
function inheritCpuset(dir: string): void {
  for (const file of ["cpuset.cpus", "cpuset.mems"]) {
    const own = join(dir, file);
    if (!existsSync(own) || readFileSync(own, "utf8").trim() !== "") continue;
    writeFileSync(own, readFileSync(join(dirname(dir), file), "utf8"));
  }
}
