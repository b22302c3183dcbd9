/**
 * Starts audits: at once when an event of the kernel contradicts the applied state, and regularly for changes without
 * an event. Speed matters, because after `nft flush ruleset` the kernel resets established connections that send data.
 */
import { type Clock, type Timer } from "../../../base/clock.ts";
import { messageOf } from "../../../base/errors.ts";
import type { Startable } from "../../../base/lifecycle.ts";
import type { Logger } from "../../../base/logger.ts";
import type { Subscription } from "../../../kernel/netlink/subscription.ts";
import type { NftEvent } from "../../../kernel/nft/decode-events.ts";
import { watchNft } from "../../../kernel/nft/nft-events.ts";
import { type NetworkEvent, watchNetwork } from "../../../kernel/routes/network-events.ts";
import type { Drift } from "../plan/drifts.ts";
import { effectOf, type KernelEvent, PendingEvents } from "./kernel-events.ts";
import { ScheduledLoop } from "./scheduled-loop.ts";

/** The part of a datapath that the auditor uses. */
export interface Audited {
  /** Repairs differences between the kernel and the mesh, and returns them. */
  audit(): Promise<readonly Drift[]>;
  /** Whether any of the events contradicts the applied state. Waits for a running change. */
  isContradictedBy(events: readonly KernelEvent[]): Promise<boolean>;
  /** Whether a setting without events has changed. Cheap, because it is called often. */
  haveSettingsDrifted(): boolean;
  /** A link was added, changed or deleted, or an event about that may be missing. */
  noteLinkEvent(): void;
}

export interface AuditorComponents {
  readonly datapath: Audited;
  readonly clock: Clock;
  readonly log: Logger;
}

export interface AuditorInit {
  readonly watchNft?: typeof watchNft;
  readonly watchNetwork?: typeof watchNetwork;
}

/** The first audit finds what has changed before the auditor listened. It waits until the daemon has started. */
const FIRST_AUDIT_MS = 1_000;
/** Interval of regular audits. They find changes without events. */
const INTERVAL_MS = 30_000;
/** Beside thousands of services, the interval is this many times an audit's duration, up to the maximum. */
const INTERVAL_FACTOR = 100;
const INTERVAL_MS_MAX = 300_000;
/** The shortest of this many audits gives that duration. A single one may have repaired much, or waited for a processor. */
const AUDITS_COMPARED = 3;
/** Polling interval for route_localnet and legacy iptables, which have no events. */
const SETTINGS_INTERVAL_MS = 800;
/**
 * After this many audits in a row with the same repairs, each further one doubles the time until a polled setting causes
 * the next audit. The kernel does not keep or show such a setting as written.
 */
const SAME_REPAIRS_MAX = 3;
/** After an audit of d ms there is a pause of ten times d, up to this maximum. So drift is repaired within a second. */
const PAUSE_FACTOR = 10;
const PAUSE_MS_MAX = 800;
/** Limits audits to a third of a core. */
const PAUSE_FACTOR_MIN = 2;
/** More pending events cause an audit, which covers them all. */
const EVENTS_MAX = 10_000;

/** A table that may be lost, any other event, or a polled setting. */
type Cause = "lost" | "changed" | "polled";

export class Auditor implements Startable {
  readonly #components: AuditorComponents;
  readonly #watchNetwork: typeof watchNetwork;
  readonly #watchNft: typeof watchNft;
  readonly #events = new PendingEvents();
  readonly #audits: ScheduledLoop;
  readonly #comparisons: ScheduledLoop;
  #network: Subscription | undefined;
  #rules: Subscription | undefined;
  #interval: Timer | undefined;
  #settings: Timer | undefined;
  /** Duration of the last audits. */
  #tookMs: readonly number[] = [];
  /** Audits start no earlier than this, by their cause. */
  #pausedUntil: Record<Cause, number> = { lost: 0, changed: 0, polled: 0 };
  /** Causes that came during the running audit. Undefined between audits. */
  #waiting: Set<Cause> | undefined;
  /** The repairs of the last audit, and the number of audits in a row with the same ones. */
  #repairs = { text: "", count: 0 };
  /** The last failure. Equal ones are logged once. */
  #failure: string | undefined;

  constructor(components: AuditorComponents, init: AuditorInit = {}) {
    const { clock } = components;
    this.#components = components;
    this.#watchNetwork = init.watchNetwork ?? watchNetwork;
    this.#watchNft = init.watchNft ?? watchNft;
    const onError = (error: unknown) => this.#onFailure(error);
    this.#audits = new ScheduledLoop(clock, "datapath drift", () => this.#audit(), onError);
    this.#comparisons = new ScheduledLoop(clock, "datapath events", () => this.#compare(), onError);
  }

