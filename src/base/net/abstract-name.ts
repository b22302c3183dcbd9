/**
 * Names of abstract unix sockets. Each exists once in a network namespace and ends with its process, so it can be a
 * lock. Any process can take one, also without rights and in containers on the host's network.
 */
import { readdirSync, readFileSync, readlinkSync } from "node:fs";

/** Columns of /proc/net/unix. */
const [INODE, NAME] = [6, 7];

/**
 * Whether a process of root or of this process' user has the name. Other processes do not hold a lock. This reads all
 * processes, so call it only when the name is taken.
 */
export function isBoundByPeer(name: string): boolean {
  const sockets = new Set(
    readFileSync("/proc/net/unix", "utf8")
      .split("\n")
      .map((line) => line.split(/\s+/))
      .filter((columns) => columns[NAME] === `@${name}`)
      .map((columns) => `socket:[${columns[INODE]}]`),
  );
  return readdirSync("/proc")
    .filter((entry) => /^\d+$/.test(entry) && isPeer(entry))
    .some((pid) => openFilesOf(pid).some((file) => sockets.has(file)));
}

/** Compares the effective user. A process can change the owner of its files in /proc. */
function isPeer(pid: string): boolean {
  const status = unlessGone(() => readFileSync(`/proc/${pid}/status`, "utf8")) ?? "";
  const [, uid] = /^Uid:\s+\d+\s+(\d+)/m.exec(status) ?? [];
  return uid !== undefined && [0, process.geteuid?.()].includes(Number(uid));
}

function openFilesOf(pid: string): readonly string[] {
  const directory = `/proc/${pid}/fd`;
  const files = unlessGone(() => readdirSync(directory)) ?? [];
  return files.flatMap((file) => unlessGone(() => readlinkSync(`${directory}/${file}`)) ?? []);
}

/** A process and its files can disappear while they are read. */
function unlessGone<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
