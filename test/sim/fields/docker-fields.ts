/**
 * The names of the fields in the requests of Docker's API 1.56, from its specification (api/docs/v1.56.yaml in Moby).
 * Add those of a newer version here. The specification nests the fields of a cluster volume wrongly, so these follow
 * what clients send.
 */

/** Each text has names with spaces between them. */
function within(
  parents: string,
  ...children: readonly (string | readonly string[])[]
): readonly string[] {
  const names = children.flat().flatMap((text) => text.split(" "));
  return parents.split(" ").flatMap((parent) => names.map((name) => `${parent}.${name}`));
}

const DRIVER = "Name Options";
const NETWORKS = within("Networks", "Target Aliases DriverOpts");
const FILE = within("File", "Name UID GID Mode");

const CONTAINER = within(
  "ContainerSpec",
  "Image Labels Command Args Hostname Env Dir User Groups TTY OpenStdin ReadOnly StopSignal",
  "StopGracePeriod Hosts OomScoreAdj Isolation Init Sysctls CapabilityAdd CapabilityDrop",
  within(
    "Privileges",
    "NoNewPrivileges AppArmor.Mode Seccomp.Mode Seccomp.Profile",
    within("CredentialSpec", "Config File Registry"),
    within("SELinuxContext", "Disable User Role Type Level"),
  ),
  within(
    "Mounts",
    "Target Source Type ReadOnly Consistency ImageOptions.Subpath",
    within(
      "BindOptions",
      "Propagation NonRecursive CreateMountpoint ReadOnlyNonRecursive ReadOnlyForceRecursive",
    ),
    within("VolumeOptions", "NoCopy Labels Subpath", within("DriverConfig", DRIVER)),
    within("TmpfsOptions", "SizeBytes Mode Options"),
  ),
  within("Healthcheck", "Test Interval Timeout Retries StartPeriod StartInterval"),
  within("DNSConfig", "Nameservers Search Options"),
  within("Secrets", "SecretID SecretName", FILE),
  within("Configs", "ConfigID ConfigName Runtime", FILE),
  within("Ulimits", "Name Soft Hard"),
);

const TASK = within(
  "TaskTemplate",
  "ForceUpdate Runtime PluginSpec NetworkAttachmentSpec.ContainerID",
  CONTAINER,
  NETWORKS,
  within(
    "Resources",
    "SwapBytes MemorySwappiness Limits.Pids",
    within("Limits Reservations", "NanoCPUs MemoryBytes"),
    within(
      "Reservations.GenericResources",
      within("NamedResourceSpec DiscreteResourceSpec", "Kind Value"),
    ),
  ),
  within("RestartPolicy", "Condition Delay MaxAttempts Window"),
  within(
    "Placement",
    "Constraints MaxReplicas Preferences.Spread.SpreadDescriptor",
    within("Platforms", "Architecture OS"),
  ),
  within("LogDriver", DRIVER),
);

export const DOCKER_FIELDS: readonly string[] = [
  within(
    "service",
    "Name Labels",
    TASK,
    NETWORKS,
    within(
      "Mode",
      "Replicated.Replicas Global GlobalJob",
      within("ReplicatedJob", "MaxConcurrent TotalCompletions"),
    ),
    within(
      "UpdateConfig RollbackConfig",
      "Parallelism Delay FailureAction Monitor MaxFailureRatio Order",
    ),
    within(
      "EndpointSpec",
      "Mode",
      within("Ports", "Name Protocol TargetPort PublishedPort PublishMode"),
    ),
  ),
  within(
    "network",
    "Name Driver Scope Internal Attachable Ingress ConfigOnly ConfigFrom.Network",
    "EnableIPv4 EnableIPv6 Options Labels",
    within("IPAM", "Driver Options", within("Config", "Subnet IPRange Gateway AuxiliaryAddresses")),
  ),
  within(
    "volume",
    "Name Driver DriverOpts Labels",
    within(
      "ClusterVolumeSpec",
      "Group Availability Secrets.Key Secrets.Secret",
      within("AccessMode", "Scope Sharing BlockVolume MountVolume.FsType MountVolume.MountFlags"),
      within("AccessibilityRequirements", "Requisite.Segments Preferred.Segments"),
      within("CapacityRange", "RequiredBytes LimitBytes"),
    ),
  ),
  within("secret config", "Name Labels Data", within("Templating", DRIVER)),
  within("secret.Driver", DRIVER),
  within(
    "swarm",
    "Name Labels Orchestration.TaskHistoryRetentionLimit",
    "Dispatcher.HeartbeatPeriod EncryptionConfig.AutoLockManagers",
    within(
      "Raft",
      "SnapshotInterval KeepOldSnapshots LogEntriesForSlowFollowers ElectionTick HeartbeatTick",
    ),
    within(
      "CAConfig",
      "NodeCertExpiry SigningCACert SigningCAKey ForceRotate",
      within("ExternalCAs", "Protocol URL Options CACert"),
    ),
    within("TaskDefaults.LogDriver", DRIVER),
  ),
  within("init join", "ListenAddr AdvertiseAddr DataPathAddr"),
  within("init", "DataPathPort DefaultAddrPool ForceNewCluster SubnetSize Spec"),
  within("join", "RemoteAddrs JoinToken"),
].flat();