  start(): void {
    this.#network = this.#watchNetwork({
      onEvent: (event) => this.#onNetworkEvent(event),
      onGap: () => {
        this.#components.datapath.noteLinkEvent();
        this.#request("changed");
      },
    });
    this.#components.datapath.noteLinkEvent();
    this.#rules = this.#watchNft({
      onEvent: (event) => this.#onNftEvent(event),
      // A firewall's reload may flush the ruleset and fill large sets in one transaction.
      onGap: () => this.#request("lost"),
    });
    this.#audits.runAt(this.#components.clock.monotonic() + FIRST_AUDIT_MS);
    this.#planInterval();
    this.#planSettings();
  }

  async stop(): Promise<void> {
    this.#network?.close();
    this.#rules?.close();
    this.#interval?.cancel();
    this.#settings?.cancel();
    await Promise.all([this.#comparisons.stop(), this.#audits.stop()]);
  }

  #onNetworkEvent(event: NetworkEvent): void {
    const { clock, datapath } = this.#components;
    if (event.kind === "link" || event.kind === "address") datapath.noteLinkEvent();
    if (this.#events.size >= EVENTS_MAX) this.#request("changed");
    else this.#comparisons.runAt(this.#events.add(event, clock.monotonic()));
  }

  #onNftEvent(event: NftEvent): void {
    const { clock } = this.#components;
    if (event.kind === "generation") {
      this.#comparisons.runAt(this.#events.addGeneration(event.generation, clock.monotonic()));
      return;
    }
    const effect = effectOf(event);
    if (effect === "lost") this.#request("lost");
    if (effect === "changed")
      this.#comparisons.runAt(this.#events.addRuleChange(clock.monotonic()));
  }

  async #compare(): Promise<void> {
    const { clock, datapath } = this.#components;
    const due = this.#events.takeDue(clock.monotonic());
    this.#comparisons.runAt(this.#events.firstDueAt);
    if (due.length > 0 && (await datapath.isContradictedBy(due))) this.#request("changed");
  }

  #request(cause: Cause): void {
    if (this.#waiting === undefined) this.#audits.runAt(this.#pausedUntil[cause]);
    else this.#waiting.add(cause);
  }

  async #audit(): Promise<void> {
    const { datapath, clock } = this.#components;
    const startedAt = clock.monotonic();
    // This audit covers all events until now.
    this.#events.clear();
    const waiting = new Set<Cause>();
    this.#waiting = waiting;
    try {
      this.#noteRepairs(await datapath.audit());
      this.#failure = undefined;
    } finally {
      const now = clock.monotonic();
      const took = now - startedAt;
      this.#tookMs = [...this.#tookMs, took].slice(-AUDITS_COMPARED);
      const shortest = took * PAUSE_FACTOR_MIN;
      const pause = Math.max(Math.min(took * PAUSE_FACTOR, PAUSE_MS_MAX), shortest);
      const polled = now + Math.max(pause, this.#backOffMs());
      this.#pausedUntil = { lost: now + shortest, changed: now + pause, polled };
      this.#waiting = undefined;
      for (const cause of waiting) this.#request(cause);
    }
  }

  #noteRepairs(repairs: readonly Drift[]): void {
    const text = repairs.map((repair) => repair.text).join("; ");
    const isSame = text !== "" && text === this.#repairs.text;
    this.#repairs = { text, count: isSame ? this.#repairs.count + 1 : 1 };
    if (this.#repairs.count !== SAME_REPAIRS_MAX) return;
    this.#components.log.warn("the same repairs do not last", { repairs: text });
  }

  #backOffMs(): number {
    const doublings = this.#repairs.count - SAME_REPAIRS_MAX + 1;
    return doublings > 0 ? Math.min(SETTINGS_INTERVAL_MS * 2 ** doublings, INTERVAL_MS) : 0;
  }

  #onFailure(error: unknown): void {
    const failure = messageOf(error);
    if (failure !== this.#failure) this.#components.log.warn("the audit failed", { error });
    this.#failure = failure;
  }

  #planInterval(): void {
    const tookMs = this.#tookMs.length < AUDITS_COMPARED ? 0 : Math.min(...this.#tookMs);
    const intervalMs = Math.min(Math.max(INTERVAL_MS, tookMs * INTERVAL_FACTOR), INTERVAL_MS_MAX);
    this.#interval = this.#components.clock.timer("datapath audit", intervalMs, () => {
      this.#audits.runAt(0);
      this.#planInterval();
    });
  }

  #planSettings(): void {
    const { clock } = this.#components;
    this.#settings = clock.timer("datapath settings", SETTINGS_INTERVAL_MS, () => {
      if (this.#haveSettingsDrifted()) this.#request("polled");
      this.#planSettings();
    });
  }

  /** The audit reports settings that cannot be read. */
  #haveSettingsDrifted(): boolean {
    try {
      return this.#components.datapath.haveSettingsDrifted();
    } catch {
      return true;
    }
  }
}
