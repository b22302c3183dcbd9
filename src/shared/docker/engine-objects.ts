/** The objects of the Docker Engine's API, with the fields that Weft reads. */
import {
  decoder,
  dictionary,
  flag,
  json,
  labels,
  list,
  object,
  optionalNumber,
  optionalText,
  text,
  texts,
} from "./fields.ts";

/** `GET /info`. */
export type EngineInfo = ReturnType<typeof decodeInfo>;
export const decodeInfo = decoder(
  object({
    Name: text,
    Architecture: text,
    OSType: text,
    OperatingSystem: text,
    ServerVersion: optionalText,
    NCPU: optionalNumber,
    MemTotal: optionalNumber,
    Labels: texts,
    Warnings: texts,
    DockerRootDir: optionalText,
    DriverStatus: list(texts),
    // From API version 1.46.
    Containerd: object({ Address: text }),
    RegistryConfig: object({ InsecureRegistryCIDRs: texts }),
    DefaultRuntime: text,
    LiveRestoreEnabled: flag,
    SecurityOptions: texts,
    RuncCommit: object({ ID: text }),
    FirewallBackend: object({ Driver: text }),
    Plugins: object({ Volume: texts, Network: texts, Authorization: texts, Log: texts }),
    GenericResources: list(
      object({
        DiscreteResourceSpec: object({ Kind: optionalText, Value: optionalNumber }),
        NamedResourceSpec: object({ Kind: optionalText, Value: optionalText }),
      }),
    ),
    Swarm: object({
      NodeID: text,
      LocalNodeState: text,
      ControlAvailable: flag,
      Nodes: optionalNumber,
    }),
  }),
);

/** `GET /version`. */
export const decodeVersions = decoder(object({ ApiVersion: text, MinAPIVersion: text }));

/** `GET /distribution/{name}/json`, or its refusal. */
export const decodeDistribution = decoder(
  object({ Descriptor: object({ digest: text }), message: text }),
);

/** `GET /exec/{id}/json`. */
export const decodeExec = decoder(object({ ContainerID: optionalText }));

/** `GET /volumes`. */
export const decodeVolumeList = decoder(object({ Volumes: list(json) }));

/** A container, network or volume of which only the name counts. */
export const decodeNamed = decoder(object({ Name: text }));

const endpoint = object({
  NetworkID: text,
  EndpointID: text,
  IPAddress: optionalText,
  IPPrefixLen: optionalNumber,
  GlobalIPv6Address: text,
  GlobalIPv6PrefixLen: optionalNumber,
  Gateway: text,
  IPv6Gateway: text,
  IPAMConfig: object({ IPv4Address: optionalText, IPv6Address: text }),
  Aliases: texts,
  DNSNames: texts,
  DriverOpts: json,
});
/** A container's connection to a network. */
export type DockerEndpoint = ReturnType<typeof decodeEndpoint>;
export const decodeEndpoint = decoder(endpoint);

const networkSettings = object({ SandboxKey: text, Networks: dictionary(endpoint) });

/** `GET /containers/{id}/json`. */
export type DockerContainer = ReturnType<typeof decodeContainer>;
export const decodeContainer = decoder(
  object({
    Id: optionalText,
    Name: text,
    State: object({
      Status: text,
      Running: flag,
      Pid: optionalNumber,
      ExitCode: optionalNumber,
      Error: text,
      OOMKilled: flag,
      Health: object({
        Status: text,
        FailingStreak: optionalNumber,
        Log: list(object({ ExitCode: optionalNumber, Output: text })),
      }),
    }),
    Config: object({
      Hostname: text,
      Tty: flag,
      StopSignal: text,
      StopTimeout: optionalNumber,
      Labels: labels,
      ExposedPorts: json,
      Volumes: json,
      Healthcheck: object({ Test: texts, Retries: optionalNumber }),
    }),
    Mounts: list(object({ Source: text, Destination: text })),
    NetworkSettings: networkSettings,
  }),
);

