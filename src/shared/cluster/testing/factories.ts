/** Objects for tests, with a default for every field. The program never imports this. */

import { defined } from "../../../base/data/defined.ts";
import {
  type AttachmentID,
  type ClusterID,
  type NetworkID,
  type NodeID,
  newID,
  type ServiceID,
  type TaskID,
  type VolumeID,
} from "../../../base/ids.ts";
import { NODE_FEATURES } from "../nodes/node-features.ts";
import {
  type Attachment,
  type Cluster,
  type ClusterSpec,
  type Config,
  DEFAULT_CLUSTER_SPEC,
  type DockerNodeState,
  type Network,
  type Node,
  type NodeAvailability,
  type NodeDescription,
  type PortConfig,
  type Service,
  type ServiceSpec,
  type Task,
  type TaskSpec,
  type TaskState,
  type Volume,
  type VolumeSpec,
} from "../objects.ts";

const EPOCH = "2023-11-14T22:13:20.000Z";
const META = { version: { index: 1 }, createdAt: EPOCH, updatedAt: EPOCH };

export type NodeInit = Partial<Omit<Node, "id" | "spec" | "description" | "status">> & {
  readonly id?: string;
  readonly hostname?: string;
  readonly labels?: Readonly<Record<string, string>>;
  readonly availability?: NodeAvailability;
  readonly role?: Node["spec"]["role"];
  readonly state?: DockerNodeState;
  readonly addr?: string;
  readonly description?: Partial<NodeDescription>;
};

/** By default a ready, active worker with ample resources. */
export function makeNode(init: NodeInit = {}): Node {
  const { id, hostname, labels, availability, role, state, addr, description, ...rest } = init;
  const nodeID = (id ?? newID<NodeID>()) as NodeID;
  return {
    ...META,
    id: nodeID,
    spec: { labels: labels ?? {}, role: role ?? "worker", availability: availability ?? "active" },
    description: {
      hostname: hostname ?? `host-${nodeID.slice(0, 6)}`,
      platform: { architecture: "x86_64", os: "linux" },
      resources: { nanoCPUs: 4_000_000_000, memoryBytes: 8 * 1024 ** 3 },
      engine: { engineVersion: "20.10.24", labels: {}, plugins: [] },
      addresses: [],
      features: NODE_FEATURES,
      ...description,
    },
    status: { state: state ?? "ready", addr: addr ?? "192.168.99.100" },
    ...rest,
  };
}

export type ServiceInit = Partial<Omit<Service, "id" | "spec">> & {
  readonly id?: string;
  readonly name?: string;
  readonly replicas?: number;
  readonly global?: boolean;
  readonly ports?: readonly PortConfig[];
  readonly task?: Partial<TaskSpec>;
  readonly spec?: Partial<ServiceSpec>;
};

/** By default a replicated service with one nginx task and no ports. */
export function makeService(init: ServiceInit = {}): Service {
  const { id, name, replicas, global, ports, task, spec, ...rest } = init;
  const serviceID = (id ?? newID<ServiceID>()) as ServiceID;
  return {
    ...META,
    id: serviceID,
    specVersion: { index: 1 },
    spec: {
      name: name ?? `service-${serviceID.slice(0, 6)}`,
      labels: {},
      taskTemplate: makeTaskSpec(task),
      mode: global === true ? { global: {} } : { replicated: { replicas: replicas ?? 1 } },
      ...defined({ endpointSpec: ports && ({ mode: "vip", ports } as const) }),
      ...spec,
    },
    ...rest,
  };
}

export function makeTaskSpec(init: Partial<TaskSpec> = {}): TaskSpec {
  return { containerSpec: { image: "nginx:latest" }, forceUpdate: 0, ...init };
}

export type TaskInit = Partial<Omit<Task, "id" | "serviceID" | "nodeID" | "spec" | "status">> & {
  readonly id?: string;
  readonly serviceID?: string;
  readonly nodeID?: string;
  readonly state?: TaskState;
  readonly spec?: Partial<TaskSpec>;
  readonly status?: Partial<Task["status"]>;
};

/** By default a running task in slot 1 of its service. */
export function makeTask(init: TaskInit = {}): Task {
  const { id, serviceID, nodeID, state, spec, status, ...rest } = init;
  return {
    ...META,
    id: (id ?? newID<TaskID>()) as TaskID,
    serviceID: (serviceID ?? newID<ServiceID>()) as ServiceID,
    slot: 1,
    spec: makeTaskSpec(spec),
    specVersion: { index: 1 },
    serviceAnnotations: { name: "web", labels: {} },
    desiredState: "running",
    status: { timestamp: EPOCH, state: state ?? "running", message: "started", ...status },
    networksAttachments: [],
    ...defined({ nodeID: nodeID === undefined ? undefined : (nodeID as NodeID) }),
    ...rest,
  };
}

