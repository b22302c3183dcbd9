/** A name that had a valid certificate never serves a worse one, whatever changes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import {
  isValidFor,
  readServerCertificate,
  wildcardOver,
} from "../../shared/certificates/server-certificate.ts";
import { certificatesToKeep, servedCertificates } from "../store/queries/certificate-choice.ts";
import {
  currentSecret,
  hostStatesIn,
  securedHostsIn,
} from "../store/queries/route-certificates.ts";
import {
  deleteAcmeAccount,
  putAcmeAccount,
  putDNSZones,
  putHostRecord,
  putKeptCertificates,
} from "../store/records/acme-records.ts";
import type { Snapshot, Transaction } from "../store/store.ts";
import { createMemoryStore } from "../store/testing/memory-store.ts";
import { accountWith } from "./account.ts";
import { routedService, secretWith } from "./testing/routed-services.ts";
import { DAY_MS, TestAuthority } from "./testing/test-authority.ts";

const [NAME, WILDCARD] = ["shop.a.test", "*.a.test"];
const authority = await TestAuthority.create();
const issue = (host: string, day: number, days: number) =>
  authority.issue({ hosts: [host], notBeforeMs: day * DAY_MS, lifeMs: days * DAY_MS });
const lasting = await issue(WILDCARD, 0, 999);
const own = await Promise.all([
  issue(NAME, 0, 3),
  issue(WILDCARD, 0, 6),
  issue(NAME, 4, 9),
  issue("b.test", 0, 9),
]);
const contents = [...own.map(({ pem }) => pem), lasting.leaf + lasting.key, "text", undefined];
const read = new Map(
  [lasting.pem, ...contents].map((pem = "") => [pem, readServerCertificate(pem)]),
);
const accounts = ["first", "second"].map((directory) => accountWith({ email: "", directory }));

const one = fc.constantFrom;
const changes = fc.oneof(
  fc.record({
    kind: one("label"),
    id: one("a", "b"),
    hosts: one(NAME, WILDCARD, `${NAME},${WILDCARD}`, "b.test"),
    tls: one("auto", "x", "y", "off"),
  }),
  fc.record({ kind: one("secret"), name: one("x", "y"), content: fc.nat(contents.length - 1) }),
  fc.record({
    kind: one("issuer"),
    account: fc.nat(accounts.length),
    zone: one("a.test", "b.test"),
  }),
  fc.record({ kind: one("order", "day"), host: one(NAME, WILDCARD) }),
);
type Change = typeof changes extends fc.Arbitrary<infer T> ? T : never;

function apply(tx: Transaction, change: Change): void {
  if (change.kind === "label") {
    tx.put("service", routedService(change.id, change.hosts, { "weft.http.tls": change.tls }));
  } else if (change.kind === "secret") {
    const content = contents[change.content];
    tx.delete("secret", currentSecret(tx, change.name)?.id ?? "");
    if (content !== undefined) tx.put("secret", secretWith(change.name, content));
  } else if (change.kind === "issuer") {
    const account = accounts[change.account];
    if (account === undefined) deleteAcmeAccount(tx);
    else putAcmeAccount(tx, account);
    putDNSZones(tx, [
      { name: change.zone, provider: "", secret: "", resolvers: [], skipsCheck: false },
    ]);
  } else if (change.kind === "order" && hostStatesIn(tx).get(change.host)?.kind === "acme") {
    const times = { notBeforeMs: 0, renewAtMs: 0, notAfterMs: 999 * DAY_MS };
    putHostRecord(tx, {
      host: change.host,
      issued: { id: "", pem: lasting.pem, directory: "first", ...times },
    });
  }
}

function presented(snapshot: Snapshot, nowMs: number): string {
  const served = servedCertificates(snapshot, nowMs);
  return (served.get(NAME) ?? served.get(wildcardOver(NAME)))?.pem ?? "";
}

/** 2: all clients accept it. 1: only those that have the intermediate. */
function acceptance(pem: string, nowMs: number): number {
  const found = read.get(pem) ?? assert.fail("an unknown certificate");
  if (typeof found === "string" || !isValidFor(found, NAME)) return 0;
  if (nowMs < found.notBeforeMs || found.notAfterMs <= nowMs) return 0;
  return pem.includes(authority.intermediate) ? 2 : 1;
}

test("no change of a label, a secret, the issuer or the time gives a name a worse certificate", async () => {
  const property = fc.property(fc.array(changes, { minLength: 30 }), async (steps) => {
    const store = createMemoryStore();
    let [nowMs, before] = [0, ""];
    const check = () => {
      const after = presented(store.view(), nowMs);
      if ([NAME, WILDCARD].some((host) => securedHostsIn(store.view()).has(host)))
        assert.ok(acceptance(after, nowMs) >= acceptance(before, nowMs));
      else assert.equal(after, "");
      before = after;
    };
    for (const change of steps) {
      if (change.kind === "day") nowMs += DAY_MS;
      await store.update((tx) => apply(tx, change));
      check();
      await store.update((tx) => putKeptCertificates(tx, certificatesToKeep(tx, nowMs)));
      check();
    }
  });
  await fc.assert(property);
});
