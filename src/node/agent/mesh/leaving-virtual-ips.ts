/**
 * Keeps removed virtual IPs for a while, as after `--endpoint-mode dnsrr`. A client may have resolved the service's
 * name a moment ago, and connect now. Until the virtual IP is removed, it forwards to the tasks, but no name resolves
 * to it.
 */

import type { Clock, Timer } from "../../../base/clock.ts";
import {
  addressesOf,
  endpointsOf,
  type MeshService,
  type OverlayNetwork,
} from "../../../shared/mesh/mesh.ts";

/** Some resolvers and connection pools keep an address for several seconds. */
const LEAVING_MS = 10_000;

interface Shown {
  readonly received: OverlayNetwork;
  /** The managers' network with the leaving virtual IPs. */
  readonly network: OverlayNetwork;
  /** Set while there are any. */
  readonly timer?: Timer;
}

export class LeavingVirtualIPs {
  readonly #clock: Clock;
  readonly #onGone: () => void;
  #shown: ReadonlyMap<string, Shown> = new Map();

  /** `onGone`: virtual IPs have expired, so `networks` gives another result. */
  constructor(clock: Clock, onGone: () => void) {
    this.#clock = clock;
    this.#onGone = onGone;
  }

  /** The networks for the kernel. An unchanged network is the same object. */
  networks(received: readonly OverlayNetwork[]): readonly OverlayNetwork[] {
    const before = this.#shown;
    this.#shown = new Map(received.map((one) => [one.networkID, this.#show(one)]));
    for (const [networkID, { timer }] of before) {
      if (timer !== this.#shown.get(networkID)?.timer) timer?.cancel();
    }
    return [...this.#shown.values()].map(({ network }) => network);
  }

  stop(): void {
    for (const { timer } of this.#shown.values()) timer?.cancel();
  }

  #show(received: OverlayNetwork): Shown {
    const before = this.#shown.get(received.networkID);
    if (before?.received === received) return before;
    const network = withLeaving(received, before?.network);
    if (network === received) return { received, network };
    // A newly removed virtual IP gets its whole time, which extends that of earlier ones. Other changes do not.
    const isAnother = withLeaving(received, before?.received) !== received;
    const timer =
      (isAnother ? undefined : before?.timer) ??
      this.#clock.timer("virtual IPs lead nowhere", LEAVING_MS, () =>
        this.#forget(received.networkID),
      );
    return { received, network, timer };
  }

  #forget(networkID: string): void {
    this.#shown = new Map([...this.#shown].filter(([id]) => id !== networkID));
    this.#onGone();
  }
}

function withLeaving(received: OverlayNetwork, before: OverlayNetwork | undefined): OverlayNetwork {
  const had = new Map(before?.services.map(({ serviceID, virtualIPs }) => [serviceID, virtualIPs]));
  const hasLostVirtualIPs = ({ serviceID, virtualIPs = [] }: MeshService) =>
    virtualIPs.length === 0 && (had.get(serviceID)?.length ?? 0) > 0;
  if (!received.services.some(hasLostVirtualIPs)) return received;
  const given = new Set([
    ...received.services.flatMap(({ virtualIPs = [] }) => virtualIPs),
    ...endpointsOf(received).flatMap(addressesOf),
  ]);
  const services = received.services.map((service) => {
    if (!hasLostVirtualIPs(service)) return service;
    const virtualIPs = (had.get(service.serviceID) ?? []).filter((address) => !given.has(address));
    return { ...service, virtualIPs };
  });
  return { ...received, services };
}
