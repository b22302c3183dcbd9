/** The settings of the Engine that change how Weft runs tasks, from its `GET /info`. Pure. */

import { SystemError } from "../../../base/errors.ts";
import type { HostProblem } from "../../../shared/cluster/objects/host-problem.ts";
import type { EngineInfo } from "../../../shared/docker/engine-objects.ts";
import type { FileOwner } from "../engine.ts";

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

/** gVisor and Kata Containers. Their containers have a network stack of their own, which lacks Weft's rules. */
const OWN_KERNEL = /runsc|gvisor|kata/i;
/** An earlier runc opens the source of a mount as the container's root, and Weft's directories are closed to it. */
const RUNC_BEFORE_1_1 = /^v?(0\.\d|1\.0\.)/;

/** The settings with which tasks cannot work. */
export function settingProblems(info: EngineInfo): readonly HostProblem[] {
  const { isRootless, remapsUsers } = settingsOf(info);
  const runtime = info.DefaultRuntime;
  const runc = info.RuncCommit.ID;
  const problems = [
    isRootless && {
      problem: "the Engine is rootless, so its containers cannot join the host's networks",
      fix: "use an Engine that runs as root. With userns-remap its containers are unprivileged too",
    },
    info.OperatingSystem === "Docker Desktop" && {
      problem: "the Engine is Docker Desktop's, so its containers run in a virtual machine",
      fix: "install the Docker Engine on this host",
    },
    OWN_KERNEL.test(runtime) && {
      problem: `with default-runtime ${runtime}, tasks get neither virtual IPs nor the names of services`,
      fix: "remove default-runtime from /etc/docker/daemon.json, and use docker run --runtime",
    },
    remapsUsers &&
      runtime === "runc" &&
      RUNC_BEFORE_1_1.test(runc) && {
        problem: `with userns-remap, runc ${runc} cannot mount the secrets, configs and hosts files of tasks`,
        fix: "install runc 1.1 or newer",
      },
  ];
  return problems.flatMap((found) => (found ? { kind: "engine-setting", ...found } : []));
}
