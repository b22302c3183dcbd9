/** The fields of networks, volumes, secrets and configs, and those with which a service uses them. */
import { CONTAINER, type Stage, separately, TASK, type Trial } from "./trial.ts";

const IN_NETWORK = { "network.Name": "lan", [`${TASK}.Networks[].Target`]: "lan" };
const SYSCTLS = { "com.docker.network.endpoint.sysctls": "net.ipv4.conf.IFNAME.log_martians=1" };

async function attach({ cluster, manager }: Stage): Promise<void> {
  const request = { network: "lan", containerName: "own", aliases: [] };
  const attached = manager.daemon?.call(
    async () => await manager.weft?.member()?.agent.attachments.attach(request),
  );
  cluster.note(`attached=${await attached?.then((given) => given?.addresses.join(), String)}`);
}

const NETWORK_TRIALS: readonly Trial[] = [
  ...["service", TASK].map(
    (parent): Trial => ({
      at: `${parent}.Networks[]`,
      given: { "network.Name": "lan" },
      fields: {
        Target: ["lan", "NetworkMode=lan"],
        Aliases: [["shop"], /^dns.*shop/m],
        DriverOpts: [
          SYSCTLS,
          parent === TASK ? /^container.*log_martians=1/m : "warning=DriverOpts have no effect",
        ],
      },
    }),
  ),
  {
    at: "service.EndpointSpec",
    given: { ...IN_NETWORK, "service.EndpointSpec.Mode": "dnsrr" },
    fields: { Mode: ["vip", /^kernel.*(virtualIP|vip)\w*=10/im] },
  },
  {
    at: "network",
    given: IN_NETWORK,
    script: attach,
    fields: {
      Internal: [true, /^kernel.*internal=true/m],
      Attachable: [true, "attached=10."],
      EnableIPv6: [true, "IPv6Address=fd"],
      Options: [{ "com.docker.network.driver.mtu": "1300" }, /^kernel.*mtu=1300/m],
      "IPAM.Options": [{ a: "b" }, "warning=IPAM options have no effect"],
      "IPAM.Config[].Subnet": ["10.9.0.0/24", "IPv4Address=10.9.0."],
      "IPAM.Config[].IPRange": ["10.9.0.208/28", /IPv4Address=10.9.0.2\d\d/],
    },
  },
  ...separately({
    at: "network.IPAM.Config[]",
    given: { ...IN_NETWORK, "network.IPAM.Config[].Subnet": "10.9.0.0/24" },
    fields: {
      Gateway: ["10.9.0.254", "IPv4Address=10.9.0.2\n"],
      AuxiliaryAddresses: [{ nas: "10.9.0.3" }, "IPv4Address=10.9.0.4\n"],
    },
  }),
  ...separately({
    at: "network",
    given: IN_NETWORK,
    fields: {
      Name: ["other", "network lan not found"],
      Ingress: [true, "is already present"],
      EnableIPv4: [false, "IPv4 cannot be disabled"],
      "IPAM.Driver": ["other", "lookup of plugin other"],
      // The request goes to the simulated Engine, which has no such path.
      ConfigOnly: [true, "/networks/create on n1: 404"],
    },
  }),
  {
    at: "network",
    given: IN_NETWORK,
    fields: {
      Scope: ["swarm", "local network"],
      Driver: ["macvlan", /local network.*"driver":"macvlan"/],
      Labels: [{ a: "b" }, /local network.*"a":"b"/],
      "ConfigFrom.Network": ["own", /local network.*"configFrom":"own"/],
    },
  },
];

const VOLUME = "volume.ClusterVolumeSpec";
const mounting = (Source: string) => ({
  "volume.Name": "data",
  [`${CONTAINER}.Mounts[]`]: { Type: "cluster", Source, Target: "/data" },
});

/** The evidence in quotes is from the request that the plugin gets. */
const VOLUME_TRIALS: readonly Trial[] = [
  {
    at: "volume",
    given: mounting("data"),
    fields: {
      Name: ["other", '"name":"other"'],
      DriverOpts: [{ a: "b" }, '"parameters":{"a":"b"}'],
      "ClusterVolumeSpec.AccessMode.BlockVolume": [{}, '"block":{}'],
    },
  },
  {
    at: VOLUME,
    given: { ...mounting("data"), "secret.Data": btoa("word") },
    fields: {
      "AccessMode.Scope": ["multi", '"MULTI_NODE_'],
      "AccessMode.Sharing": ["readonly", '_READER_ONLY"'],
      "AccessMode.MountVolume.FsType": ["xfs", '"fsType":"xfs"'],
      "AccessMode.MountVolume.MountFlags": [["sync"], '"mountFlags":["sync"]'],
      "Secrets[].Key": ["pass", '"secrets":{"pass"'],
      "Secrets[].Secret": ["key", '"pass":"word"'],
      "AccessibilityRequirements.Requisite[].Segments": [
        { a: "b" },
        '"requisite":[{"segments":{"a"',
      ],
      "AccessibilityRequirements.Preferred[].Segments": [
        { c: "d" },
        '"preferred":[{"segments":{"c"',
      ],
      "CapacityRange.RequiredBytes": [1, '"requiredBytes":"1"'],
      "CapacityRange.LimitBytes": [2, '"limitBytes":"2"'],
    },
  },
  { at: VOLUME, given: mounting("group:fast"), fields: { Group: ["fast", "running=[quick]"] } },
  ...separately({
    at: "volume",
    given: mounting("data"),
    fields: {
      Driver: ["other", "tasks=[pending]"],
      "ClusterVolumeSpec.Availability": ["pause", "tasks=[pending]"],
    },
  }),
];

function payloadTrials(Kind: "Secret" | "Config"): readonly Trial[] {
  const kind = Kind.toLowerCase();
  const at = `${CONTAINER}.${Kind}s[]`;
  const reference = { [`${Kind}ID`]: `$${kind}`, [`${Kind}Name`]: "key", File: { Name: "key" } };
  const given = { [`${kind}.Name`]: "key", [at]: reference };
  return [
    {
      at: `${at}.File`,
      given,
      fields: {
        Name: ["/etc/key", "Mounts.Target=/etc/key"],
        UID: ["33", "chown 33:"],
        GID: ["44", "chown 33:44"],
        Mode: [0o440, "file.mode=440"],
      },
    },
    ...separately({
      at,
      given,
      fields: {
        [`${Kind}ID`]: ["other", `${kind} not found`],
        [`${Kind}Name`]: ["other", `${kind} not found`],
      },
    }),
    ...separately({
      at: kind,
      given,
      fields: {
        Name: ["other", `${kind} not found`],
        Data: [btoa("word"), "file.text=word"],
        "Templating.Name": ["golang", "file.text=web"],
      },
    }),
  ];
}

export const OBJECT_TRIALS: readonly Trial[] = [
  ...NETWORK_TRIALS,
  ...VOLUME_TRIALS,
  ...payloadTrials("Secret"),
  ...payloadTrials("Config"),
  { at: "secret", fields: { "Driver.Name": ["vault", /refused.*vault/] } },
];
