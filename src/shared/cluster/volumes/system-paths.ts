/** The sources of bind mounts that belong to the host, and hold no service's data. Many stack files mount them without `:ro`. */
import { canonicalHostPath } from "../../../base/disk/host-path.ts";

/** Managers cannot see a node's files, so they recognize a socket by its name. */
const SOCKET_ENDINGS = [".sock", ".socket"];
/** A path below one of these may be a service's own directory. */
const SYSTEM_PATHS: ReadonlySet<string> = new Set([
  ...["localtime", "timezone", "hostname", "machine-id", "os-release"].map(
    (name) => `/etc/${name}`,
  ),
  ...["/", "/dev", "/etc", "/lib", "/run", "/tmp", "/usr", "/var/log"],
  ...["/var/lib/docker", "/var/lib/docker/volumes"],
]);
/** Everything below these belongs to the host too. */
const SYSTEM_TREES = [
  ...["/boot", "/proc", "/sys", "/run/dbus", "/run/udev", "/lib/modules", "/usr/lib/modules"],
  ...["/etc/ssl/certs", "/usr/share/ca-certificates", "/usr/share/zoneinfo"],
  ...["/var/lib/docker/containers", "/var/log/journal"],
];

export function isSystemPath(source: string): boolean {
  const path = canonicalHostPath(source);
  const isInTree = SYSTEM_TREES.some((tree) => `${path}/`.startsWith(`${tree}/`));
  return isSocket(path) || SYSTEM_PATHS.has(path) || isInTree;
}

export function isSocket(path: string): boolean {
  return SOCKET_ENDINGS.some((ending) => canonicalHostPath(path).endsWith(ending));
}
