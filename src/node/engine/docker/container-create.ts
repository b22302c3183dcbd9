/** Converts a task's container to the body of `POST /containers/create`. Pure. */

import { type Json, recordOf } from "../../../base/data/decode.ts";
import { defined } from "../../../base/data/defined.ts";
import { canonicalHostPath } from "../../../base/disk/host-path.ts";
import { InvalidParameterError } from "../../../base/errors.ts";
import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import { TASK_LABEL, TASK_NAME_LABEL } from "../../../shared/cluster/engine-labels.ts";
import { IFNAME_OPTION, MESH_PREFIX } from "../../../shared/cluster/networks/endpoint-options.ts";
import type { HealthConfig, Mount, Privileges } from "../../../shared/cluster/objects.ts";
import { imageByName } from "../../../shared/docker/id-prefixes.ts";
import { INTERFACE_OPTION } from "../../../shared/plugins/network-plugin.ts";
import type { ContainerConfig, ContainerNetwork } from "../engine.ts";
import { hostOptionsOf } from "./host-options.ts";

/** The path at which programs expect Docker's API. */
const DOCKER_SOCKET = "/run/docker.sock";

export interface CreatingHost {
  /** The sockets that replace Docker's usual one when a task mounts it. Absent if the usual path is right. */
  readonly cluster?: string | undefined;
  readonly engine?: string | undefined;
  readonly usesSELinux?: boolean;
}

/** Names only the first network, because Engine 20.10 accepts no more. The others are connected before the start. */
export function createBody(config: ContainerConfig, host: CreatingHost = {}): Json {
  const first = config.networks?.[0];
  return defined({
    Image: imageByName(config.image),
    Labels: { ...config.labels, [TASK_LABEL]: config.taskID, [TASK_NAME_LABEL]: config.name },
    Entrypoint: config.entrypoint,
    Cmd: config.args,
    Env: config.env,
    Hostname: config.hostname,
    WorkingDir: config.workingDir,
    User: config.user,
    Tty: config.tty,
    OpenStdin: config.openStdin,
    StdinOnce: config.stdinOnce,
    StopSignal: config.stopSignal,
    // For a stop by hand, and for a container whose task the node does not know.
    StopTimeout: Math.ceil(config.stopGraceMs / 1000),
    Healthcheck: config.healthcheck && healthcheckOf(config.healthcheck),
    HostConfig: hostConfigOf(config, host),
    NetworkingConfig: first && { EndpointsConfig: { [first.name]: endpointConfigOf(first) } },
  });
}

/** Contains no aliases: the Engine would resolve them itself, and only to containers of this host. */
export function endpointConfigOf({
  addresses,
  interfacePrefix,
  driverOpts,
}: ContainerNetwork): Json {
  return defined({
    IPAMConfig: defined({
      IPv4Address: addresses.find((address) => !isOfIPv6(address)),
      IPv6Address: addresses.find(isOfIPv6),
    }),
    DriverOpts: interfacePrefix
      ? { ...driverOpts, [INTERFACE_OPTION]: interfacePrefix }
      : driverOpts,
  });
}

/**
 * The mesh's network, then the others in the order of their interfaces.
 *
 * Docker Swarm numbers interfaces by the networks' names, local networks first and internal ones last. The Engine
 * numbers Weft's in the same way, but gives `eth0` to the mesh, which has the default route. So the mesh's interface has a
 * name of its own where `eth0` is another network's. From version 28 on, the Engine numbers networks in any order.
 */
export function inOrder(
  networks: readonly ContainerNetwork[],
  isInternal: (name: string) => boolean,
): readonly ContainerNetwork[] {
  const keyOf = ({ name, addresses }: ContainerNetwork) =>
    `${isInternal(name) ? 1 : 0}${addresses.length === 0 ? 0 : 1}${name}`;
  const sorted = networks.toSorted((a, b) => (keyOf(a) < keyOf(b) ? -1 : 1));
  const mesh = sorted.find(({ isMesh }) => isMesh === true);
  if (mesh === undefined) return sorted;
  const others = sorted.filter((network) => network !== mesh);
  const isTaken = others.some(({ driverOpts }) => driverOpts?.[IFNAME_OPTION] === "eth0");
  return [
    mesh === sorted[0] && !isTaken ? mesh : { ...mesh, interfacePrefix: MESH_PREFIX },
    ...others,
  ];
}