/** By default 8080/tcp to 80 in ingress mode. */
/** A config whose stored data has this length. */
export function makeConfig(id: string, length = 4): Config {
  return {
    ...META,
    id: id as Config["id"],
    spec: { name: id, labels: {}, data: "A".repeat(length) },
  };
}

export function makePort(init: Partial<PortConfig> = {}): PortConfig {
  return { protocol: "tcp", targetPort: 80, publishedPort: 8080, publishMode: "ingress", ...init };
}

export function makeNetwork(
  init: Partial<Omit<Network, "id">> & { readonly id?: string } = {},
): Network {
  const { id, ...rest } = init;
  return {
    ...META,
    id: (id ?? newID<NetworkID>()) as NetworkID,
    spec: {
      name: "ingress",
      labels: {},
      driver: "overlay",
      driverOptions: {},
      internal: false,
      attachable: false,
      ingress: true,
      ipv6Enabled: false,
    },
    ipam: { driver: "default", config: [{ subnet: "10.255.0.0/16", gateway: "10.255.0.1" }] },
    vni: 4096,
    ...rest,
  };
}

/** A user's overlay network, by default 10.0.1.0/24 with VNI 4097. */
export function makeOverlay(
  init: Partial<Omit<Network, "id" | "spec">> & {
    readonly id?: string;
    readonly name?: string;
    readonly subnet?: string;
    readonly spec?: Partial<Network["spec"]>;
  } = {},
): Network {
  const { name, subnet = "10.0.1.0/24", spec, ...rest } = init;
  const base = makeNetwork();
  return makeNetwork({
    ipam: { driver: "default", config: [{ subnet, gateway: subnet.replace(/0\/.*/, "1") }] },
    vni: 4097,
    ...rest,
    spec: { ...base.spec, ingress: false, name: name ?? "overlay", ...spec },
  });
}

export type VolumeInit = Partial<Omit<Volume, "id" | "spec">> & {
  readonly id?: string;
  readonly spec?: Partial<VolumeSpec>;
};

/** A cluster volume that its plugin has created. By default one task at a time can use it. */
export function makeVolume({ id, spec, ...rest }: VolumeInit = {}): Volume {
  return {
    ...META,
    id: (id ?? newID<VolumeID>()) as VolumeID,
    spec: {
      name: "data",
      labels: {},
      driver: { name: "csi", options: {} },
      accessMode: { scope: "single", sharing: "none", mountVolume: {} },
      availability: "active",
      ...spec,
    },
    info: { volumeID: "vol-data" },
    ...rest,
  };
}

/** A user's own container in a network, by default without an address. */
export function makeAttachment(
  init: Partial<Omit<Attachment, "id">> & { readonly id?: string } = {},
): Attachment {
  const { id, ...rest } = init;
  return {
    ...META,
    id: (id ?? newID<AttachmentID>()) as AttachmentID,
    networkID: "lan" as NetworkID,
    nodeID: "n1" as NodeID,
    containerName: "mine",
    aliases: [],
    addresses: [],
    ...rest,
  };
}

export function makeClusterSpec(init: Partial<ClusterSpec> = {}): ClusterSpec {
  return { ...DEFAULT_CLUSTER_SPEC, ...init };
}

export function makeCluster(
  init: Partial<Omit<Cluster, "id">> & { readonly id?: string } = {},
): Cluster {
  const { id, ...rest } = init;
  return {
    ...META,
    id: (id ?? newID<ClusterID>()) as ClusterID,
    spec: makeClusterSpec(),
    rootCACertificate: "",
    joinTokens: { worker: "", manager: "" },
    defaultAddrPool: ["10.0.0.0/8"],
    subnetSize: 24,
    dataPathPort: 4789,
    ...rest,
  };
}

/** The node while its Engine, which has `live-restore`, is away. */
export function withoutRuntime(node: Node, survivingTasks: readonly string[]): Node {
  const runtimeProblem = "its container runtime is away: no answer";
  const description = { ...node.description, runtimeProblem, survivingTasks } as NodeDescription;
  return {
    ...node,
    description,
    status: { ...node.status, state: "down", message: runtimeProblem },
  };
}
