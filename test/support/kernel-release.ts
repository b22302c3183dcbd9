/** The version of the running kernel. */
import { release } from "node:os";

/** Whether the kernel has this version or a newer one. */
export function isLinuxSince(major: number, minor: number): boolean {
  const [ownMajor = 0, ownMinor = 0] = release()
    .split(".")
    .map((part) => Number.parseInt(part, 10));
  return ownMajor > major || (ownMajor === major && ownMinor >= minor);
}

/** The reason why this kernel cannot run Weft's eBPF programs, or false. Only that of overlay networks runs on all. */
export function noFastPath(): string | false {
  return !isLinuxSince(6, 1) && "needs Linux 6.1";
}
