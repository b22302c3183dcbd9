/**
 * Keeps some file descriptors below 1,024 for libnftables. Older versions call select(2), which aborts the process
 * for a higher one. A process with many sockets has no other low ones.
 */
import { closeSync, openSync } from "node:fs";
import { SystemError } from "../../base/errors.ts";

export const FD_SETSIZE = 1_024;
/** The library needs one. Other threads may take some while they are free. */
const RESERVED = 8;

const reserved: number[] = [];

/** Must be called before the process opens many files. */
export function reserveLowDescriptors(): void {
  while (reserved.length < RESERVED) {
    const fd = openLowest();
    if (fd === undefined) return;
    reserved.push(fd);
  }
}

/** Frees the descriptors during `open`, which gets the lowest free one as its argument. */
export function withLowDescriptors<T>(open: (lowest: number) => T): T {
  for (const fd of reserved.splice(0)) closeSync(fd);
  try {
    const lowest = openLowest();
    if (lowest === undefined) throw new SystemError("too many files are open to use libnftables");
    closeSync(lowest);
    return open(lowest);
  } finally {
    reserveLowDescriptors();
  }
}

/** Undefined if no low descriptor is free. */
function openLowest(): number | undefined {
  try {
    const fd = openSync("/dev/null", "r");
    if (fd < FD_SETSIZE) return fd;
    closeSync(fd);
  } catch {
    // The process has reached its limit of open files.
  }
  return undefined;
}
