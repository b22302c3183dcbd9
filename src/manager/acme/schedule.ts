/** When certificates are ordered, ordered again after a failure, and forgotten. Pure. Times are milliseconds since 1970. */
import { defined, present } from "../../base/data/defined.ts";
import type {
  AcmeAccount,
  Attempt,
  Failure,
  HostRecord,
  Issued,
  OpenOrder,
} from "../store/records/acme-records.ts";
import { FailedOrderError, type IssuerError, NoLegoError, type RenewalWindow } from "./issuer.ts";

const MINUTE_MS = 60_000;
const DAY_MS = 24 * 60 * MINUTE_MS;
/** The pauses after failed attempts. Let's Encrypt allows five failed challenges an hour for a name, and this makes four. */
const PAUSE_MINUTES = [1, 5, 20, 60, 120, 240];
const PAUSE_MINUTES_MAX = 360;
/** With this many failures in an hour, a pause does not end early. A node may keep coming and going. */
const HOURLY_FAILURES_MAX = 5;
/** Pauses shrink when a certificate nears its end, but not below this. */
const URGENT_PAUSE_MS = 15 * MINUTE_MS;
/** Let's Encrypt's longest limit is for a week. A longer Retry-After is cut. */
const RETRY_AFTER_MS_MAX = 8 * DAY_MS;
/** An order is given up when the issuer has refused it for so long, as it does with one that has expired. */
const REFUSED_MS_MAX = 20 * MINUTE_MS;
/** A rate limit may be the account's, so it slows the other names too. */
const AFTER_LIMIT_MS = 10_000;
/** Certificates with a shorter life are renewed after half of it, others after two thirds. */
const SHORT_LIFE_MS = 10 * DAY_MS;
/** The failures of a name without a route are kept so long, so that a new deploy does not end its pause. */
const FAILURES_KEPT_MS = DAY_MS;
/** The pause between two requests for renewal information, and the bounds for the issuer's wish (RFC 9773 §4.3). */
const CHECK_MS = { usual: DAY_MS / 4, min: MINUTE_MS, max: DAY_MS } as const;
/** A later renewal window is ignored, because a failed order needs time for its retries. */
const LIFE_SHARE_MAX = 0.9;
/** The nodes get the new certificate before the old one is revoked. */
const REVOCATION_DELAY_MS = 5_000;

/** The time of the name's next order. `suspects`: the present ones of `OrderConditions`. */
export function dueAt(
  record: HostRecord | undefined,
  account: AcmeAccount,
  suspects: readonly string[],
): number {
  const { issued, attempt } = record ?? {};
  const wantedAt = issued?.directory === account.directory ? issued.renewAtMs : 0;
  if (attempt?.directory !== account.directory) return wantedAt;
  const { round, isResumable, failure, retryAtMs, failedAtMs } = attempt;
  const hasImproved = attempt.suspects?.some((suspect) => !suspects.includes(suspect));
  const allowedAtMs = (failedAtMs?.at(-HOURLY_FAILURES_MAX) ?? -Infinity) + 60 * MINUTE_MS;
  const endMs = hasImproved ? Math.min(retryAtMs, allowedAtMs) : retryAtMs;
  const pausedUntil = round !== account.round || isResumable ? 0 : endMs;
  return Math.max(wantedAt, pausedUntil, failure?.notBeforeMs ?? 0);
}

/** The time until which the issuer wants no request at all. */
export function pausedUntil(records: Iterable<HostRecord>, { directory }: AcmeAccount): number {
  let until = 0;
  for (const { attempt } of records) {
    if (attempt?.directory !== directory) continue;
    until = Math.max(until, attempt.failure?.pausesAllUntilMs ?? 0);
  }
  return until;
}

/** The attempt that begins. It is stored first, so that a manager that keeps crashing pauses too. */
export function nextAttempt(
  { issued, attempt }: HostRecord,
  { directory, round, thumbprint }: AcmeAccount,
  nowMs: number,
): Attempt {
  const last = attempt?.directory === directory ? attempt : undefined;
  const count = (last?.round === round ? last.count : 0) + 1;
  const order = last?.order?.thumbprint === thumbprint ? last.order : undefined;
  const retryAtMs = nowMs + pauseMs(count, issued, nowMs);
  const isResumable = order !== undefined || last?.isResumable !== true;
  return {
    directory,
    round,
    count,
    retryAtMs,
    isResumable,
    ...defined({ order, failure: last?.failure, failedAtMs: last?.failedAtMs }),
  };
}

