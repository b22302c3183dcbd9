/**
 * Decides when services with `weft.rebalance=auto` are rebalanced: once after a node has become steady, and once after
 * they get the label. Other changes start nothing, so failed moves are not repeated and short jobs move no tasks.
 *
 * Nothing of this is stored. For a new leader all nodes have just become available, so it catches up on every service.
 */

import { LABELS } from "../../shared/cluster/labels/label-table.ts";
import type { Node, Service } from "../../shared/cluster/objects.ts";
import { unavailability } from "../scheduler/filters.ts";
import type { Snapshot } from "../store/store.ts";
import { isUpdating } from "./staying.ts";

/** A node gets tasks from an automatic rebalancing after it has been ready and active for this long. */
export const STEADY_MS = 300_000;

/** All times are of the monotonic clock. */
export class AutoSchedule {
  /** When each available node is steady. */
  readonly #steadyAt = new Map<string, number>();
  /** Available nodes that have not caused a rebalancing yet. */
  readonly #arrived = new Set<string>();
  readonly #labelled = new Set<string>();
  readonly #due = new Set<string>();

  /** `node` is undefined after its removal. */
  noteNode(id: string, node: Node | undefined, nowMs: number): void {
    if (node === undefined || unavailability(node) !== undefined) {
      this.#steadyAt.delete(id);
      this.#arrived.delete(id);
    } else if (!this.#steadyAt.has(id)) {
      this.#steadyAt.set(id, nowMs + STEADY_MS);
      this.#arrived.add(id);
    }
  }

  /** `service` is undefined after its removal. */
  noteService(id: string, service: Service | undefined): void {
    if (LABELS.rebalance.of(service?.spec?.labels) !== "auto") {
      this.#labelled.delete(id);
      this.#due.delete(id);
    } else if (!this.#labelled.has(id)) {
      this.#labelled.add(id);
      this.#due.add(id);
    }
  }

  get isUsed(): boolean {
    return this.#labelled.size > 0;
  }

  /** When the next node becomes steady. */
  get nextMs(): number {
    const times = [...this.#arrived].flatMap((id) => this.#steadyAt.get(id) ?? []);
    return times.reduce((a, b) => Math.min(a, b), Number.POSITIVE_INFINITY);
  }

  isSteady(nodeID: string, nowMs: number): boolean {
    return (this.#steadyAt.get(nodeID) ?? Number.POSITIVE_INFINITY) <= nowMs;
  }

  /** The services to rebalance now. A service with an update stays due until that is complete. */
  takeDue(snapshot: Snapshot, nowMs: number): readonly Service[] {
    const steady = [...this.#arrived].filter((id) => this.isSteady(id, nowMs));
    for (const id of steady) this.#arrived.delete(id);
    if (steady.length > 0) for (const id of this.#labelled) this.#due.add(id);
    const services = [...this.#due]
      .flatMap((id) => snapshot.get("service", id) ?? [])
      .filter((service) => !isUpdating(service));
    for (const { id } of services) this.#due.delete(id);
    return services;
  }

  /** Makes a service due again, if it has the label. */
  postpone(serviceID: string): void {
    if (this.#labelled.has(serviceID)) this.#due.add(serviceID);
  }
}
