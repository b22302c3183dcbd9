/**
 * Renews a manager's own certificate when it is not valid, as after a long time off. A certificate that was issued while
 * the clock was wrong may become invalid when the clock is corrected. No event reports that, so the manager checks every
 * few seconds.
 */
import { type Clock, type Timer } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";
import type { Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { renewManager } from "../../manager/ca/cluster-ca.ts";
import type { Store } from "../../manager/store/store.ts";
import type { NodeCertificates } from "../../shared/certificates/node-certificates.ts";

const PERIOD_MS = 5_000;
/** The pause after `readWithoutQuorum` has failed. Each attempt copies etcd's data. */
const READ_AGAIN_MS = 60_000;

export interface CertificateCheckInit {
  readonly certificates: NodeCertificates;
  readonly clock: Clock;
  readonly log: Logger;
  /** The store, which has the CA's key. Undefined until it can be read. */
  readonly store: () => Store | undefined;
  /** For one of several managers. Its store opens only with a quorum, and a quorum needs valid certificates. */
  readonly readWithoutQuorum: (signal: AbortSignal) => Promise<Store>;
}

export class CertificateCheck implements Startable {
  /** The reason why the last renewal has failed. Empty if it has not. */
  failure = "";
  readonly #init: CertificateCheckInit;
  readonly #stopped = new AbortController();
  #timer: Timer | undefined;
  #check: Promise<void> | undefined;
  /** Kept until the renewal succeeds, because an external CA may be away for long. */
  #ownData: Store | undefined;
  #readAt = Number.NEGATIVE_INFINITY;

  constructor(init: CertificateCheckInit) {
    this.#init = init;
  }

  start(): void {
    this.#timer = this.#init.clock.timer("manager's certificate", PERIOD_MS, () => {
      this.#check = this.now().finally(() => {
        this.#check = undefined;
        if (!this.#stopped.signal.aborted) this.start();
      });
    });
  }

  /** Never rejects. The manager runs without a valid certificate too, and the next check tries again. */
  async now(): Promise<void> {
    const { certificates, clock, log } = this.#init;
    const { notBefore, notAfter } = certificates.validity;
    if (notBefore <= clock.now() && clock.now() < notAfter) return;
    try {
      const store = this.#init.store() ?? (await this.#readOwnData());
      if (store === undefined) return;
      await renewManager(store, certificates, clock);
      log.warn("this manager's certificate was not valid and was renewed by itself");
      this.failure = "";
      this.#ownData = undefined;
      this.#readAt = Number.NEGATIVE_INFINITY;
    } catch (error) {
      const isNew = messageOf(error) !== this.failure;
      this.failure = messageOf(error);
      if (isNew) log.error("this manager's certificate is not renewed", { error });
    }
  }

  async #readOwnData(): Promise<Store | undefined> {
    const { clock, readWithoutQuorum } = this.#init;
    if (this.#ownData === undefined && clock.monotonic() - this.#readAt >= READ_AGAIN_MS) {
      this.#readAt = clock.monotonic();
      this.#ownData = await readWithoutQuorum(this.#stopped.signal);
    }
    return this.#ownData;
  }

  async stop(): Promise<void> {
    this.#stopped.abort();
    this.#timer?.cancel();
    await this.#check;
  }
}
