/** The rules for whether a node can take a task, each with Docker's text for refused tasks. */

import { InvalidParameterError } from "../../base/errors.ts";
import { architectureOf } from "../../shared/cluster/nodes/architecture.ts";
import {
  type Constraint,
  nodeMatches,
  parseConstraints,
  unmetExpression,
} from "../../shared/cluster/nodes/constraints.ts";
import { nodeStateOf } from "../../shared/cluster/nodes/node-state.ts";
import type { Mount, Node, Placement, Task } from "../../shared/cluster/objects.ts";
import { isSamePlugin } from "../../shared/cluster/plugin-names.ts";
import { containerOptionsOf } from "../../shared/cluster/tasks/container-labels.ts";
import { hasDirectories } from "../../shared/cluster/volumes/local-volumes.ts";
import { type ClosedCopy, closedCopyOn } from "../local-volumes/closed-copies.ts";
import { hasEncryption, whyNotEncrypting } from "../store/queries/encryption.ts";
import { devicePathsOf } from "../store/queries/wanted-devices.ts";
import type { Snapshot } from "../store/store.ts";
import { hasWriter, pathsSoughtBy } from "./device-reports.ts";
import { fixedHostPortsOf, type NodeInfo, reservationsOf } from "./node-info.ts";
import { needsVolumes, type VolumeUses } from "./volume-uses.ts";

/** The exact reason why a node cannot take a task. */
export type Obstacle =
  | { readonly kind: "state"; readonly state: string }
  | { readonly kind: "availability"; readonly availability: string }
  | { readonly kind: "memory"; readonly bytes: number }
  | { readonly kind: "cpu"; readonly nanoCPUs: number }
  | { readonly kind: "generic"; readonly name: string }
  | { readonly kind: "plugin"; readonly type: string; readonly name: string }
  | { readonly kind: "encryption" }
  | { readonly kind: "constraint"; readonly expression: string }
  | { readonly kind: "platform"; readonly platforms: readonly string[] }
  | { readonly kind: "forbidden-options" }
  | { readonly kind: "device"; readonly path: string }
  | { readonly kind: "path"; readonly path: string }
  | { readonly kind: "host-port"; readonly port: string }
  | { readonly kind: "max-replicas"; readonly limit: number }
  | ({ readonly kind: "unusable-copy" } & ClosedCopy)
  | { readonly kind: "volume"; readonly problems: readonly string[] };

export interface Filter {
  accepts(info: NodeInfo): boolean;
  /** The text for the nodes that it refuses. */
  explain(nodes: readonly Node[]): string;
  /** The details for one node that it refuses. */
  obstacles(info: NodeInfo): readonly Obstacle[];
}

/** A rule for one task. Undefined if it does not apply to the task. */
export type FilterFactory = (
  task: Task,
  snapshot: Snapshot,
  volumes: VolumeUses,
) => Filter | undefined;

/** The number of nodes that a reason names. It only counts the others. */
const NAMED_MAX = 3;

const ready: FilterFactory = () => ({
  accepts: ({ node }) => unavailability(node) === undefined,
  explain: (nodes) => `${count(nodes)} not available for new tasks`,
  obstacles: ({ node }) => [unavailability(node) ?? []].flat(),
});

/** The obstacle of a node that takes no new tasks. Undefined for a node that takes new tasks. */
export function unavailability(node: Node): Obstacle | undefined {
  const { availability } = node.spec;
  switch (nodeStateOf(node).kind) {
    case "ready":
      if (node.description?.isEngineStopping) return { kind: "state", state: "Engine stopping" };
      return availability === "active" ? undefined : { kind: "availability", availability };
    case "never connected":
    case "reconnecting":
    case "daemon away":
    case "Engine away":
    case "unreachable":
    case "left":
    case "removed":
      return { kind: "state", state: node.status.state };
  }
}

const resources: FilterFactory = (task) => {
  const reservations = reservationsOf(task);
  const { nanoCPUs = 0, memoryBytes = 0, genericResources = [] } = reservations;
  if (!nanoCPUs && !memoryBytes && genericResources.length === 0) return undefined;
  return {
    accepts: (info) => info.hasRoomFor(reservations),
    explain: (nodes) => `insufficient resources on ${count(nodes)}`,
    obstacles: (info) => [
      ...(info.lacks("memoryBytes", memoryBytes)
        ? [{ kind: "memory", bytes: memoryBytes } as const]
        : []),
      ...(info.lacks("nanoCPUs", nanoCPUs) ? [{ kind: "cpu", nanoCPUs } as const] : []),
      ...genericResources
        .filter((one) => info.genericResourcesFor({ genericResources: [one] }) === undefined)
        .map((one) => (one.discreteResourceSpec ?? one.namedResourceSpec)?.kind ?? "")
        .map((name) => ({ kind: "generic", name }) as const),
    ],
  };
};

