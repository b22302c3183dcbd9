/** Announces this node's own endpoints to the gossip, and withdraws temporary announcements in time. */
import type { Clock, Timer } from "../../../base/clock.ts";
import { isTerminal } from "../../../shared/cluster/objects.ts";
import type { FactReader } from "../facts.ts";
import { seenByOthers } from "../tasks/task-status.ts";
import type { AgentGossip } from "./node-gossip.ts";
import { LATE_MESH_MS, ownEndpoints } from "./own-endpoints.ts";
import { RemovedEndpoints } from "./removed-endpoints.ts";

export interface OwnAnnouncementComponents {
  readonly facts: FactReader;
  readonly nodeID: string;
  readonly clock: Clock;
  readonly gossip: AgentGossip;
}

export class OwnAnnouncement {
  readonly #components: OwnAnnouncementComponents;
  readonly #removed: RemovedEndpoints;
  #timer: Timer | undefined;
  #stopped = false;

  constructor(components: OwnAnnouncementComponents) {
    this.#components = components;
    this.#removed = new RemovedEndpoints(components.nodeID);
    components.facts.watch(["tasks", "silent", "gone", "ipv6"], () => this.#announce());
  }

  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
  }

  #announce(): void {
    const { facts, nodeID, clock, gossip } = this.#components;
    const { mesh, gone, silent, tasks, ipv6 } = facts.now;
    if (mesh === undefined) return;
    const ended = new Set(gone);
    // Managers may remove an ended task before this node notices that its link is gone.
    for (const [taskID, { status }] of tasks) if (isTerminal(status.state)) ended.add(taskID);
    const removed = this.#removed.update(mesh, ended, clock.monotonic());
    const own = ownEndpoints({
      nodeID,
      mesh,
      gone: [...gone, ...removed],
      silent,
      now: clock.now(),
      starting: gossip.endpoints.starting(),
      tasks: Array.from(tasks.values(), ({ task, status }) => ({
        task,
        status: seenByOthers(status, ipv6),
      })),
    });
    gossip.setOwn(own);
    this.#timer?.cancel();
    const isTemporary = removed.length > 0 || own.some(({ state }) => state === "ready");
    if (this.#stopped || !isTemporary) return;
    this.#timer = clock.timer("own endpoints", LATE_MESH_MS, () => this.#announce());
  }
}
