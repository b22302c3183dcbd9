/** The ACME account, and the state of each name's certificate. Each record is a hidden secret. */

import { onceForEach } from "../../../base/data/memo.ts";
import type { Secret } from "../../../shared/cluster/objects.ts";
import type { HostCertificate } from "../../../shared/protocol/host-certificates.ts";
import type { Snapshot, Transaction } from "../store.ts";
import { contentOf, HIDDEN_PREFIX, putRecord, recordID } from "./hidden-secrets.ts";

const ACCOUNT = `${HIDDEN_PREFIX}account`;
const ZONES = `${HIDDEN_PREFIX}zones`;
const KEPT_PREFIX = `${HIDDEN_PREFIX}kept~`;
const HOST_PREFIX = `${HIDDEN_PREFIX}host~`;

/** Writer: api. It exists while ACME is enabled. */
export interface AcmeAccount {
  readonly email: string;
  /** The issuer's URL. */
  readonly directory: string;
  /** PEM: the roots for HTTPS to the issuer. Without them, those of Node.js apply. */
  readonly roots?: string;
  /** PEM. */
  readonly key: string;
  readonly thumbprint: string;
  /** The key ID of the external account binding. Its secret key is needed only once, and is not stored. */
  readonly bindingID?: string;
  /** A new value ends the pauses after failed orders. */
  readonly round: string;
}

/** Writer: api. The names in a zone are ordered with the challenge DNS-01. */
export interface DNSZone {
  readonly name: string;
  /** As lego calls it. */
  readonly provider: string;
  /** The name of the secret with the provider's variables. */
  readonly secret: string;
  /** The leader's own if there is none. */
  readonly resolvers: readonly string[];
  /** lego does not ask the zone's name servers whether they have the challenge's record. */
  readonly skipsCheck: boolean;
  /** The names directly below the zone share one wildcard certificate. */
  readonly hasWildcard?: boolean;
}

/** Writer: acme. A copy of a secret's certificate while it is served, because its label and its secret can change. */
export interface KeptCertificate extends HostCertificate {
  readonly secret: string;
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
  readonly lacksIssuer: boolean;
}

/** Writer: acme, and api in `weft acme renew`. Times are milliseconds since 1970. */
export interface HostRecord {
  readonly host: string;
  readonly issued?: Issued;
  /** Present from the start of an order until a certificate arrives. */
  readonly attempt?: Attempt;
  readonly revocations?: readonly Revocation[];
}

export interface Issued {
  /** `id` and `pem` as in HostCertificate. */
  readonly id: string;
  readonly pem: string;
  readonly directory: string;
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
  readonly renewAtMs: number;
  /** The next request for renewal information. It is due at once if absent, and in another round. */
  readonly nextCheck?: { readonly atMs: number; readonly round: string };
  /** A user wants it replaced. `revoke`: and revoked after that. */
  readonly request?: "renew" | "revoke";
}

/** A replaced certificate that its issuer has yet to revoke. */
export interface Revocation extends Pick<Issued, "id" | "pem" | "directory" | "notAfterMs"> {
  readonly atMs: number;
  readonly failure?: { readonly detail: string; readonly round: string };
}

export interface Attempt {
  /** The account's values at that time. */
  readonly directory: string;
  readonly round: string;
  /** Attempts since the last certificate, this one included. */
  readonly count: number;
  readonly retryAtMs: number;
  /** It has no result yet, and another leader continues without a pause. */
  readonly isResumable?: boolean;
  /** The times of the last failures. */
  readonly failedAtMs?: readonly number[];
  /** As in `OrderConditions`. */
  readonly suspects?: readonly string[];
  /** The order that the issuer still has. The next attempt continues it, also on another leader. */
  readonly order?: OpenOrder;
  /** The last attempt's failure. It stays while the next attempt runs. */
  readonly failure?: Failure;
}

export interface OpenOrder {
  readonly url: string;
  /** PEM: the key of the ordered certificate. */
  readonly key: string;
  /** The thumbprint of the account that owns the order. */
  readonly thumbprint: string;
  /** The end of its first attempt that the issuer has refused. */
  readonly refusedAtMs?: number;
}

export interface Failure {
  /** `challenge`: the issuer did not get the right answer at the name. `limit`: a rate limit. */
  readonly kind: "unreachable" | "slow" | "challenge" | "limit" | "refused";
  readonly detail: string;
  /** From the issuer's Retry-After. This name is not ordered before. */
  readonly notBeforeMs?: number;
  /** No name is ordered before. */
  readonly pausesAllUntilMs?: number;
}

export function acmeAccountIn(snapshot: Snapshot): AcmeAccount | undefined {
  const secret = snapshot.get("secret", recordID(ACCOUNT));
  return secret === undefined ? undefined : (contentOf(secret) as AcmeAccount);
}

/** Each host's certificate and order. */
export function hostRecordsIn(snapshot: Snapshot): ReadonlyMap<string, HostRecord> {
  return recordsAmong(snapshot.list("secret"));
}

export function dnsZonesIn(snapshot: Snapshot): readonly DNSZone[] {
  const secret = snapshot.get("secret", recordID(ZONES));
  return secret === undefined ? [] : (contentOf(secret) as DNSZone[]);
}

/** The copies of served certificates, by host. */
export function keptCertificatesIn(snapshot: Snapshot): ReadonlyMap<string, KeptCertificate> {
  return keptAmong(snapshot.list("secret"));
}

export function putDNSZones(tx: Transaction, zones: readonly DNSZone[]): void {
  putRecord(tx, ZONES, zones);
}

/** Stores these copies of certificates, and deletes all others. */
export function putKeptCertificates(tx: Transaction, kept: readonly KeptCertificate[]): void {
  const ids = new Set(kept.map(({ id }) => id));
  for (const { id } of keptCertificatesIn(tx).values()) {
    if (!ids.has(id)) tx.delete("secret", recordID(KEPT_PREFIX + id));
  }
  for (const certificate of kept) putRecord(tx, KEPT_PREFIX + certificate.id, certificate);
}

export function putAcmeAccount(tx: Transaction, account: AcmeAccount): void {
  putRecord(tx, ACCOUNT, account);
}

export function deleteAcmeAccount(tx: Transaction): void {
  tx.delete("secret", recordID(ACCOUNT));
}

export function putHostRecord(tx: Transaction, record: HostRecord): void {
  putRecord(tx, HOST_PREFIX + record.host, record);
}

export function changeHostRecord(
  tx: Transaction,
  host: string,
  change: (record: HostRecord) => HostRecord,
): void {
  const secret = tx.get("secret", recordID(HOST_PREFIX + host));
  putHostRecord(tx, change(secret === undefined ? { host } : (contentOf(secret) as HostRecord)));
}

export function deleteHostRecord(tx: Transaction, host: string): void {
  tx.delete("secret", recordID(HOST_PREFIX + host));
}

const recordsAmong = onceForEach((secrets: readonly Secret[]) => {
  const records = secrets
    .filter(({ spec }) => spec.name.startsWith(HOST_PREFIX))
    .map((secret) => contentOf(secret) as HostRecord);
  return new Map(records.map((record) => [record.host, record]));
});

const keptAmong = onceForEach((secrets: readonly Secret[]) => {
  const kept = secrets
    .filter(({ spec }) => spec.name.startsWith(KEPT_PREFIX))
    .map((secret) => contentOf(secret) as KeptCertificate);
  return new Map(kept.flatMap((each) => each.hosts.map((host) => [host, each])));
});
