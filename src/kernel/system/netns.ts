/**
 * Opens a kernel socket in another network namespace, in process. A socket stays in the namespace where it was created,
 * so the thread returns after some microseconds.
 */
import { closeSync, openSync } from "node:fs";
import { CallError, libc } from "./libc.ts";

/** Runs `work` in the intended network namespace. A socket that it opens belongs to that namespace. */
export type Within = <T>(work: () => T) => T;

const CLONE_NEWNET = 0x40000000;
/** The calling thread's network namespace. */
export const OWN_NAMESPACE = "/proc/thread-self/ns/net";

/**
 * Runs `work` in the network namespace of that file. `work` must not wait, spawn or start a thread, since these would
 * start in the other namespace, and /proc/net belongs to it for all threads meanwhile. If the thread cannot return, the
 * process ends: all later calls would change the wrong host. Without a file, `work` runs in the thread's own namespace.
 */
export function inNetworkNamespace<T>(path: string | undefined, work: () => T): T {
  if (path === undefined) return work();
  const { setns } = libc();
  const own = openSync(OWN_NAMESPACE, "r");
  try {
    const other = openSync(path, "r");
    try {
      const entered = setns(other, CLONE_NEWNET);
      if (entered < 0) throw new CallError(`cannot enter ${path}`, entered);
    } finally {
      closeSync(other);
    }
    try {
      return work();
    } finally {
      if (setns(own, CLONE_NEWNET) !== 0) process.abort();
    }
  } finally {
    closeSync(own);
  }
}
