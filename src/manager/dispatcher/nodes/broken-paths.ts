/**
 * Finds the nodes that run although the leader does not reach them. The gossip also asks through other members, so it keeps
 * such a node alive.
 */
import { hasBrokenPath } from "../../../shared/cluster/nodes/network-problems.ts";
import { nodeStateOf } from "../../../shared/cluster/nodes/node-state.ts";
import type { Node } from "../../../shared/cluster/objects.ts";

/** The gossip suspects a dead node within this time. Until then, its state `alive` proves nothing. */
const NOTICE_MS = 5_000;
/** A finding lasts this long without a confirmation, which covers the restart of either daemon. */
const KEPT_MS = 15_000;

interface Silence {
  readonly since: number;
  readonly brokenUntil: number;
}

export class BrokenPaths {
  readonly #isAliveInGossip: (nodeID: string) => boolean;
  #silences: ReadonlyMap<string, Silence> = new Map();

  constructor(isAliveInGossip: (nodeID: string) => boolean) {
    this.#isAliveInGossip = isAliveInGossip;
  }

  /** Whether the result of `update` may change without a change of the nodes. */
  get isWatching(): boolean {
    return this.#silences.size > 0;
  }

  /** Returns the IDs of the nodes with a broken path. */
  update(nodes: readonly Node[], now: number): ReadonlySet<string> {
    const silences = nodes.flatMap((node) => {
      const silence = this.#silenceOf(node, now);
      return silence === undefined ? [] : [[node.id, silence] as const];
    });
    this.#silences = new Map(silences);
    return new Set(silences.flatMap(([id, { brokenUntil }]) => (now < brokenUntil ? id : [])));
  }

  #silenceOf(node: Node, now: number): Silence | undefined {
    const { kind } = nodeStateOf(node);
    if (kind !== "unreachable" && kind !== "reconnecting" && kind !== "daemon away")
      return undefined;
    // A new leader continues the stored finding.
    const known = this.#silences.get(node.id) ?? {
      since: now,
      brokenUntil: hasBrokenPath(node) ? now + KEPT_MS : now,
    };
    // A repaired path may answer only some probes at first, so the finding stays until the node has a session.
    if (kind !== "unreachable") return hasBrokenPath(node) ? known : undefined;
    const isConfirmed = now - known.since >= NOTICE_MS && this.#isAliveInGossip(node.id);
    return isConfirmed ? { ...known, brokenUntil: now + KEPT_MS } : known;
  }
}