const plugins: FilterFactory = (task) => {
  const drivers = (task.spec.containerSpec.mounts ?? []).flatMap(volumeDriverOf);
  const networks = (task.localNetworks ?? []).map(({ driver }) => driver);
  const logDriver = task.spec.logDriver?.name ?? "";
  const hasLogDriver = logDriver !== "" && logDriver !== "none";
  const needed = [
    ...drivers.map((name) => ({ kind: "plugin", type: "Volume", name }) as const),
    ...networks.map((name) => ({ kind: "plugin", type: "Network", name }) as const),
    ...(hasLogDriver ? [{ kind: "plugin", type: "Log", name: logDriver } as const] : []),
  ];
  if (needed.length === 0) return undefined;
  const missing = ({ node }: NodeInfo) =>
    needed.filter(({ type, name }) => !hasPlugin(node, type, name));
  return {
    accepts: (info) => missing(info).length === 0,
    obstacles: missing,
    explain: (nodes) => `missing plugin on ${count(nodes)}`,
  };
};

const constraints: FilterFactory = (task) => {
  const expressions = task.spec.placement?.constraints ?? [];
  if (expressions.length === 0) return undefined;
  const parsed = parseOrNone(expressions);
  return {
    accepts: ({ node }) => parsed !== undefined && nodeMatches(parsed, node),
    explain: (nodes) => `scheduling constraints not satisfied on ${count(nodes)}`,
    obstacles: ({ node }) => [
      { kind: "constraint", expression: unmetExpression(expressions, node) ?? "" },
    ],
  };
};

const platform: FilterFactory = (task) => {
  const platforms = task.spec.placement?.platforms ?? [];
  if (platforms.length === 0) return undefined;
  return {
    accepts: ({ node }) => platforms.some((each) => runsOn(each, node)),
    explain: (nodes) => `unsupported platform on ${count(nodes)}`,
    obstacles: () => [
      {
        kind: "platform",
        platforms: platforms.map(({ os = "", architecture = "" }) => `${os}/${architecture}`),
      },
    ],
  };
};

const allowedOptions: FilterFactory = ({ spec }) => {
  if (containerOptionsOf(spec.containerSpec) === undefined) return undefined;
  return {
    accepts: ({ node }) => node.description?.forbidsContainerOptions !== true,
    explain: (nodes) => `container options forbidden on ${count(nodes)}`,
    obstacles: () => [{ kind: "forbidden-options" }],
  };
};

const presentDevices: FilterFactory = ({ spec }) => {
  const paths = devicePathsOf(spec);
  if (paths.length === 0) return undefined;
  const missing = (node: Node) =>
    paths.filter((path) => node.description?.devices?.[path] === false);
  return {
    accepts: ({ node }) => missing(node).length === 0,
    explain: (nodes) => `missing device on ${count(nodes)}`,
    obstacles: ({ node }) => missing(node).map((path) => ({ kind: "device", path })),
  };
};

/** The rule for paths on the host. A reader creates no path that another node has, or that a writer is about to create. */
const presentPaths: FilterFactory = (task, snapshot) => {
  const paths = pathsSoughtBy(task).filter(
    (path) =>
      snapshot.list("node").some(({ description }) => description?.devices?.[path] === true) ||
      hasWriter(snapshot, path),
  );
  if (paths.length === 0) return undefined;
  const missing = (node: Node) =>
    paths.filter((path) => node.description?.devices?.[path] === false);
  return {
    accepts: ({ node }) => missing(node).length === 0,
    explain: (nodes) => `missing bind source on ${count(nodes)}`,
    obstacles: ({ node }) => missing(node).map((path) => ({ kind: "path", path })),
  };
};

const hostPort: FilterFactory = (task) => {
  const ports = fixedHostPortsOf(task);
  if (ports.length === 0) return undefined;
  return {
    accepts: (info) => !ports.some((port) => info.hasHostPort(port)),
    explain: (nodes) => `host-mode port already in use on ${count(nodes)}`,
    obstacles: (info) =>
      ports
        .filter((port) => info.hasHostPort(port))
        .slice(0, 1)
        .map(({ publishedPort, protocol }) => ({
          kind: "host-port",
          port: `${publishedPort}/${protocol}`,
        })),
  };
};

