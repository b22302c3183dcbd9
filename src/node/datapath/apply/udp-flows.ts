/** Reviews the host's UDP entries after each change that may concern them. ../plan/udp-verdict.ts has the rule. */
import { type Clock, type Timer } from "../../../base/clock.ts";
import type { Logger } from "../../../base/logger.ts";
import { isWithin } from "../../../base/net/ip-address.ts";
import type { Conntrack, UDPScope } from "../../../kernel/conntrack/conntrack.ts";
import { isOwnAmong } from "../../../kernel/conntrack/own-addresses.ts";
import type { NetworkEvent } from "../../../kernel/routes/network-events.ts";
import { LOCAL_TABLE, RTPROT_KERNEL } from "../../../kernel/routes/network-objects.ts";
import { TASK_GATEWAY } from "../../../shared/mesh/kernel-names.ts";
import type { ViewOnHost } from "../plan/narrow-views.ts";
import { changedPorts, hasEndedTask, type MeshUDP, meshUDP } from "../plan/udp-state.ts";
import { verdictOnHost } from "../plan/udp-verdict.ts";
import type { Turns } from "./turns.ts";

export interface UDPFlowsComponents {
  readonly conntrack: Pick<Conntrack, "reviewUDP">;
  /** The host's present addresses. */
  readonly addresses: () => ReadonlySet<string>;
  readonly clock: Clock;
  readonly turns: Pick<Turns, "take">;
  readonly log: Logger;
}

/** Each review walks conntrack's whole table. So it waits until the host's addresses have not changed for this long. */
const QUIET_MS = 300;
/** During constant changes, a review runs this long after the first one. */
const BURST_MS_MAX = 5_000;

type RouteEvent = Extract<NetworkEvent, { readonly kind: "route" }>;

/** All calls need a turn. */
export class UDPFlows {
  readonly #components: UDPFlowsComponents;
  /** The state that all entries agree with. Undefined if any entry may be stale. */
  #reviewed: MeshUDP | undefined;
  /** The host's addresses at the last review. */
  #addresses: ReadonlySet<string> = new Set();
  /** Changes of the host's addresses that wait for their review. */
  #burst: { readonly beganAt: number; readonly timer: Timer } | undefined;

  constructor(components: UDPFlowsComponents) {
    this.#components = components;
  }

  /** Drops a waiting review, because a review of all entries follows: that of this daemon, or the next one's first. */
  cancelWaiting(): void {
    this.#burst?.timer.cancel();
    this.#burst = undefined;
  }

  /** Flows may have begun under other rules than the applied ones. */
  distrust(): void {
    this.#reviewed = undefined;
  }

  /** The kernel has the rules of this view. */
  async follow(on: ViewOnHost): Promise<void> {
    const [before, now] = [this.#reviewed, meshUDP(on)];
    if (before === undefined) return await this.#review(now, "all");
    const ports = changedPorts(before, now);
    if (ports.size > 0 || hasEndedTask(before, now)) await this.#review(now, { ports }, ports);
    else this.#reviewed = now;
  }

  /**
   * The kernel has reported these routes. The rules recognize the host's addresses by their local routes. Such a route
   * follows its address: by milliseconds on a busy host, and by a second if IPv6 searches for a duplicate.
   */
  async noteRoutes(events: readonly RouteEvent[]): Promise<void> {
    const news = events.filter(({ route: { table, destination }, protocol, isDeleted }) => {
      if (table !== LOCAL_TABLE || destination.includes("/") || !isRoutable(destination))
        return false;
      // The keeper renews its own route of a floating address every few seconds.
      return isDeleted || protocol === RTPROT_KERNEL || !this.#addresses.has(destination);
    });
    await this.#noteChanged(news.map(({ route }) => route.destination));
  }

  /** Finds changes of the host's addresses whose events are lost. */
  async checkAddresses(): Promise<void> {
    if (dependsOnAddresses(this.#reviewed))
      await this.#noteChanged(changedRoutable(this.#addresses, this.#components.addresses()));
  }

  async #noteChanged(addresses: readonly string[]): Promise<void> {
    const mesh = this.#reviewed;
    if (addresses.length === 0 || !dependsOnAddresses(mesh)) return;
    // The clients of a floating address get no answer until the review, so a handover does not wait.
    if (addresses.some((address) => mesh.floating.has(address)))
      return await this.#review(mesh, "all");
    const { clock, turns } = this.#components;
    const now = clock.monotonic();
    const beganAt = this.#burst?.beganAt ?? now;
    const delayMs = Math.min(QUIET_MS, beganAt + BURST_MS_MAX - now);
    this.#burst?.timer.cancel();
    const timer = clock.timer("UDP review", Math.max(delayMs, 0), () => {
      this.#burst = undefined;
      void turns.take(async () => this.#reviewed && (await this.#review(this.#reviewed, "all")));
    });
    this.#burst = { beganAt, timer };
  }

  /** After a failure, the next apply or audit reviews all entries. */
  async #review(
    mesh: MeshUDP,
    scope: UDPScope,
    rebalanced: ReadonlySet<number> = new Set(),
  ): Promise<void> {
    const { addresses, conntrack, log } = this.#components;
    this.#reviewed = undefined;
    try {
      const own = addresses();
      // The event of a new address may be lost, or may seem to be a renewal.
      const wider = changedRoutable(this.#addresses, own).length === 0 ? scope : "all";
      if (wider === "all") this.cancelWaiting();
      const state = { ...mesh, isOwn: isOwnAmong(own) };
      await conntrack.reviewUDP(wider, (flow) => verdictOnHost(flow, state, rebalanced));
      this.#reviewed = mesh;
      this.#addresses = own;
    } catch (error) {
      log.warn("UDP flows do not follow a change yet", { error });
    }
  }
}

function dependsOnAddresses(mesh: MeshUDP | undefined): mesh is MeshUDP {
  return mesh !== undefined && mesh.ports.size + mesh.floating.size > 0;
}

function changedRoutable(a: ReadonlySet<string>, b: ReadonlySet<string>): readonly string[] {
  return [...a, ...b].filter((one) => a.has(one) !== b.has(one) && isRoutable(one));
}

/** Link-local addresses come and go with each container, and nothing is forwarded at them. */
function isRoutable(address: string): boolean {
  return address !== TASK_GATEWAY && !isWithin(address, "fe80::/10");
}
