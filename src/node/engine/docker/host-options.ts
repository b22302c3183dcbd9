/** Converts container options to fields of the Engine's HostConfig, as `docker run` does. Pure. */

import type { Json } from "../../../base/data/decode.ts";
import { defined } from "../../../base/data/defined.ts";
import type { ContainerOptions } from "../../../shared/cluster/tasks/container-labels.ts";
import { isShortLikeID } from "../../../shared/docker/id-prefixes.ts";

/** The Engine does not know this option. Docker's CLI sends empty lists of paths instead. */
const UNMASKED = "systempaths=unconfined";

/** `securityOpts` come from the spec's privileges. The Engine uses the last of two, so a label's come after them. */
export function hostOptionsOf(
  options: ContainerOptions,
  securityOpts: readonly string[] = [],
): Json {
  const { devices = [], gpus = [], securityOpts: labelled = [] } = options;
  const names = devices.flatMap((device) => (device.kind === "cdi" ? device.name : []));
  return defined({
    Devices: devices
      .filter((device) => device.kind === "path")
      .map(({ onHost, inContainer, permissions }) => ({
        PathOnHost: onHost,
        PathInContainer: inContainer,
        CgroupPermissions: permissions,
      })),
    DeviceRequests: [
      ...gpus.map((request) => ({
        Driver: request.driver,
        Count: request.count,
        DeviceIDs: request.deviceIDs,
        Capabilities: [request.capabilities],
        Options: request.options,
      })),
      ...(names.length === 0 ? [] : [{ Driver: "cdi", DeviceIDs: names }]),
    ],
    Privileged: options.privileged,
    SecurityOpt: [...securityOpts, ...labelled.filter((option) => option !== UNMASKED)],
    ...(labelled.includes(UNMASKED) ? { MaskedPaths: [], ReadonlyPaths: [] } : {}),
    ShmSize: options.shmBytes,
    IpcMode: options.ipc && byContainerName(options.ipc),
    PidMode: options.pid && byContainerName(options.pid),
  });
}

/** With a slash, the Engine finds only the container with that name. A task must not join another one's namespace. */
function byContainerName(mode: string): string {
  return mode.replace(/(?<=^container:).*/, (name) => (isShortLikeID(name) ? `/${name}` : name));
}