const maxReplicas: FilterFactory = (task) => {
  const limit = task.spec.placement?.maxReplicas ?? 0;
  if (limit === 0) return undefined;
  return {
    accepts: (info) => info.tasksBeside(task) < limit,
    explain: () => "max replicas per node limit exceed",
    obstacles: () => [{ kind: "max-replicas", limit }],
  };
};

/** The rule for encrypted networks. A node that cannot encrypt would send the packets of an encrypted network in plain text. */
const encryption: FilterFactory = (task, snapshot) => {
  const isNeeded = task.networksAttachments.some(({ network }) => {
    const found = snapshot.get("network", network.id);
    return found !== undefined && hasEncryption(found);
  });
  if (!isNeeded) return undefined;
  return {
    accepts: ({ node }) => whyNotEncrypting(node) === undefined,
    obstacles: () => [{ kind: "encryption" }],
    explain: (nodes) => {
      const reasons = nodes
        .slice(0, NAMED_MAX)
        .map((node) => `${node.description?.hostname ?? node.id} ${whyNotEncrypting(node)}`);
      const rest = nodes.slice(NAMED_MAX);
      const more = rest.length === 0 ? [] : [`${count(rest)} more`];
      return `no encryption on ${count(nodes)}: ${[...reasons, ...more].join(", ")}`;
    },
  };
};

const clusterVolumes: FilterFactory = (task, _snapshot, volumes) => {
  if (!needsVolumes(task)) return undefined;
  return {
    accepts: ({ node }) => volumes.choose(task, node) !== undefined,
    obstacles: () => [{ kind: "volume", problems: volumes.problemsOf(task) }],
    explain: (nodes) => {
      const problems = volumes.problemsOf(task).map((problem) => `: ${problem}`);
      return `cannot fulfill requested CSI volume mounts on ${count(nodes)}${problems.join("")}`;
    },
  };
};

/**
 * The rule for copies of volumes. No task starts on a copy that `weft volume move` fills, has frozen or has left behind,
 * or creates one that is missed.
 */
const usableCopies: FilterFactory = (task, snapshot) => {
  if (!hasDirectories(task)) return undefined;
  const obstacles = ({ node }: NodeInfo): readonly Obstacle[] => {
    const closed = closedCopyOn(snapshot, task, node);
    return closed === undefined ? [] : [{ kind: "unusable-copy", ...closed }];
  };
  return {
    accepts: (info) => obstacles(info).length === 0,
    obstacles,
    explain: (nodes) => `unusable copy of a volume on ${count(nodes)}`,
  };
};

/** The rules in the order in which they are checked. A node counts for the first rule that refuses it. */
export const FILTERS: readonly FilterFactory[] = [
  ready,
  resources,
  plugins,
  encryption,
  constraints,
  platform,
  allowedOptions,
  presentDevices,
  presentPaths,
  hostPort,
  maxReplicas,
  clusterVolumes,
  usableCopies,
];

function count({ length }: readonly Node[]): string {
  return length === 1 ? "1 node" : `${length} nodes`;
}

function parseOrNone(expressions: readonly string[]): readonly Constraint[] | undefined {
  try {
    return parseConstraints(expressions);
  } catch (error) {
    if (error instanceof InvalidParameterError) return undefined;
    throw error;
  }
}

type Platform = NonNullable<Placement["platforms"]>[number];

/**
 * Whether an image for this platform runs on the node. Image manifests and kernels use different names for the same
 * processor.
 */
function runsOn({ architecture = "", os = "" }: Platform, { description }: Node): boolean {
  if (description === undefined) return false;
  const actual = description.platform;
  return (
    (architecture === "" || architectureOf(architecture) === architectureOf(actual.architecture)) &&
    (os === "" || os === actual.os)
  );
}

/** Whether the node has the plugin. A node that reports no plugins is accepted. Its Engine will report a missing one. */
function hasPlugin({ description }: Node, type: string, name: string): boolean {
  const installed = description?.engine.plugins ?? [];
  return (
    installed.length === 0 ||
    installed.some((each) => each.type === type && isSamePlugin(each.name, name))
  );
}

function volumeDriverOf({ type, volumeOptions }: Mount): readonly string[] {
  if (type !== "volume") return [];
  const config = volumeOptions?.["driverConfig"];
  if (typeof config !== "object" || config === null || !("name" in config)) return [];
  return typeof config.name === "string" && config.name !== "" ? [config.name] : [];
}
