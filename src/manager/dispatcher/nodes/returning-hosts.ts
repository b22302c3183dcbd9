/**
 * Probes hosts that are down when a network partition may have ended. This manager may have been cut off itself, so all
 * of them may be back.
 */
import { type Clock, delay } from "../../../base/clock.ts";
import { hasResumed } from "../../../base/net/endpoint-probe.ts";
import { RETURN_MS_MAX } from "../../../shared/cluster/nodes/failure-times.ts";
import type { ProbeRoundComponents } from "./probe-round.ts";

const RETURN_PAUSE_MS = 100;

export interface ReturningHostsComponents extends ProbeRoundComponents {
  readonly clock: Clock;
}

export interface DownHost {
  readonly nodeID: string;
  /** False once the node has returned by itself, or was removed. */
  readonly isDown: () => boolean;
  readonly onAnswer: () => void;
}

export class ReturningHosts {
  readonly #components: ReturningHostsComponents;
  #search: Promise<unknown> | undefined;

  constructor(components: ReturningHostsComponents) {
    this.#components = components;
  }

  /** Resolves when each host has answered or its time is over. Undefined while no host is probed. */
  get search(): Promise<unknown> | undefined {
    return this.#search;
  }

  /** Does nothing while a search runs. */
  start(hosts: readonly DownHost[]): void {
    if (this.#search !== undefined || hosts.length === 0) return;
    this.#search = Promise.all(hosts.map((host) => this.#probe(host)));
    void this.#search.then(() => (this.#search = undefined));
  }

  /** Never rejects. */
  async #probe({ nodeID, isDown, onAnswer }: DownHost): Promise<void> {
    const { hostAddress, clock, probe } = this.#components;
    const endsAt = clock.monotonic() + RETURN_MS_MAX;
    while (isDown() && clock.monotonic() < endsAt) {
      const address = hostAddress(nodeID);
      if (address === undefined) return;
      if (await hasResumed(probe, address)) {
        if (isDown()) onAnswer();
        return;
      }
      await delay(clock, `node ${nodeID} host probe`, RETURN_PAUSE_MS);
    }
  }
}
