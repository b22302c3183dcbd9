/** The settings of the Engine that change how Weft runs tasks, from its `GET /info`. Pure. */

import { SystemError } from "../../../base/errors.ts";
import type { EngineInfo } from "../../../shared/docker/engine-objects.ts";
import type { FileOwner } from "../runtime.ts";

export interface EngineSettings {
  /** `userns-remap`. */
  readonly remapsUsers: boolean;
  /** `selinux-enabled`, on a host with SELinux. */
  readonly usesSELinux: boolean;
  /** `live-restore`. */
  readonly keepsContainers: boolean;
  readonly isRootless: boolean;
  /** `data-root`. With `userns-remap` it ends in the host's IDs of the containers' root, as "/231072.231072". */
  readonly dataRoot: string;
}

export function settingsOf(info: EngineInfo): EngineSettings {
  // As "name=seccomp,profile=default".
  const security = info.SecurityOptions.flatMap((option) => option.split(","));
  return {
    remapsUsers: security.includes("name=userns"),
    usesSELinux: security.includes("name=selinux"),
    keepsContainers: info.LiveRestoreEnabled,
    isRootless: security.includes("name=rootless"),
    dataRoot: info.DockerRootDir ?? "",
  };
}

/** The host's user and group that are root in containers. */
export function containerRootOf({ remapsUsers, dataRoot }: EngineSettings): FileOwner {
  if (!remapsUsers) return { uid: 0, gid: 0 };
  const [, uid, gid] = /\/(\d+)\.(\d+)$/.exec(dataRoot) ?? [];
  if (uid !== undefined && gid !== undefined) return { uid: Number(uid), gid: Number(gid) };
  throw new SystemError(
    `the Engine has userns-remap, but its data root ${dataRoot} does not name the mapped user and group`,
  );
}
