/** Applies all filters to one task, and explains why no node passes them. */

import type { Node, Task } from "../../shared/cluster/objects.ts";
import { TASK_ERRORS } from "../../shared/cluster/stored-texts.ts";
import type { Snapshot } from "../store/store.ts";
import { FILTERS, type Filter, type Obstacle } from "./filters.ts";
import type { NodeInfo } from "./node-info.ts";
import type { VolumeUses } from "./volume-uses.ts";

export class Pipeline {
  readonly #filters: readonly Filter[];

  constructor(task: Task, snapshot: Snapshot, volumes: VolumeUses) {
    this.#filters = FILTERS.flatMap((factory) => factory(task, snapshot, volumes) ?? []);
  }

  accepts(info: NodeInfo): boolean {
    return this.#filters.every((filter) => filter.accepts(info));
  }

  /** Everything that keeps the task from this node. */
  obstacles(info: NodeInfo): readonly Obstacle[] {
    return this.#filters.flatMap((filter) => (filter.accepts(info) ? [] : filter.obstacles(info)));
  }

  /** Why none of these nodes is suitable, with the most frequent reason first. A node counts for the first one. */
  explain(infos: readonly NodeInfo[]): string {
    const refusals = this.#filters.map((filter) => ({ filter, nodes: [] as Node[] }));
    for (const info of infos) {
      refusals.find(({ filter }) => !filter.accepts(info))?.nodes.push(info.node);
    }
    const reasons = refusals
      .filter(({ nodes }) => nodes.length > 0)
      .sort((a, b) => b.nodes.length - a.nodes.length)
      .map(({ filter, nodes }) => filter.explain(nodes));
    const { unplaced } = TASK_ERRORS;
    return reasons.length === 0 ? unplaced : `${unplaced} (${reasons.join("; ")})`;
  }
}
