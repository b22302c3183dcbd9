/** The paths in a container whose files need not last, although many images declare them as `VOLUME`. Pure. */
import { posix } from "node:path";
import { isAtOrBelow } from "../../../base/disk/host-path.ts";

/** The temporary directories. /var/run is a link to /run. */
const TEMPORARY = ["/tmp", "/var/tmp", "/run", "/var/run", "/var/cache"];

export function isTemporaryPath(path: string): boolean {
  return TEMPORARY.some((directory) => isAtOrBelow(posix.resolve("/", path), directory));
}
