/** Judges the settings of the Docker Engine, from its `GET /info`. Pure. */
import { settingsOf } from "../../node/runtime/docker/engine-settings.ts";
import { decodeInfo } from "../../shared/docker/engine-objects.ts";
import { type Finding, fail, warn } from "./finding.ts";

/** gVisor and Kata Containers. Their containers have a network stack of their own, which lacks Weft's rules. */
const OWN_KERNEL = /runsc|gvisor|kata/i;
/** An earlier runc opens the source of a mount as the container's root, and Weft's directories are closed to it. */
const RUNC_BEFORE_1_1 = /^v?(0\.\d|1\.0\.)/;

/** Nothing for settings that work. */
export function settingFindings(answer: unknown): Finding[] {
  const info = decodeInfo(answer);
  const { isRootless, remapsUsers } = settingsOf(info);
  const runtime = info.DefaultRuntime;
  const runc = info.RuncCommit.ID;
  const authorization = info.Plugins.Authorization;
  const findings = [
    isRootless &&
      fail(
        "Engine",
        "the Engine is rootless, so its containers cannot join the host's networks",
        "use an Engine that runs as root. With userns-remap its containers are unprivileged too",
      ),
    info.OperatingSystem === "Docker Desktop" &&
      fail(
        "Engine",
        "the Engine is Docker Desktop's, so its containers run in a virtual machine",
        "install the Docker Engine on this host",
      ),
    OWN_KERNEL.test(runtime) &&
      fail(
        "Engine",
        `with default-runtime ${runtime}, tasks get neither virtual IPs nor the names of services`,
        "remove default-runtime from /etc/docker/daemon.json, and use docker run --runtime",
      ),
    remapsUsers &&
      runtime === "runc" &&
      RUNC_BEFORE_1_1.test(runc) &&
      fail(
        "Engine",
        `with userns-remap, runc ${runc} cannot mount the secrets, configs and hosts files of tasks`,
        "install runc 1.1 or newer",
      ),
    authorization.length > 0 &&
      warn(
        "Engine",
        `authorization-plugins (${authorization.join(", ")}) do not see commands about the cluster`,
        "give access to Weft's socket only to users who may be root",
      ),
  ];
  return findings.filter((finding) => finding !== false);
}
