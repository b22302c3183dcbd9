/** Announces this node's own endpoints to the gossip, and withdraws temporary announcements in time. */
import type { Clock, Timer } from "../../../base/clock.ts";
import type { FactReader } from "../facts.ts";
import type { AgentGossip } from "./agent-gossip.ts";
import { ownEndpoints, READY_MS } from "./own-endpoints.ts";

export interface OwnAnnouncementComponents {
  readonly facts: FactReader;
  readonly nodeID: string;
  readonly clock: Clock;
  readonly gossip: AgentGossip;
}

export class OwnAnnouncement {
  readonly #components: OwnAnnouncementComponents;
  #timer: Timer | undefined;
  #stopped = false;

  constructor(components: OwnAnnouncementComponents) {
    this.#components = components;
    components.facts.watch(["tasks", "silent", "gone"], () => this.#announce());
  }

  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
  }

  #announce(): void {
    const { facts, nodeID, clock, gossip } = this.#components;
    const { mesh, gone, silent, tasks } = facts.now;
    if (mesh === undefined) return;
    const own = ownEndpoints({
      nodeID,
      mesh,
      gone,
      silent,
      now: clock.now(),
      starting: gossip.endpoints.starting(),
      tasks: tasks.values(),
    });
    gossip.setOwn(own);
    this.#timer?.cancel();
    if (this.#stopped || !own.some(({ state }) => state === "ready")) return;
    this.#timer = clock.timer("own endpoints", READY_MS, () => this.#announce());
  }
}
