/** The rules for whether a node can take a task, each with Docker's text for refused tasks. */

import { InvalidParameterError } from "../../base/errors.ts";
import {
  type Constraint,
  nodeMatches,
  parseConstraints,
} from "../../shared/cluster/constraints.ts";
import type { Mount, Node, Placement, Task } from "../../shared/cluster/objects.ts";
import { isSamePlugin } from "../../shared/cluster/plugin-names.ts";
import { hasEncryption, whyNotEncrypting } from "../store/queries/encryption.ts";
import type { Snapshot } from "../store/store.ts";
import { hostPortsOf, type NodeInfo, reservationsOf } from "./node-info.ts";
import { needsVolumes, type VolumeUses } from "./volume-uses.ts";

export interface Filter {
  accepts(info: NodeInfo): boolean;
  /** The text for the nodes that it refuses. */
  explain(nodes: readonly Node[]): string;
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
  accepts: ({ node }) => node.status.state === "ready" && node.spec.availability === "active",
  explain: (nodes) => `${count(nodes)} not available for new tasks`,
});

const resources: FilterFactory = (task) => {
  const reservations = reservationsOf(task);
  const { nanoCPUs, memoryBytes, genericResources = [] } = reservations;
  if (!nanoCPUs && !memoryBytes && genericResources.length === 0) return undefined;
  return {
    accepts: (info) => info.hasRoomFor(reservations),
    explain: (nodes) => `insufficient resources on ${count(nodes)}`,
  };
};

const plugins: FilterFactory = (task) => {
  const drivers = (task.spec.containerSpec.mounts ?? []).flatMap(volumeDriverOf);
  const networks = (task.localNetworks ?? []).map(({ driver }) => driver);
  const logDriver = task.spec.logDriver?.name ?? "";
  const hasLogDriver = logDriver !== "" && logDriver !== "none";
  if (drivers.length === 0 && networks.length === 0 && !hasLogDriver) return undefined;
  return {
    accepts: ({ node }) =>
      drivers.every((driver) => hasPlugin(node, "Volume", driver)) &&
      networks.every((driver) => hasPlugin(node, "Network", driver)) &&
      (!hasLogDriver || hasPlugin(node, "Log", logDriver)),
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
  };
};

const platform: FilterFactory = (task) => {
  const platforms = task.spec.placement?.platforms ?? [];
  if (platforms.length === 0) return undefined;
  return {
    accepts: ({ node }) => platforms.some((each) => runsOn(each, node)),
    explain: (nodes) => `unsupported platform on ${count(nodes)}`,
  };
};

const hostPort: FilterFactory = (task) => {
  const ports = hostPortsOf(task);
  if (ports.length === 0) return undefined;
  return {
    accepts: (info) => !ports.some((port) => info.hasHostPort(port)),
    explain: (nodes) => `host-mode port already in use on ${count(nodes)}`,
  };
};

const maxReplicas: FilterFactory = (task) => {
  const limit = task.spec.placement?.maxReplicas ?? 0;
  if (limit === 0) return undefined;
  return {
    accepts: (info) => info.tasksOfService(task.serviceID) < limit,
    explain: () => "max replicas per node limit exceed",
  };
};

/** A node that cannot encrypt would send the packets of an encrypted network in plain text. */
const encryption: FilterFactory = (task, snapshot) => {
  const isNeeded = task.networksAttachments.some(({ network }) => {
    const found = snapshot.get("network", network.id);
    return found !== undefined && hasEncryption(found);
  });
  if (!isNeeded) return undefined;
  return {
    accepts: ({ node }) => whyNotEncrypting(node) === undefined,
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
    explain: (nodes) => {
      const problems = volumes.problemsOf(task).map((problem) => `: ${problem}`);
      return `cannot fulfill requested CSI volume mounts on ${count(nodes)}${problems.join("")}`;
    },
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
  hostPort,
  maxReplicas,
  clusterVolumes,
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

/** Image manifests and kernels use different names for the same processor. */
const ARCHITECTURES: Readonly<Record<string, string>> = { x86_64: "amd64", aarch64: "arm64" };

function runsOn({ architecture = "", os = "" }: Platform, { description }: Node): boolean {
  if (description === undefined) return false;
  const normal = (name: string) => ARCHITECTURES[name] ?? name;
  const actual = description.platform;
  return (
    (architecture === "" || normal(architecture) === normal(actual.architecture)) &&
    (os === "" || os === actual.os)
  );
}

/** A node that reports no plugins is accepted. Its Engine will report a missing one. */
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
