/** The leader's loop that orders and renews the certificates of routes with `weft.http.tls=auto`, and keeps copies of the others. */

import { type Clock, delay, type Timer } from "../../base/clock.ts";
import { Reconciler, type Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { CHANGES_PER_PASS } from "../../base/time-budget.ts";
import { sameValue } from "../../shared/cluster/same-value.ts";
import { certificatesToKeep, choiceTimes } from "../store/queries/certificate-choice.ts";
import { concernsOrders, orderConditions } from "../store/queries/order-conditions.ts";
import { hostStatesIn } from "../store/queries/route-certificates.ts";
import {
  type AcmeAccount,
  acmeAccountIn,
  type DNSZone,
  deleteHostRecord,
  type HostRecord,
  hostRecordsIn,
  keptCertificatesIn,
  putKeptCertificates,
} from "../store/records/acme-records.ts";
import type { Snapshot, Store } from "../store/store.ts";
import { renewalCheckOf, revocationsOf } from "./follow-ups.ts";
import type { Issuer, IssuerAccount } from "./issuer.ts";
import { orderCertificate } from "./order.ts";
import { dueAt, forgottenAt, pausedUntil } from "./schedule.ts";

/** Further names wait, because issuers also limit the requests in a second. */
const ORDERS_MAX = 4;
/** One order with DNS-01 runs at a time, because a name and its wildcard share their record. */
const DNS_ORDERS_MAX = 1;
/** Timers ignore a step of the clock and a suspended host, so none is longer. */
const SLEEP_MS_MAX = 10 * 60_000;
/** The pause after a failure of the store. */
const STORE_RETRY_MS = 5_000;

export interface CertificateOrdersComponents {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Logger;
  readonly openIssuer: (account: IssuerAccount) => Promise<Issuer>;
  /** Resolves when the nodes' proxies have these names and the thumbprint, or after a time limit. */
  readonly challengesAnswered: (hosts: readonly string[], signal: AbortSignal) => Promise<void>;
}

/** The orders of one account. */
interface Work {
  account: AcmeAccount;
  readonly abort: AbortController;
  /** By name, the wait for the nodes. Names that appear together share one. */
  readonly waits: Map<string, Promise<void>>;
  issuer?: Promise<Issuer> | undefined;
}

/** The names to order. Those with a zone use DNS-01. */
type Hosts = ReadonlyMap<string, DNSZone | undefined>;

export class CertificateOrders implements Startable {
  readonly #components: CertificateOrdersComponents;
  readonly #loop: Reconciler;
  /** By name. */
  readonly #running = new Map<string, { readonly isDNS: boolean; readonly done: Promise<void> }>();
  #followUp: Promise<void> | undefined;
  #work: Work | undefined;
  #timer: Timer | undefined;
  #unsubscribe = () => {};

  constructor(components: CertificateOrdersComponents) {
    const { clock, log } = components;
    this.#components = components;
    this.#loop = new Reconciler({
      clock,
      retryMs: STORE_RETRY_MS,
      pass: () => this.#pass(),
      onError: (error) => log.error("certificates are not ordered", { error }),
    });
  }

  start(): void {
    const { store } = this.#components;
    this.#unsubscribe = store.subscribe(({ changes }) => {
      if (changes.some(concernsOrders)) this.#loop.markDirty();
    });
    this.#loop.markDirty();
  }

  async stop(): Promise<void> {
    this.#unsubscribe();
    await this.#loop.stop();
    this.#timer?.cancel();
    this.#work?.abort.abort();
    await Promise.all([...this.#running.values()].map(({ done }) => done));
    await this.#followUp;
  }

  async #pass(): Promise<void> {
    const { store, clock } = this.#components;
    const snapshot = store.view();
    const work = this.#workFor(acmeAccountIn(snapshot));
    const records = hostRecordsIn(snapshot);
    this.#timer?.cancel();
    const nowMs = clock.now();
    const hosts = orderableHosts(snapshot);
    const unused = [...records.values()].filter(
      ({ host }) => !hosts.has(host) && !this.#running.has(host),
    );
    const times = [
      ...unused.map(forgottenAt),
      ...choiceTimes(snapshot),
      ...(work === undefined ? [] : this.#beginOrders(work, hosts, snapshot, nowMs)),
      ...(work === undefined ? [] : this.#beginFollowUp(work, hosts, snapshot, nowMs)),
    ].filter((time) => time > nowMs);
    if (times.length > 0) {
      const sleepMs = times.reduce((least, time) => Math.min(least, time - nowMs), SLEEP_MS_MAX);
      this.#timer = clock.timer("acme", sleepMs, () => this.#loop.markDirty());
    }
    const over = unused.filter((record) => forgottenAt(record) <= nowMs).slice(0, CHANGES_PER_PASS);
    if (over.length === 0 && areCopiesCurrent(snapshot, nowMs)) return;
    await store.update((tx) => {
      putKeptCertificates(tx, certificatesToKeep(tx, nowMs));
      for (const { host } of over) deleteHostRecord(tx, host);
    });
  }

  /** Ends the orders of an earlier account. */
  #workFor(account: AcmeAccount | undefined): Work | undefined {
    const work = this.#work;
    if (work && account?.key === work.account.key && account.roots === work.account.roots) {
      work.account = account;
      return work;
    }
    this.#work?.abort.abort();
    this.#work = account && { account, abort: new AbortController(), waits: new Map() };
    return this.#work;
  }

  /** Returns the times at which names are due. */
  #beginOrders(work: Work, hosts: Hosts, snapshot: Snapshot, nowMs: number): readonly number[] {
    const { account, waits, abort } = work;
    const records = hostRecordsIn(snapshot);
    const earliest = pausedUntil(records.values(), account);
    const waiting = [...hosts].flatMap(([host, zone]) => {
      const { obstacle, suspects } = orderConditions(snapshot, zone);
      if (obstacle !== undefined || this.#running.has(host)) return [];
      const record = records.get(host) ?? { host };
      return { record, time: Math.max(earliest, dueAt(record, account, suspects)) };
    });
    const due = waiting.filter(({ time }) => time <= nowMs).map(({ record }) => record);
    const byHTTP = new Set(due.map(({ host }) => host).filter((host) => !hosts.get(host)));
    for (const host of waits.keys()) if (!byHTTP.has(host)) waits.delete(host);
    const added = [...byHTTP].filter((host) => !waits.has(host));
    if (added.length > 0) {
      // It rejects only with the signal, which each order checks.
      const wait = this.#components.challengesAnswered(added, abort.signal).catch(() => {});
      for (const host of added) waits.set(host, wait);
    }
    for (const { host } of due.sort(byUrgency)) {
      const isDNS = !byHTTP.has(host);
      const alike = [...this.#running.values()].filter((order) => order.isDNS === isDNS);
      if (alike.length >= (isDNS ? DNS_ORDERS_MAX : ORDERS_MAX)) continue;
      const order = this.#order(work, host, hosts.get(host));
      this.#running.set(host, {
        isDNS,
        done: this.#watch(work, order, () => this.#running.delete(host)),
      });
    }
    return waiting.map(({ time }) => time);
  }

  /** One runs at a time. Returns the times of all. */
  #beginFollowUp(work: Work, hosts: Hosts, snapshot: Snapshot, nowMs: number): readonly number[] {
    const init = { ...this.#components, account: work.account, signal: work.abort.signal };
    const records = [...hostRecordsIn(snapshot).values()];
    const earliest = pausedUntil(records, work.account);
    if (earliest > nowMs) return [earliest];
    const used = records.filter(({ host }) => hosts.has(host));
    const all = [
      ...records.flatMap((record) => revocationsOf(record, init)),
      ...used.flatMap((record) => renewalCheckOf(record, init) ?? []),
    ];
    const due = all.find(({ atMs }) => atMs <= nowMs);
    this.#followUp ??= due && this.#watch(work, due.run(), () => (this.#followUp = undefined));
    return all.map(({ atMs }) => atMs);
  }

  async #watch(work: Work, job: Promise<void>, onEnd: () => void): Promise<void> {
    const { clock, log } = this.#components;
    const { signal } = work.abort;
    await job.catch(async (error: unknown) => {
      if (signal.aborted) return;
      work.issuer = undefined;
      log.error("a request to the issuer is interrupted", { error });
      await delay(clock, "acme store", STORE_RETRY_MS, signal).catch(() => {});
    });
    onEnd();
    this.#loop.markDirty();
  }

  async #order(work: Work, host: string, zone: DNSZone | undefined): Promise<void> {
    const { store } = this.#components;
    const { signal } = work.abort;
    await work.waits.get(host);
    work.waits.delete(host);
    const conditions = () => orderConditions(store.view(), zone);
    if (signal.aborted || !orderableHosts(store.view()).has(host) || conditions().obstacle) return;
    const { account } = work;
    const issuer = () => (work.issuer ??= this.#registered(account, signal));
    const init = { ...this.#components, account, issuer, conditions, signal };
    // The registration may have failed, or the issuer has lost the account.
    if ((await orderCertificate(host, init)) === "failed") work.issuer = undefined;
  }

  async #registered(account: AcmeAccount, signal: AbortSignal): Promise<Issuer> {
    const issuer = await this.#components.openIssuer(account);
    await issuer.register(signal);
    return issuer;
  }
}

function orderableHosts(snapshot: Snapshot): Hosts {
  const states = [...hostStatesIn(snapshot).values()];
  return new Map(
    states.flatMap((state) => (state.kind === "acme" ? [[state.ordered, state.zone]] : [])),
  );
}

function areCopiesCurrent(snapshot: Snapshot, nowMs: number): boolean {
  const stored = [...keptCertificatesIn(snapshot)].map(([host, { id }]) => host + id);
  const wanted = certificatesToKeep(snapshot, nowMs).flatMap(({ hosts, id }) =>
    hosts.map((host) => host + id),
  );
  return sameValue(stored.sort(), wanted.sort());
}

/** Names that keep failing come last. Renewals come before new names, which have no clients to lose. */
function byUrgency(a: HostRecord, b: HostRecord): number {
  const endOf = ({ issued }: HostRecord) => issued?.notAfterMs ?? Number.MAX_SAFE_INTEGER;
  return (a.attempt?.count ?? 0) - (b.attempt?.count ?? 0) || endOf(a) - endOf(b);
}
