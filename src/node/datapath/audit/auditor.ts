/**
 * Starts audits: at once when the kernel reports a change, and regularly for changes without an event. Speed matters,
 * because after `nft flush ruleset` the kernel resets established connections that send data. Events of Weft's own
 * changes are collected, and cause one audit together.
 */
import { type Clock, housekeeping, type Timer } from "../../../base/clock.ts";
import { messageOf } from "../../../base/errors.ts";
import { Reconciler, type Startable } from "../../../base/lifecycle.ts";
import type { Logger } from "../../../base/logger.ts";
import type { Drift } from "./describe.ts";
import type { Uplink, Urgency } from "./kernel-events.ts";
import { isOfLink, urgencyOfNetwork, urgencyOfRules } from "./kernel-events.ts";
import { Monitor } from "./monitor.ts";

/** The part of a datapath that the auditor uses. */
export interface Audited {
  /** Repairs differences between the kernel and the mesh, and returns them. */
  audit(): Promise<readonly Drift[]>;
  /** Whether a setting without events has changed. Cheap, because it is called often. */
  haveSettingsDrifted(): boolean;
  /** A link was added, changed or deleted, or an event about that may be missing. */
  noteLinkEvent(): void;
  readonly uplink: Uplink | undefined;
  /** Time of the datapath's last own change on the monotonic clock. Infinity during a change, 0 if there was none. */
  readonly changedAt: number;
}

export interface AuditorComponents {
  readonly datapath: Audited;
  readonly clock: Clock;
  readonly log: Logger;
}

export interface AuditorInit {
  /** Prints a line for each change of nftables. */
  readonly monitor?: readonly string[];
  /** Prints a line for each change of links, addresses, routes, rules, neighbours and settings. */
  readonly networkMonitor?: readonly string[];
}

/** Interval of regular audits. They find changes without events. */
const INTERVAL_MS = 30_000;
/** Beside thousands of services, the interval is this many times an audit's duration, up to the maximum. */
const INTERVAL_FACTOR = 100;
const INTERVAL_MS_MAX = 300_000;
/** Polling interval for route_localnet and legacy iptables, which have no events. */
const SETTINGS_INTERVAL_MS = 800;
/** Events during an own change, or this soon after it, are probably caused by it. */
const OWN_NEWS_MS = 150;
/** The audit for own changes waits until no event has come for this long. */
const OWN_SETTLE_MS = 1_500;
/** During a rollout without pauses, an audit runs this often. */
const OWN_SETTLE_MS_MAX = 5_000;
/**
 * An audit reads the whole state: 10 ms for a few services, seconds for ten thousand. If audits take longer than this,
 * the audit for own changes waits thirty times as long as they take.
 */
const LONG_AUDIT_MS = 500;
const OWN_SETTLE_FACTOR = 30;
/**
 * Audits count as long only if this many in a row were. A single one may have repaired much, or waited for the
 * processor.
 */
const AUDITS_COMPARED = 3;
/**
 * After this many audits in a row with the same repairs, each further one doubles the time until the next audit for own
 * changes. Such repairs do not last, because the kernel or a tool does not keep or show them as written.
 */
const SAME_REPAIRS_MAX = 3;
/** After an audit of d ms there is a pause of ten times d, up to this maximum. So drift is repaired within a second. */
const PAUSE_FACTOR = 10;
const PAUSE_MS_MAX = 800;
/** Limits audits to a third of a core. */
const PAUSE_FACTOR_MIN = 2;

const RULES_MONITOR = ["nft", "monitor"];
const NETWORK_MONITOR = [
  ...["ip", "-oneline", "monitor"],
  ...["link", "address", "route", "rule", "neigh", "netconf"],
];

export class Auditor implements Startable {
  readonly #components: AuditorComponents;
  readonly #loop: Reconciler;
  readonly #monitors: readonly Monitor[];
  #interval: Timer | undefined;
  #settings: Timer | undefined;
  #due: { readonly at: number; readonly timer: Timer } | undefined;
  /** The pending audit for own changes, with the time of the first event. */
  #settling: { readonly since: number; readonly timer: Timer } | undefined;
  /** Duration of the last audits. */
  #tookMs: readonly number[] = [];
  /** Audits for events start no earlier than this. */
  #pausedUntil = { lost: 0, changed: 0 };
  #stopped = false;
  /** The repairs of the last audit, and the number of audits in a row with the same ones. */
  #repairs = { text: "", count: 0 };
  /** The last failure. Equal ones are logged once. */
  #failure: string | undefined;

