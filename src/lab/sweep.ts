/**
 * Removes the leftovers of labs whose process was killed. The lab's own processes end with it (namespaces.ts), but
 * directories and control groups stay.
 */
import { readdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { messageOf } from "../base/errors.ts";
import { labsWithCgroups, removeCgroups, thawCgroups } from "./cgroup.ts";
import { ALL_ROOTS, HOLDER_FILE, ownerOf, RUN_ROOT } from "./directories.ts";
import { isAlive, type ProcessMark, readMark } from "./process-mark.ts";
import { untilBlocking } from "./until.ts";

/** A directory without an owner belongs to a lab that is starting, or after this time to an ended one. */
const OWNERLESS_AGE_MS = 60_000;

/** Removes the leftovers of every ended lab. Returns their IDs. */
export function sweep(): string[] {
  const withDirs = new Set(ALL_ROOTS.flatMap(entriesOf));
  // Control groups without directories may belong to a lab in a container of this machine.
  const withCgroupsOnly = [...labsWithCgroups()].filter(([id]) => !withDirs.has(id));
  const unused = withCgroupsOnly.filter(([, { inUse }]) => !inUse).map(([id]) => id);
  const dead = [...[...withDirs].filter(isDead), ...unused];
  return dead.filter(removed);
}

/** Removes one lab without asynchronous code: its namespaces, control groups and directories. */
export function removeLab(id: string): void {
  thawCgroups(id);
  for (const holder of holdersOf(id)) endHolder(holder);
  removeCgroups(id);
  for (const root of ALL_ROOTS) {
    const options = { recursive: true, force: true, maxRetries: 10, retryDelay: 20 };
    rmSync(join(root, id), options);
  }
}

/** Reports a lab that cannot be removed, and goes on. It must not prevent new labs. */
function removed(id: string): boolean {
  try {
    removeLab(id);
    return true;
  } catch (error) {
    process.stderr.write(`lab: leftovers of lab ${id} cannot be removed: ${messageOf(error)}\n`);
    return false;
  }
}

function isDead(id: string): boolean {
  const dirs = ALL_ROOTS.map((root) => join(root, id));
  const owners = dirs.map(ownerOf).filter((owner) => owner !== undefined);
  if (owners.length > 0) return !owners.some(isAlive);
  return dirs.every((dir) => Date.now() - changedAt(dir) > OWNERLESS_AGE_MS);
}

function holdersOf(id: string): ProcessMark[] {
  const lab = join(RUN_ROOT, id);
  const marks = entriesOf(lab).map((machine) => readMark(join(lab, machine, HOLDER_FILE)));
  return marks.filter((mark) => mark !== undefined);
}

function endHolder(holder: ProcessMark): void {
  if (!isAlive(holder)) return;
  process.kill(holder.pid, "SIGKILL");
  untilBlocking(() => !isAlive(holder), `process ${holder.pid} of a lab to end`);
}

function entriesOf(dir: string): string[] {
  try {
    return readdirSync(dir);
  } catch {
    return [];
  }
}

/** The directory's modification time in milliseconds; 0 when it is absent. */
function changedAt(dir: string): number {
  return statSync(dir, { throwIfNoEntry: false })?.mtimeMs ?? 0;
}