function hostConfigOf(config: ContainerConfig, host: CreatingHost): Json {
  const dockerSocket = config.engineSocket === true ? host.engine : host.cluster;
  const labelled = config.mounts.filter(({ isOwnFile }) => isOwnFile && host.usesSELinux);
  const others = config.mounts.filter((mount) => !labelled.includes(mount));
  const securityOpts = config.privileges && securityOptsOf(config.privileges);
  return defined({
    // An ended task is replaced by another one and never started again.
    RestartPolicy: { Name: "no" },
    NetworkMode: config.hostNetwork === true ? "host" : config.networks?.[0]?.name,
    Isolation: "default",
    ConsoleSize: config.terminal && [config.terminal.rows, config.terminal.columns],
    PortBindings: {},
    GroupAdd: config.groups,
    ReadonlyRootfs: config.readOnly,
    Init: config.init,
    ExtraHosts: config.extraHosts,
    Dns: config.dns?.nameservers,
    DnsSearch: config.dns?.search,
    DnsOptions: config.dns?.options,
    Sysctls: config.sysctls,
    CapAdd: config.capabilityAdd,
    CapDrop: config.capabilityDrop,
    Ulimits: (config.ulimits ?? []).map(({ name, soft, hard }) => ({
      Name: name,
      Soft: soft,
      Hard: hard,
    })),
    SecurityOpt: securityOpts,
    OomScoreAdj: config.oomScoreAdj,
    NanoCpus: config.limits?.nanoCPUs,
    Memory: config.limits?.memoryBytes,
    MemorySwap: memorySwapOf(config),
    MemorySwappiness: config.memorySwappiness === -1 ? undefined : config.memorySwappiness,
    PidsLimit: config.limits?.pids,
    // Options without a driver's name are for the Engine's default one.
    LogConfig: config.logDriver && {
      Type: config.logDriver.name ?? "",
      Config: config.logDriver.options ?? {},
    },
    Mounts: others.map((mount) => mountOf(withSocket(mount, dockerSocket))),
    Binds: labelled.length === 0 ? undefined : labelled.map(labellingBindOf),
    ...(config.options && hostOptionsOf(config.options, securityOpts)),
  });
}

/** With `Z`, the Engine gives the file the container's own SELinux label at each start. `Mounts` has no such option. */
function labellingBindOf({ source = "", target, readOnly }: Mount): string {
  const path = [source, target].find((each) => each.includes(":"));
  if (path === undefined) return `${source}:${target}:${readOnly === true ? "ro" : "rw"},Z`;
  throw new InvalidParameterError(
    `an Engine with selinux-enabled cannot label ${path}: use a path without a colon`,
  );
}

/** The Engine's limit is for memory and swap together, and the service's for swap alone. */
function memorySwapOf({ limits, swapBytes }: ContainerConfig): number | undefined {
  if (swapBytes === undefined || swapBytes === -1) return swapBytes;
  return limits?.memoryBytes === undefined ? undefined : limits.memoryBytes + swapBytes;
}

/** In the form of `docker run --security-opt`. Defaults are left out. */
function securityOptsOf(privileges: Privileges): readonly string[] {
  const {
    credentialSpec = {},
    seLinuxContext = {},
    seccomp,
    appArmor,
    noNewPrivileges,
  } = privileges;
  const { disable, ...labels } = seLinuxContext;
  return [
    // The Engine refuses it on Linux, and the task shows that.
    ...Object.entries(credentialSpec).map(([from, name]) => `credentialspec=${from}://${name}`),
    ...(disable === true
      ? ["label=disable"]
      : Object.entries(labels).map(([key, value]) => `label=${key}:${value}`)),
    ...(seccomp?.mode === "unconfined" ? ["seccomp=unconfined"] : []),
    ...(seccomp?.mode === "custom"
      ? [`seccomp=${Buffer.from(seccomp.profile ?? "", "base64").toString("utf8")}`]
      : []),
    ...(appArmor?.mode === "disabled" ? ["apparmor=unconfined"] : []),
    ...(noNewPrivileges === true ? ["no-new-privileges=true"] : []),
  ];
}

function healthcheckOf(health: HealthConfig): Json {
  return defined({
    Test: health.test,
    Interval: health.interval,
    Timeout: health.timeout,
    Retries: health.retries,
    StartPeriod: health.startPeriod,
    StartInterval: health.startInterval,
  });
}

function withSocket(mount: Mount, dockerSocket: string | undefined): Mount {
  const isSocket = mount.type === "bind" && canonicalHostPath(mount.source ?? "") === DOCKER_SOCKET;
  return dockerSocket !== undefined && isSocket ? { ...mount, source: dockerSocket } : mount;
}

function mountOf(mount: Mount): Json {
  return defined({
    Type: mount.type,
    Source: mount.source,
    Target: mount.target,
    ReadOnly: mount.readOnly,
    Consistency: mount.consistency,
    BindOptions: mount.bindOptions && optionsOf(mount.bindOptions),
    VolumeOptions: mount.volumeOptions && volumeOptionsOf(mount.volumeOptions),
    ImageOptions: mount.imageOptions && optionsOf(mount.imageOptions),
    TmpfsOptions: mount.tmpfsOptions && optionsOf(mount.tmpfsOptions),
  });
}

function volumeOptionsOf(options: Json): Json {
  const wire = optionsOf(options);
  return defined({
    ...wire,
    DriverConfig: wire["DriverConfig"] && optionsOf(recordOf(wire["DriverConfig"])),
  });
}

/** Docker's field names begin with a capital letter. Users' own keys below them do not change. */
function optionsOf(options: Json): Json {
  const wire = Object.entries(options).map(([name, value]) => [
    `${name.charAt(0).toUpperCase()}${name.slice(1)}`,
    value,
  ]);
  return Object.fromEntries(wire) as Json;
}
