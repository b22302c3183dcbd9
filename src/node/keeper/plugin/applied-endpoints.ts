/**
 * Delays a container's start until the daemon has written its virtual IPs, so that its program's first packets reach them.
 * Nothing waits while no daemon is connected.
 */
import { type Clock, within } from "../../../base/clock.ts";
import type { Logger } from "../../../base/logger.ts";

/** A daemon that hangs, or whose rules the kernel refuses, delays each of a container's networks by this time. */
export const APPLIED_MS_MAX = 5_000;

export interface AppliedEndpointsComponents {
  readonly clock: Clock;
  readonly log: Logger;
}

export class AppliedEndpoints {
  readonly #components: AppliedEndpointsComponents;
  /** Each waiting container has a function here, which lets it start once its wait is over. */
  readonly #checks = new Set<() => void>();
  #applied: ReadonlySet<string> = new Set();
  #hasDaemon = false;

  constructor(components: AppliedEndpointsComponents) {
    this.#components = components;
  }

  confirm(endpointIDs: readonly string[]): void {
    this.#applied = new Set(endpointIDs);
    for (const check of this.#checks) check();
  }

  noteDaemon(isConnected: boolean): void {
    this.#hasDaemon = isConnected;
    for (const check of this.#checks) check();
  }

  async untilApplied(endpointID: string): Promise<void> {
    const { clock, log } = this.#components;
    const { promise, resolve } = Promise.withResolvers<void>();
    const check = () => {
      if (!this.#hasDaemon || this.#applied.has(endpointID)) resolve();
    };
    this.#checks.add(check);
    check();
    const isInTime = await within(clock, APPLIED_MS_MAX, promise);
    this.#checks.delete(check);
    if (!isInTime) log.warn("a container starts before it has its virtual IPs", { endpointID });
  }
}
