/** The requests about certificates that have been issued: for renewal information (RFC 9773), and for revocation. */
import { defined } from "../../base/data/defined.ts";
import {
  changeHostRecord,
  type HostRecord,
  type Issued,
  type Revocation,
} from "../store/records/acme-records.ts";
import { type Issuer, type IssuerAccount, IssuerError } from "./issuer.ts";
import type { OrderInit } from "./order.ts";
import { withWindow } from "./schedule.ts";

/** A failed revocation is repeated after this time, until the certificate expires. */
const REVOCATION_RETRY_MS = 15 * 60_000;

export interface FollowUpInit extends Omit<OrderInit, "issuer" | "conditions"> {
  readonly openIssuer: (account: IssuerAccount) => Promise<Issuer>;
}

export interface FollowUp {
  readonly atMs: number;
  /** Stores the result. Rejects if the store fails, and with the signal. */
  readonly run: () => Promise<void>;
}

export function revocationsOf(
  { host, revocations = [] }: HostRecord,
  init: FollowUpInit,
): readonly FollowUp[] {
  return revocations.map((each) => {
    const isRetried = each.failure !== undefined && each.failure.round !== init.account.round;
    return { atMs: isRetried ? 0 : each.atMs, run: () => revoke(host, each, init) };
  });
}

export function renewalCheckOf(
  { host, issued }: HostRecord,
  init: FollowUpInit,
): FollowUp | undefined {
  const { directory, round } = init.account;
  if (issued?.directory !== directory || issued.renewAtMs <= init.clock.now()) return undefined;
  const atMs = issued.nextCheck?.round === round ? issued.nextCheck.atMs : 0;
  return { atMs, run: () => checkRenewal(host, issued, init) };
}

async function checkRenewal(host: string, { id, pem }: Issued, init: FollowUpInit): Promise<void> {
  const { store, clock, log, account, signal } = init;
  const issuer = await init.openIssuer(account);
  const window = await issuer.renewalWindow(pem, signal).catch((error: unknown) => {
    log.warn("the issuer gives no renewal information", { host, error: refusalIn(error) });
    return undefined;
  });
  await store.update((tx) =>
    changeHostRecord(tx, host, (record) => {
      if (record.issued?.id !== id) return record;
      return { ...record, issued: withWindow(record.issued, window, account, clock.now()) };
    }),
  );
}

async function revoke(host: string, revocation: Revocation, init: FollowUpInit): Promise<void> {
  const { store, clock, log, account, signal } = init;
  const { id, pem, directory, notAfterMs } = revocation;
  const roots = directory === account.directory ? account.roots : undefined;
  const issuer = await init.openIssuer(defined({ ...account, directory, roots }));
  const detail = await issuer.revoke(pem, signal).then(() => undefined, refusalIn);
  if (detail === undefined) log.info("certificate revoked", { host });
  else log.warn("a certificate is not revoked", { host, error: detail });
  const atMs = clock.now() + REVOCATION_RETRY_MS;
  const isOver = detail === undefined || notAfterMs <= clock.now();
  const left = isOver ? [] : [{ ...revocation, atMs, failure: { detail, round: account.round } }];
  await store.update((tx) =>
    changeHostRecord(tx, host, ({ revocations = [], ...record }) => ({
      ...record,
      revocations: revocations.flatMap((each) => (each.id === id ? left : each)),
    })),
  );
}

function refusalIn(error: unknown): string {
  if (error instanceof IssuerError) return error.message;
  throw error;
}