export function failedAttempt(
  { issued }: HostRecord,
  { order, ...attempt }: Attempt,
  error: IssuerError,
  nowMs: number,
): Attempt {
  const { kind, message: detail, retryAfterMs } = error;
  const count = error instanceof NoLegoError ? 1 : attempt.count;
  const waitMs = Math.min(retryAfterMs ?? 0, RETRY_AFTER_MS_MAX);
  const allWaitMs = kind === "unreachable" ? waitMs : kind === "limit" ? AFTER_LIMIT_MS : 0;
  const after = (ms: number) => (ms > 0 ? nowMs + ms : undefined);
  const times = { notBeforeMs: after(waitMs), pausesAllUntilMs: after(allWaitMs) };
  const failure: Failure = { kind, detail, ...defined(times) };
  const retryAtMs = nowMs + pauseMs(count, issued, nowMs);
  return {
    ...attempt,
    count,
    isResumable: false,
    failedAtMs: [...(attempt.failedAtMs ?? []), nowMs].slice(-HOURLY_FAILURES_MAX),
    retryAtMs,
    failure,
    ...defined({ order: order && keptOrder(order, error, nowMs) }),
  };
}

/** The issuer may have signed already, and only this order has the certificate's key. */
function keptOrder(order: OpenOrder, error: IssuerError, nowMs: number): OpenOrder | undefined {
  if (error instanceof FailedOrderError || error.kind === "challenge") return undefined;
  if (error.kind !== "refused") return order;
  const { refusedAtMs = nowMs } = order;
  return nowMs - refusedAtMs < REFUSED_MS_MAX ? { ...order, refusedAtMs } : undefined;
}

function pauseMs(count: number, issued: Issued | undefined, nowMs: number): number {
  const usualMs = (PAUSE_MINUTES[count - 1] ?? PAUSE_MINUTES_MAX) * MINUTE_MS;
  const leftMs = (issued?.notAfterMs ?? 0) - nowMs;
  return leftMs > 0 ? Math.min(usualMs, Math.max(URGENT_PAUSE_MS, leftMs / 4)) : usualMs;
}

/** Issuers date certificates back, so the life counts from their arrival. */
export function renewalTime(notAfterMs: number, nowMs: number): number {
  const lifeMs = notAfterMs - nowMs;
  return nowMs + Math.round(lifeMs * (lifeMs < SHORT_LIFE_MS ? 1 / 2 : 2 / 3));
}

/** The certificate after a request for renewal information. */
export function withWindow(
  issued: Issued,
  window: RenewalWindow | undefined,
  { round }: AcmeAccount,
  nowMs: number,
): Issued {
  const unchanged = { ...issued, nextCheck: { atMs: nowMs + CHECK_MS.usual, round } };
  if (window === undefined || issued.request !== undefined) return unchanged;
  const { id, notBeforeMs, notAfterMs } = issued;
  const { startMs, endMs, retryAfterMs = CHECK_MS.usual } = window;
  // The ID is a digest, so the point is random, and the same in each check.
  const share = Number.parseInt(id.slice(0, 4), 16) / 0x1_0000;
  const renewAtMs = Math.round(startMs + share * (endMs - startMs));
  // An issuer that calls each new certificate due would cause orders without end.
  if (issued.nextCheck === undefined && renewAtMs <= nowMs) return unchanged;
  if (renewAtMs > notBeforeMs + LIFE_SHARE_MAX * (notAfterMs - notBeforeMs)) return unchanged;
  const atMs = nowMs + Math.min(Math.max(retryAfterMs, CHECK_MS.min), CHECK_MS.max);
  return { ...issued, renewAtMs, nextCheck: { atMs, round } };
}

/** The record after `weft acme renew`. Only the issuer's Retry-After still delays the order. */
export function withRequest(record: HostRecord, revokes: boolean, nowMs: number): HostRecord {
  const { issued, attempt, ...rest } = record;
  const request = revokes ? "revoke" : (issued?.request ?? "renew");
  const isLimited = (attempt?.failure?.notBeforeMs ?? 0) > nowMs;
  return defined({
    ...rest,
    issued: issued && { ...issued, renewAtMs: 0, request },
    attempt:
      attempt &&
      defined({ ...attempt, retryAtMs: nowMs, failure: isLimited ? attempt.failure : undefined }),
  });
}

/** The record after a certificate has arrived. */
export function withIssued(record: HostRecord, issued: Issued, nowMs: number): HostRecord {
  const { host, issued: old, revocations = [] } = record;
  if (old?.request !== "revoke") return { host, issued, ...present({ revocations }) };
  const { id, pem, directory, notAfterMs } = old;
  const added = { id, pem, directory, notAfterMs, atMs: nowMs + REVOCATION_DELAY_MS };
  return { host, issued, revocations: [...revocations, added] };
}

/** The time at which the record of a name without a route is deleted. */
export function forgottenAt({ issued, attempt }: HostRecord): number {
  return Math.max(
    issued?.notAfterMs ?? 0,
    attempt === undefined ? 0 : attempt.retryAtMs + FAILURES_KEPT_MS,
    attempt?.failure?.notBeforeMs ?? 0,
  );
}
