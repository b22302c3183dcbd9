/** Files on which a network namespace is mounted. The Engine first creates an empty file, and then mounts the namespace. */
import { existsSync, type FSWatcher, statfsSync, watch } from "node:fs";
import { basename, dirname } from "node:path";
import type { Clock, Timer } from "../../base/clock.ts";

/** Magic number of the namespace file system (linux/magic.h). */
const NSFS_MAGIC = 0x6e736673;
/** The first interval between checks. A container's program starts about ten milliseconds after the mount. */
const CHECK_MS = 2;
const CHECK_MS_MAX = 500;
/** After this many checks the interval is doubled. */
const CHECKS_OF_A_LENGTH = 500;

export function isNamespace(path: string): boolean {
  try {
    return statfsSync(path).type === NSFS_MAGIC;
  } catch {
    return false;
  }
}

/**
 * Calls back once, when the file is a namespace, and never before it returns. inotify reports the new file but not
 * the mount. So a timer runs between the two, and while the directory does not exist.
 */
export function whenNamespace(clock: Clock, path: string, onMounted: () => void): Timer {
  let watcher: FSWatcher | undefined;
  let timer: Timer | undefined;
  let checks = 0;
  const cancel = () => {
    timer?.cancel();
    watcher?.close();
  };
  const wait = () => {
    watcher ??= watchFile(path, check);
    if (watcher !== undefined && !existsSync(path)) return;
    const pauseMs = CHECK_MS * 2 ** Math.floor(checks++ / CHECKS_OF_A_LENGTH);
    timer = clock.timer("namespace", Math.min(pauseMs, CHECK_MS_MAX), check);
  };
  const check = () => {
    timer?.cancel();
    if (!isNamespace(path)) return wait();
    cancel();
    onMounted();
  };
  wait();
  return { cancel };
}

/** Undefined if the directory does not exist, or if the user has no inotify watch left. */
function watchFile(path: string, onEvent: () => void): FSWatcher | undefined {
  try {
    return watch(dirname(path), { persistent: false }, (_event, name) => {
      if (name === basename(path)) onEvent();
    });
  } catch {
    return undefined;
  }
}
