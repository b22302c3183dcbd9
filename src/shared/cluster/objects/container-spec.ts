/** The specification of a task's container. */

import { isIP } from "node:net";
import type { ConfigID, SecretID } from "../../../base/ids.ts";
import { privileges } from "./privileges.ts";
import {
  type Codec,
  type Decoded,
  defaulted,
  duration,
  flag,
  int,
  int64,
  labels,
  list,
  marker,
  named,
  omittedWhenEmpty,
  oneOf,
  optional,
  required,
  roundedInt64,
  struct,
  text,
  textOf,
  texts,
  uint32,
  unlessEmpty,
} from "./schema.ts";

/** The propagation of bind mounts that name none. */
export const DEFAULT_PROPAGATION = "rprivate";

const bindOptions = struct("mount.BindOptions", {
  propagation: defaulted(
    "Propagation",
    oneOf(
      "mount.Propagation",
      [DEFAULT_PROPAGATION, "private", "rshared", "shared", "rslave", "slave"],
      (word) => `invalid MountPropagation: "${word}"`,
    ),
    DEFAULT_PROPAGATION,
  ),
  nonRecursive: unlessEmpty("NonRecursive", flag),
  createMountpoint: unlessEmpty("CreateMountpoint", flag),
  readOnlyNonRecursive: unlessEmpty("ReadOnlyNonRecursive", flag),
  readOnlyForceRecursive: unlessEmpty("ReadOnlyForceRecursive", flag),
});

const volumeOptions = struct("mount.VolumeOptions", {
  noCopy: unlessEmpty("NoCopy", flag),
  labels: unlessEmpty("Labels", labels),
  subpath: unlessEmpty("Subpath", text),
  driverConfig: optional(
    "DriverConfig",
    struct("mount.Driver", {
      name: unlessEmpty("Name", text),
      options: unlessEmpty("Options", labels),
    }),
  ),
});

const imageOptions = struct("mount.ImageOptions", {
  subpath: unlessEmpty("Subpath", text),
});

const tmpfsOptions = struct("mount.TmpfsOptions", {
  sizeBytes: unlessEmpty("SizeBytes", int64),
  mode: unlessEmpty("Mode", uint32),
  options: unlessEmpty("Options", list(texts)),
});

const mount = struct("mount.Mount", {
  type: required(
    "Type",
    oneOf(
      "mount.Type",
      ["bind", "volume", "tmpfs", "npipe", "image", "cluster"],
      (word) => `invalid MountType: "${word}"`,
    ),
    "bind",
  ),
  source: unlessEmpty("Source", text),
  target: omittedWhenEmpty("Target", text, ""),
  readOnly: unlessEmpty("ReadOnly", flag),
  consistency: unlessEmpty("Consistency", textOf("mount.Consistency")),
  bindOptions: optional("BindOptions", bindOptions),
  volumeOptions: optional("VolumeOptions", volumeOptions),
  imageOptions: optional("ImageOptions", imageOptions),
  tmpfsOptions: optional("TmpfsOptions", tmpfsOptions),
});
export type Mount = Decoded<typeof mount>;

/** Durations in nanoseconds. */
const healthConfig = struct("container.HealthConfig", {
  test: unlessEmpty("Test", texts),
  interval: unlessEmpty("Interval", duration),
  timeout: unlessEmpty("Timeout", duration),
  startPeriod: unlessEmpty("StartPeriod", duration),
  startInterval: unlessEmpty("StartInterval", duration),
  retries: unlessEmpty("Retries", int),
});
export type HealthConfig = Decoded<typeof healthConfig>;

/** A service with a wrong name server is accepted, and its tasks are rejected. Newer clients cannot list it unless that is left out. */
const ipAddresses: Codec<readonly string[]> = {
  ...texts,
  encode: (values) => values.filter((value) => isIP(value) !== 0),
};

const dnsConfig = struct("swarm.DNSConfig", {
  nameservers: unlessEmpty("Nameservers", ipAddresses),
  search: unlessEmpty("Search", texts),
  options: unlessEmpty("Options", texts),
});
export type DNSConfig = Decoded<typeof dnsConfig>;

const ulimit = struct("units.Ulimit", {
  name: required("Name", text, ""),
  hard: required("Hard", roundedInt64("int64"), 0),
  soft: required("Soft", roundedInt64("int64"), 0),
});
export type Ulimit = Decoded<typeof ulimit>;

/** The path, owner and mode of a secret or config in a container. */
function fileTarget(goType: string) {
  return struct(goType, {
    /** A path. A relative one is below /run/secrets for a secret, and below / for a config. */
    name: required("Name", text, ""),
    /** A number as text. */
    uid: required("UID", text, ""),
    gid: required("GID", text, ""),
    /** Permission bits. */
    mode: required("Mode", uint32, 0),
  });
}
export type FileTarget = Decoded<ReturnType<typeof fileTarget>>;

export const secretReference = struct("swarm.SecretReference", {
  file: optional("File", fileTarget("swarm.SecretReferenceFileTarget")),
  secretID: named<SecretID>("SecretID"),
  secretName: required("SecretName", text, ""),
});
export type SecretReference = Decoded<typeof secretReference>;

export const configReference = struct("swarm.ConfigReference", {
  file: optional("File", fileTarget("swarm.ConfigReferenceFileTarget")),
  configID: named<ConfigID>("ConfigID"),
  configName: required("ConfigName", text, ""),
  /** Set in place of `file` if the Engine itself reads the config. */
  runtime: optional("Runtime", marker("swarm.ConfigReferenceRuntimeTarget")),
});
export type ConfigReference = Decoded<typeof configReference>;

export const containerSpec = struct("swarm.ContainerSpec", {
  image: omittedWhenEmpty("Image", text, ""),
  labels: unlessEmpty("Labels", labels),
  command: unlessEmpty("Command", texts),
  args: unlessEmpty("Args", texts),
  hostname: unlessEmpty("Hostname", text),
  env: unlessEmpty("Env", texts),
  dir: unlessEmpty("Dir", text),
  user: unlessEmpty("User", text),
  groups: unlessEmpty("Groups", texts),
  stopSignal: unlessEmpty("StopSignal", text),
  tty: unlessEmpty("TTY", flag),
  openStdin: unlessEmpty("OpenStdin", flag),
  readOnly: unlessEmpty("ReadOnly", flag),
  init: optional("Init", flag),
  mounts: unlessEmpty("Mounts", list(mount)),
  secrets: unlessEmpty("Secrets", list(secretReference)),
  configs: unlessEmpty("Configs", list(configReference)),
  /** Nanoseconds, by default 10 s. */
  stopGracePeriod: optional("StopGracePeriod", duration),
  healthcheck: optional("Healthcheck", healthConfig),
  hosts: unlessEmpty("Hosts", texts),
  dnsConfig: optional("DNSConfig", dnsConfig),
  isolation: defaulted(
    "Isolation",
    oneOf("container.Isolation", ["default", "process", "hyperv"]),
    "default",
  ),
  sysctls: unlessEmpty("Sysctls", labels),
  capabilityAdd: unlessEmpty("CapabilityAdd", texts),
  capabilityDrop: unlessEmpty("CapabilityDrop", texts),
  ulimits: unlessEmpty("Ulimits", list(ulimit)),
  privileges: optional("Privileges", privileges),
  /** From -1000 to 1000, by default 0. */
  oomScoreAdj: unlessEmpty("OomScoreAdj", int64),
});
export type ContainerSpec = Decoded<typeof containerSpec>;

/** A task template without a container is possible on the wire; the API refuses it as Docker does. */
export const NO_CONTAINER: ContainerSpec = { image: "" };
