/** One attempt to get a name's certificate. Each step is stored before the next one, so another leader can continue. */

import { type Clock, delay } from "../../base/clock.ts";
import { defined } from "../../base/data/defined.ts";
import type { Logger } from "../../base/logger.ts";
import { isValidFor, readServerCertificate } from "../../shared/certificates/server-certificate.ts";
import type { DNSChallenge, OrderConditions } from "../store/queries/order-conditions.ts";
import {
  type AcmeAccount,
  changeHostRecord,
  hostRecordsIn,
  type Issued,
  type OpenOrder,
} from "../store/records/acme-records.ts";
import type { Store } from "../store/store.ts";
import { newKey } from "./account.ts";
import { FailedOrderError, type Issuer, IssuerError, isRefusal, type OrderStep } from "./issuer.ts";
import { failedAttempt, nextAttempt, renewalTime, withIssued } from "./schedule.ts";

/** The pause between two steps doubles from the first value to the second. */
const POLL_MS = { first: 250, max: 5_000 } as const;
/** A longer hint for polling is cut. ZeroSSL names a day for a challenge that takes minutes. */
const HINT_MS_MAX = 15_000;
/** An order that takes longer makes room for other names, and continues after its pause. */
const ORDER_MS_MAX = 120_000;
/** An issuer's replica may not know a new order or certificate yet. One more refusal than this ends the attempt. */
const REFUSALS_MAX = 10;

export interface OrderInit {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Logger;
  readonly account: AcmeAccount;
  /** Resolves when the account is registered. */
  readonly issuer: () => Promise<Issuer>;
  /** The present ones. */
  readonly conditions: () => OrderConditions;
  readonly signal: AbortSignal;
}

/** Stores the certificate or the failure. Rejects if the store fails, and with the signal. */
export async function orderCertificate(
  host: string,
  init: OrderInit,
): Promise<"issued" | "failed"> {
  const { store, clock, log, account, signal } = init;
  const record = hostRecordsIn(store.view()).get(host) ?? { host };
  let attempt = nextAttempt(record, account, clock.now());
  const storeAttempt = () =>
    store.update((tx) => changeHostRecord(tx, host, (stored) => ({ ...stored, attempt })));
  const byHTTP = async (issuer: Issuer) => {
    let { order } = attempt;
    if (order === undefined) {
      const replaced =
        record.issued?.directory === account.directory ? record.issued.pem : undefined;
      const url = await issuer.newOrder(host, signal, replaced);
      order = { url, key: newKey(), thumbprint: account.thumbprint };
      attempt = { ...attempt, order, isResumable: true };
      await storeAttempt();
    }
    return (await completed(issuer, host, order, init)) + order.key;
  };
  const { dns, suspects } = init.conditions();
  await storeAttempt();
  try {
    const issuer = await init.issuer();
    const pem = await (dns === undefined ? byHTTP(issuer) : byDNS(issuer, host, dns, signal));
    const issued = issuedOf(host, pem, init);
    await store.update((tx) =>
      changeHostRecord(tx, host, (stored) => withIssued(stored, issued, clock.now())),
    );
    log.info("certificate issued", { host, expires: new Date(issued.notAfterMs).toISOString() });
    return "issued";
  } catch (error) {
    if (!(error instanceof IssuerError)) throw error;
    const all = [...new Set([...suspects, ...init.conditions().suspects])];
    attempt = { ...failedAttempt(record, attempt, error, clock.now()), suspects: all };
    await storeAttempt();
    log.warn("no certificate is issued", { host, error });
    return "failed";
  }
}

async function byDNS(
  issuer: Issuer,
  host: string,
  dns: DNSChallenge,
  signal: AbortSignal,
): Promise<string> {
  const key = newKey();
  return (await issuer.orderByDNS(host, key, dns, signal)) + key;
}

async function completed(
  issuer: Issuer,
  host: string,
  order: OpenOrder,
  { clock, signal }: OrderInit,
): Promise<string> {
  const deadline = clock.monotonic() + ORDER_MS_MAX;
  let refusals = 0;
  const afterError = (error: unknown): OrderStep => {
    if (!isRefusal(error) || error instanceof FailedOrderError || ++refusals > REFUSALS_MAX)
      throw error;
    // A refusal's Retry-After is binding, so it must not be cut.
    if ((error.retryAfterMs ?? 0) > HINT_MS_MAX) throw error;
    return { kind: "waiting", ...defined({ retryAfterMs: error.retryAfterMs }) };
  };
  for (let pollMs: number = POLL_MS.first; ; pollMs = Math.min(2 * pollMs, POLL_MS.max)) {
    const step = await issuer.advance(host, order, signal).catch(afterError);
    if (step.kind === "issued") return step.chain;
    const waitMs = Math.max(pollMs, Math.min(step.retryAfterMs ?? 0, HINT_MS_MAX));
    if (clock.monotonic() + waitMs > deadline) {
      // The issuer's own next try may be a day away.
      if (step.problem !== undefined) throw new FailedOrderError("challenge", step.problem);
      throw new IssuerError("slow", "it has not completed the order yet");
    }
    await delay(clock, "acme order", waitMs, signal);
  }
}

function issuedOf(host: string, text: string, { clock, account }: OrderInit): Issued {
  const certificate = readServerCertificate(text);
  if (typeof certificate === "string" || !isValidFor(certificate, host))
    throw new FailedOrderError("refused", "its certificate is not for the ordered name and key");
  const { id, pem, notBeforeMs, notAfterMs } = certificate;
  const nowMs = clock.now();
  // It would be renewed at once, without end.
  if (notAfterMs <= nowMs)
    throw new FailedOrderError("refused", "its certificate has expired by the leader's clock");
  const { directory } = account;
  return { id, pem, directory, notBeforeMs, notAfterMs, renewAtMs: renewalTime(notAfterMs, nowMs) };
}
