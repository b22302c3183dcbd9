/** The fields of a service that become part of the request for a container. */
import { CONTAINER, SECOND_NS, TASK, type Trial } from "./trial.ts";

const MOUNT = `${CONTAINER}.Mounts[]`;
const mountOf = (Type: string) => ({ [MOUNT]: { Type, Target: "/data" } });

export const CONTAINER_TRIALS: readonly Trial[] = [
  {
    at: CONTAINER,
    fields: {
      Image: ["slow:latest", "container.Image=slow"],
      Labels: [{ a: "b" }, "container.Labels.a=b"],
      Command: [["sh"], "Entrypoint=sh"],
      Args: [["-x"], "Cmd=-x"],
      Hostname: ["box", "container.Hostname=box"],
      Env: [["A=b"], "Env=A=b"],
      Dir: ["/srv", "WorkingDir=/srv"],
      User: ["www", "User=www"],
      Groups: [["audio"], "GroupAdd=audio"],
      TTY: [true, "Tty=true"],
      OpenStdin: [true, "OpenStdin=true"],
      ReadOnly: [true, "ReadonlyRootfs=true"],
      StopSignal: ["SIGQUIT", "StopSignal=SIGQUIT"],
      StopGracePeriod: [7 * SECOND_NS, "StopTimeout=7"],
      Hosts: [["10.1.1.1 nas"], "ExtraHosts=nas:10.1.1.1"],
      OomScoreAdj: [5, "OomScoreAdj=5"],
      Init: [true, "Init=true"],
      Sysctls: [{ "net.a": "1" }, "Sysctls.net.a=1"],
      CapabilityAdd: [["CAP_BPF"], "CapAdd=CAP_BPF"],
      CapabilityDrop: [["CAP_KILL"], "CapDrop=CAP_KILL"],
      "DNSConfig.Nameservers": [["10.1.1.2"], "Dns=10.1.1.2"],
      "DNSConfig.Search": [["a.test"], "DnsSearch=a.test"],
      "DNSConfig.Options": [["ndots:2"], "DnsOptions=ndots:2"],
      "Ulimits[].Name": ["nofile", "Ulimits.Name=nofile"],
      "Ulimits[].Soft": [1, "Ulimits.Soft=1"],
      "Ulimits[].Hard": [2, "Ulimits.Hard=2"],
      "Healthcheck.Test": [["CMD", "true"], "Healthcheck.Test=true"],
      "Healthcheck.Interval": [SECOND_NS, "Healthcheck.Interval=1"],
      "Healthcheck.Timeout": [2 * SECOND_NS, "Healthcheck.Timeout=2"],
      "Healthcheck.StartPeriod": [3 * SECOND_NS, "Healthcheck.StartPeriod=3"],
      "Healthcheck.StartInterval": [4 * SECOND_NS, "Healthcheck.StartInterval=4"],
      "Healthcheck.Retries": [5, "Healthcheck.Retries=5"],
    },
  },
  {
    at: CONTAINER,
    fields: {
      Isolation: ["hyperv", "error=invalid isolation"],
      "DNSConfig.Nameservers": [["resolver"], /warning=.*no IP address: replace resolver/],
    },
  },
  {
    at: `${CONTAINER}.Privileges`,
    fields: {
      NoNewPrivileges: [true, "SecurityOpt=no-new-privileges"],
      "AppArmor.Mode": ["disabled", "SecurityOpt=apparmor=unconfined"],
      "Seccomp.Mode": ["custom", "SecurityOpt=seccomp="],
      "Seccomp.Profile": [btoa("{}"), "SecurityOpt=seccomp={}"],
      "SELinuxContext.User": ["u", "SecurityOpt=label=user:u"],
      "SELinuxContext.Role": ["r", "SecurityOpt=label=role:r"],
      "SELinuxContext.Type": ["t", "SecurityOpt=label=type:t"],
      "SELinuxContext.Level": ["l", "SecurityOpt=label=level:l"],
      "CredentialSpec.File": ["f", "SecurityOpt=credentialspec=file://f"],
    },
  },
  {
    at: `${CONTAINER}.Privileges`,
    fields: {
      "SELinuxContext.Disable": [true, "SecurityOpt=label=disable"],
      "CredentialSpec.Registry": ["r", "SecurityOpt=credentialspec=registry://r"],
    },
  },
  {
    at: CONTAINER,
    given: {
      "config.Name": "key",
      [`${CONTAINER}.Configs[]`]: { ConfigID: "$config", ConfigName: "key" },
    },
    fields: {
      "Configs[].Runtime": [{}, "running=[quick]"],
      "Privileges.CredentialSpec.Config": ["$config", "SecurityOpt=credentialspec=config://"],
    },
  },
  {
    at: MOUNT,
    fields: {
      Source: ["/srv", "Mounts.Source=/srv"],
      Target: ["/data", "Mounts.Target=/data"],
      ReadOnly: [true, "Mounts.ReadOnly=true"],
      Consistency: ["cached", "Mounts.Consistency=cached"],
      "BindOptions.Propagation": ["rslave", "BindOptions.Propagation=rslave"],
      "BindOptions.NonRecursive": [true, "BindOptions.NonRecursive=true"],
      "BindOptions.CreateMountpoint": [true, "BindOptions.CreateMountpoint=true"],
      "BindOptions.ReadOnlyNonRecursive": [true, "BindOptions.ReadOnlyNonRecursive=true"],
      "BindOptions.ReadOnlyForceRecursive": [true, "BindOptions.ReadOnlyForceRecursive=true"],
    },
  },
  {
    at: `${MOUNT}.VolumeOptions`,
    given: mountOf("volume"),
    fields: {
      NoCopy: [true, "VolumeOptions.NoCopy=true"],
      Labels: [{ a: "b" }, "VolumeOptions.Labels.a=b"],
      Subpath: ["sub", "VolumeOptions.Subpath=sub"],
      "DriverConfig.Name": ["local", "DriverConfig.Name=local"],
      "DriverConfig.Options": [{ type: "nfs" }, "DriverConfig.Options.type=nfs"],
    },
  },
  {
    at: MOUNT,
    given: mountOf("volume"),
    fields: {
      Type: ["tmpfs", "Mounts.Type=tmpfs"],
      "TmpfsOptions.SizeBytes": [4096, "TmpfsOptions.SizeBytes=4096"],
      "TmpfsOptions.Mode": [448, "TmpfsOptions.Mode=448"],
      "TmpfsOptions.Options": [[["exec"]], "TmpfsOptions.Options=exec"],
    },
  },
  {
    at: MOUNT,
    given: { ...mountOf("image"), [`${MOUNT}.Source`]: "slow:latest" },
    fields: { "ImageOptions.Subpath": ["sub", "ImageOptions.Subpath=sub"] },
  },
  {
    at: TASK,
    fields: {
      "Resources.Limits.NanoCPUs": [5_000_000, "NanoCpus=5000000"],
      "Resources.Limits.MemoryBytes": [8_000_000, "Memory=8000000"],
      "Resources.Limits.Pids": [9, "PidsLimit=9"],
      "Resources.SwapBytes": [1, "MemorySwap=8000001"],
      "Resources.MemorySwappiness": [7, "MemorySwappiness=7"],
    },
  },
  {
    at: `${TASK}.LogDriver`,
    given: { "swarm.TaskDefaults.LogDriver.Name": "local" },
    fields: {
      Name: ["none", "LogConfig.Type=none"],
      Options: [{ tag: "a" }, "LogConfig.Config.tag=a"],
    },
  },
];