/** A row of `GET /containers/json`. */
export type ContainerRow = ReturnType<typeof decodeContainerRows>[number];
export const decodeContainerRows = decoder(
  list(
    object({
      Id: text,
      Names: texts,
      ImageID: text,
      State: text,
      Status: text,
      Labels: labels,
      Ports: list(object({ PrivatePort: optionalNumber, Type: text })),
      NetworkSettings: networkSettings,
    }),
  ),
);

/** The body of `POST /containers/create`. */
export type CreateRequest = ReturnType<typeof decodeCreateRequest>;
export const decodeCreateRequest = decoder(
  object({
    Hostname: text,
    Labels: json,
    HostConfig: object({ NetworkMode: text }),
    NetworkingConfig: object({ EndpointsConfig: dictionary(endpoint) }),
  }),
);

/** The body of `POST /networks/{id}/connect`. */
export const decodeConnectRequest = decoder(object({ Container: text, EndpointConfig: endpoint }));

const network = object({
  Id: text,
  Name: text,
  Driver: text,
  Internal: flag,
  Ingress: flag,
  EnableIPv6: flag,
  ConfigOnly: flag,
  ConfigFrom: object({ Network: text }),
  IPAM: object({ Driver: text, Config: list(object({ Subnet: optionalText, Gateway: text })) }),
  Options: json,
  Labels: labels,
  Containers: dictionary(object({ Name: optionalText })),
});
export type DockerNetwork = ReturnType<typeof decodeNetwork>;
export const decodeNetwork = decoder(network);
export const decodeNetworks = decoder(list(network));

/** `POST /networks/prune`. */
export const decodePruned = decoder(object({ NetworksDeleted: texts }));

const plugin = object({
  Id: text,
  Name: optionalText,
  Enabled: flag,
  Config: object({ PropagatedMount: text, Interface: object({ Types: texts, Socket: text }) }),
});
export type DockerPlugin = ReturnType<typeof decodePlugin>;
export const decodePlugin = decoder(plugin);
export const decodePlugins = decoder(list(plugin));

/** A plugin's answer to a call. */
export const decodePluginAnswer = decoder(object({ Err: text, Implements: texts }));

/** A line of `GET /events`. */
export type DockerEvent = ReturnType<typeof decodeEvent>;
export const decodeEvent = decoder(
  object({
    Type: text,
    Action: text,
    timeNano: optionalNumber,
    Actor: object({ ID: optionalText, Attributes: labels }),
  }),
);

export type DockerImage = ReturnType<typeof decodeImage>;
export const decodeImage = decoder(
  object({
    Id: text,
    RepoTags: texts,
    RepoDigests: texts,
    // From API version 1.53, with containerd's image store.
    Identity: object({ Pull: list(object({ Repository: text })) }),
    Created: text,
    Architecture: text,
    Size: optionalNumber,
    RootFS: object({ Layers: texts }),
    Config: object({
      Env: texts,
      Entrypoint: texts,
      Cmd: texts,
      User: text,
      WorkingDir: text,
      StopSignal: text,
      Healthcheck: object({
        Test: texts,
        Interval: optionalNumber,
        Timeout: optionalNumber,
        Retries: optionalNumber,
        StartPeriod: optionalNumber,
        StartInterval: optionalNumber,
      }),
      ExposedPorts: json,
      Volumes: json,
      Labels: labels,
    }),
  }),
);

/** `GET /images/json`. */
export const decodeImageRows = decoder(
  list(object({ Id: text, RepoTags: texts, RepoDigests: texts })),
);

/** A line of `POST /images/load`. */
export const decodeLoadProgress = decoder(
  object({ stream: text, errorDetail: object({ message: optionalText }) }),
);

/** A line of `POST /images/create`, or of a push. */
export type PullProgress = ReturnType<typeof decodePullProgress>;
export const decodePullProgress = decoder(
  object({
    id: optionalText,
    status: text,
    progressDetail: object({ current: optionalNumber, total: optionalNumber }),
    error: optionalText,
    errorDetail: object({ message: optionalText }),
  }),
);

/** The answer to a request that creates an object. The Swarm's objects have `ID`, the Engine's `Id`. */
export const decodeCreated = decoder(
  object({ Id: optionalText, ID: optionalText, Warnings: texts }),
);

/** The answer with an error's status. */
export const decodeRefusal = decoder(object({ message: optionalText }));
