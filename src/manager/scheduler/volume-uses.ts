/** Chooses cluster volumes for tasks that mount them, from the volumes that are free on a node. */

import { presenceOf } from "../../shared/cluster/nodes/node-state.ts";
import type {
  Mount,
  Node,
  NodeCSIInfo,
  Task,
  Topology,
  Volume,
  VolumeAttachment,
} from "../../shared/cluster/objects.ts";
import { isSamePlugin } from "../../shared/cluster/plugin-names.ts";
import { awaitsNode } from "../../shared/cluster/tasks/failover.ts";
import { hasEnded, isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import {
  allowsUse,
  type VolumeUse,
  volumeUseOf,
} from "../../shared/cluster/volumes/volume-access.ts";
import type { Snapshot } from "../store/store.ts";

/** The beginning of a mount's source that names a group of volumes. */
const GROUP = "group:";

export function needsVolumes(task: Task): boolean {
  return mountsOf(task).length > 0;
}

/** The volumes and their tasks during one pass, with the tasks placed in it. */
export class VolumeUses {
  readonly #snapshot: Snapshot;
  readonly #includes: (task: Task) => boolean;
  /** By volume. Undefined until a task needs a volume. */
  #uses: Map<string, readonly VolumeUse[]> | undefined;
  /** Volumes by the source of a mount. Each node is asked for the same ones. */
  readonly #bySource = new Map<string, readonly Volume[]>();

  /** `includes`: the stored tasks that count. */
  constructor(snapshot: Snapshot, includes: (task: Task) => boolean = () => true) {
    this.#includes = includes;
    this.#snapshot = snapshot;
  }

  /** A volume for each of the task's mounts. Undefined if one has none on this node. */
  choose(task: Task, node: Node): readonly VolumeAttachment[] | undefined {
    const chosen: VolumeAttachment[] = [];
    for (const { source = "", target, readOnly = false } of mountsOf(task)) {
      const use = { nodeID: node.id, isReadOnly: readOnly };
      const free = this.#named(source).filter(
        (volume) =>
          chosen.every(({ id }) => id !== volume.id) &&
          this.#isFree(volume, use) &&
          this.#canMount(node, volume, chosen),
      );
      const [volume] = free.toSorted((a, b) => this.#of(a.id).length - this.#of(b.id).length);
      if (volume === undefined) return undefined;
      chosen.push({ id: volume.id, source, target });
    }
    return chosen;
  }

  add(task: Task): void {
    const { nodeID, volumes = [] } = task;
    if (nodeID === undefined) return;
    for (const volume of volumes)
      this.#all().set(volume.id, [...this.#of(volume.id), volumeUseOf(task, volume)]);
  }

  /** Reasons that lie in the volumes themselves, and not in the nodes. */
  problemsOf(task: Task): readonly string[] {
    return mountsOf(task).flatMap(({ source = "" }) => {
      const volumes = this.#named(source);
      if (volumes.length === 0) return [`no volume ${source}`];
      const problems = volumes.map(problemOf);
      return problems.includes(undefined) ? [] : [`volume ${source} ${problems[0]}`];
    });
  }

  #named(source: string): readonly Volume[] {
    const known = this.#bySource.get(source);
    if (known !== undefined) return known;
    const group = source.startsWith(GROUP) ? source.slice(GROUP.length) : undefined;
    const found = this.#snapshot
      .list("volume")
      .filter(({ spec }) => (group === undefined ? spec.name === source : spec.group === group));
    this.#bySource.set(source, found);
    return found;
  }

  #isFree(volume: Volume, use: VolumeUse): boolean {
    if (problemOf(volume) !== undefined) return false;
    return allowsUse(volume.spec.accessMode, use, this.#of(volume.id));
  }

  /** Whether the node has the volume's plugin, is where the volume can be reached, and has room for it. */
  #canMount(node: Node, volume: Volume, chosen: readonly VolumeAttachment[]): boolean {
    const plugin = pluginOn(node, volume);
    if (plugin === undefined) return false;
    if (!isWithin(plugin.accessibleTopology, volume.info?.accessibleTopology)) return false;
    const { maxVolumesPerNode } = plugin;
    if (maxVolumesPerNode === undefined) return true;
    const mounted = new Set(chosen.map(({ id }) => id));
    for (const { id, spec } of this.#snapshot.list("volume")) {
      const isHere = this.#of(id).some(({ nodeID }) => nodeID === node.id);
      if (isHere && isSamePlugin(spec.driver.name, plugin.pluginName)) mounted.add(id);
    }
    return mounted.has(volume.id) || mounted.size < maxVolumesPerNode;
  }

  #of(volumeID: string): readonly VolumeUse[] {
    return this.#all().get(volumeID) ?? [];
  }

  #all(): Map<string, readonly VolumeUse[]> {
    if (this.#uses !== undefined) return this.#uses;
    this.#uses = new Map();
    const tasks = this.#snapshot.list("task").filter(({ volumes }) => volumes !== undefined);
    for (const task of tasks) if (this.#includes(task) && this.#counts(task)) this.add(task);
    return this.#uses;
  }

  /** A dead node's tasks release their volumes after their failover wait, so that other tasks can replace them. */
  #counts(task: Task): boolean {
    const node = this.#snapshot.get("node", task.nodeID ?? "");
    if (hasEnded(task) || node === undefined) return false;
    return presenceOf(task, node) === "present" || (isWanted(task) && awaitsNode(task, node));
  }
}

function mountsOf({ spec }: Task): readonly Mount[] {
  return (spec.containerSpec.mounts ?? []).filter(({ type }) => type === "cluster");
}

/** Why no task can use the volume at the moment. */
function problemOf({ spec, info, pendingDelete, problem }: Volume): string | undefined {
  if (pendingDelete === true) return "is being removed";
  if (info === undefined) return problem === undefined ? "is being created" : problem;
  return spec.availability === "active" ? undefined : `has the availability ${spec.availability}`;
}

function pluginOn({ description }: Node, { spec }: Volume): NodeCSIInfo | undefined {
  return description?.csi?.find(({ pluginName }) => isSamePlugin(pluginName, spec.driver.name));
}

/** Whether a node's place is one from which the volume can be reached. Without places, all nodes reach it. */
function isWithin(place: Topology | undefined, accessible: readonly Topology[] = []): boolean {
  if (place === undefined || accessible.length === 0) return true;
  return accessible.some(({ segments = {} }) =>
    Object.entries(segments).every(([name, value]) => place.segments?.[name] === value),
  );
}