  constructor(components: AuditorComponents, init: AuditorInit = {}) {
    const { clock, log, datapath } = components;
    this.#components = components;
    this.#loop = new Reconciler({
      pass: () => this.#audit(),
      onError: (error) => this.#onFailure(error),
    });
    const onGap = () => {
      datapath.noteLinkEvent();
      this.#onAnnouncement("changed");
    };
    const common = { clock, log, onGap };
    this.#monitors = [
      new Monitor(
        {
          ...common,
          onLine: (line) => {
            this.#onAnnouncement(urgencyOfRules(line));
          },
        },
        init.monitor ?? RULES_MONITOR,
      ),
      new Monitor(
        {
          ...common,
          onLine: (line) => {
            const urgency = urgencyOfNetwork(line, datapath.uplink);
            if (isOfLink(line)) datapath.noteLinkEvent();
            this.#onAnnouncement(urgency);
          },
        },
        init.networkMonitor ?? NETWORK_MONITOR,
      ),
    ];
  }

  start(): void {
    for (const monitor of this.#monitors) monitor.start();
    this.#planInterval();
    this.#planSettings();
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#interval?.cancel();
    this.#settings?.cancel();
    this.#due?.timer.cancel();
    this.#settling?.timer.cancel();
    await Promise.all(this.#monitors.map((monitor) => monitor.stop()));
    await this.#loop.stop();
  }

  async #audit(): Promise<void> {
    const { datapath, clock } = this.#components;
    const startedAt = clock.monotonic();
    // This audit covers all events until now.
    this.#settling?.timer.cancel();
    this.#settling = undefined;
    try {
      this.#noteRepairs(await datapath.audit());
      this.#failure = undefined;
    } finally {
      const now = clock.monotonic();
      const took = now - startedAt;
      this.#tookMs = [...this.#tookMs, took].slice(-AUDITS_COMPARED);
      const shortest = took * PAUSE_FACTOR_MIN;
      const pause = Math.max(Math.min(took * PAUSE_FACTOR, PAUSE_MS_MAX), shortest);
      this.#pausedUntil = { lost: now + shortest, changed: now + pause };
    }
  }

  #noteRepairs(repairs: readonly Drift[]): void {
    const text = repairs.map((repair) => repair.text).join("; ");
    const isSame = text !== "" && text === this.#repairs.text;
    this.#repairs = { text, count: isSame ? this.#repairs.count + 1 : 1 };
    if (text === "" || this.#repairs.count !== SAME_REPAIRS_MAX) return;
    this.#components.log.warn("the same repairs do not last and are made less often", {
      repairs: text,
    });
  }

  /** Factor for the time between own changes and their audit. */
  get #slowdown(): number {
    const { text, count } = this.#repairs;
    return text === "" ? 1 : 2 ** Math.max(0, count - SAME_REPAIRS_MAX + 1);
  }

  #onFailure(error: unknown): void {
    const failure = messageOf(error);
    if (failure !== this.#failure) this.#components.log.warn("the audit failed", { error });
    this.#failure = failure;
  }

  #onAnnouncement(urgency: Urgency | undefined): void {
    if (urgency === undefined || this.#stopped) return;
    const { clock, datapath } = this.#components;
    const now = clock.monotonic();
    const isOwn = urgency !== "lost" && now - datapath.changedAt < OWN_NEWS_MS;
    if (isOwn || urgency === "usual") this.#settle(now);
    else this.#auditAt(Math.max(now, this.#pausedUntil[urgency]));
  }

  /** Delays the audit for own changes while more events come. */
  #settle(now: number): void {
    const since = this.#settling?.since ?? now;
    const settleMs = this.#ownSettleMs();
    const at = Math.min(now + settleMs, since + Math.max(OWN_SETTLE_MS_MAX, settleMs));
    this.#settling?.timer.cancel();
    const timer = this.#components.clock.timer("datapath settled", at - now, () => {
      this.#settling = undefined;
      this.#auditAt(Math.max(at, this.#pausedUntil.changed));
    });
    this.#settling = { since, timer };
  }

  /** No longer than the regular interval, since that audit comes in any case. */
  #ownSettleMs(): number {
    const settleMs =
      this.#usualMs < LONG_AUDIT_MS ? OWN_SETTLE_MS : this.#usualMs * OWN_SETTLE_FACTOR;
    return Math.min(settleMs * this.#slowdown, INTERVAL_MS);
  }

  /** The shortest duration of the last audits. 0 until there are enough of them. */
  get #usualMs(): number {
    return this.#tookMs.length < AUDITS_COMPARED ? 0 : Math.min(...this.#tookMs);
  }

  /** Only one audit is scheduled, at the earliest requested time. */
  #auditAt(at: number): void {
    if (this.#due !== undefined && this.#due.at <= at) return;
    this.#due?.timer.cancel();
    this.#due = undefined;
    const delayMs = at - this.#components.clock.monotonic();
    if (delayMs <= 0) return this.#loop.markDirty();
    const timer = this.#components.clock.timer("datapath drift", delayMs, () => {
      this.#due = undefined;
      this.#loop.markDirty();
    });
    this.#due = { at, timer };
  }

  #planInterval(): void {
    const { clock } = this.#components;
    const intervalMs = Math.min(
      Math.max(INTERVAL_MS, this.#usualMs * INTERVAL_FACTOR),
      INTERVAL_MS_MAX,
    );
    this.#interval = housekeeping(clock, "datapath audit", intervalMs, () => {
      this.#loop.markDirty();
      this.#planInterval();
    });
  }

  #planSettings(): void {
    const { clock } = this.#components;
    this.#settings = housekeeping(clock, "datapath settings", SETTINGS_INTERVAL_MS, () => {
      if (this.#haveSettingsDrifted()) this.#onSettingsDrift();
      this.#planSettings();
    });
  }

  /** If the kernel does not keep a setting as written, it differs at each poll. */
  #onSettingsDrift(): void {
    if (this.#slowdown > 1) this.#settle(this.#components.clock.monotonic());
    else this.#onAnnouncement("changed");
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
