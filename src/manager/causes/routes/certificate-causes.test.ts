import assert from "node:assert/strict";
import { test } from "node:test";
import type { Labels } from "../../../shared/cluster/objects.ts";
import { makeNode } from "../../../shared/cluster/testing/factories.ts";
import { accountWith } from "../../acme/account.ts";
import { routedService, secretWith } from "../../acme/testing/routed-services.ts";
import { DAY_MS, TestAuthority } from "../../acme/testing/test-authority.ts";
import {
  type HostRecord,
  putAcmeAccount,
  putHostRecord,
} from "../../store/records/acme-records.ts";
import type { Transaction } from "../../store/store.ts";
import { createMemoryStore } from "../../store/testing/memory-store.ts";
import { diagnoser } from "../diagnosis.ts";

const NOW_MS = Date.UTC(2030, 0);
const authority = await TestAuthority.create();
const good = await authority.issue({ hosts: ["a.test", "*.b.test"], notBeforeMs: NOW_MS });

interface Case {
  readonly hosts?: string;
  readonly labels?: Labels;
  readonly days?: number;
}

async function problems(write: (tx: Transaction) => void, { hosts, labels, days = 1 }: Case = {}) {
  const store = createMemoryStore();
  const service = routedService("shop", hosts ?? "a.test", labels);
  await store.update((tx) => {
    tx.put("service", service);
    tx.put("node", makeNode({ id: "n1" }));
    write(tx);
  });
  const { causes } = diagnoser(store.view(), NOW_MS + days * DAY_MS)(service);
  return causes
    .filter(({ kind }) => kind === "certificate")
    .map(({ severity, problem }) => `${severity} ${problem}`)
    .join("\n");
}

const ofSecret = (content: string | Buffer, more: Case = {}) =>
  problems((tx) => tx.put("secret", secretWith("pem", content)), {
    labels: { "weft.http.tls": "pem" },
    ...more,
  });

const account = accountWith({ email: "me@example.com", directory: "https://issuer.test/" });
const ofRecord = (record: Omit<HostRecord, "host">, more?: Case) =>
  problems((tx) => {
    putAcmeAccount(tx, account);
    putHostRecord(tx, { host: "a.test", ...record });
  }, more);

const { directory, round } = account;
const times = { notBeforeMs: NOW_MS, renewAtMs: NOW_MS + 60 * DAY_MS };
const issued = { id: "", pem: "", directory, ...times, notAfterMs: NOW_MS + 90 * DAY_MS };
const failure = { kind: "challenge", detail: "NXDOMAIN" } as const;
const attempt = { directory, round, count: 1, retryAtMs: 0, failure };

test("a name without a certificate says what it lacks", async () => {
  assert.equal(
    await problems(() => {}, { hosts: "a.test,b.test,*.c.test" }),
    "failing *.c.test: no certificate, because Weft orders none for an IP address, or for a wildcard without DNS-01",
  );
  assert.match(await ofRecord({}), /^warning a.test: no certificate, because its order is not/);
  assert.equal(
    await ofRecord({ attempt }),
    "failing a.test: no certificate, because the issuer's challenge failed: NXDOMAIN",
  );
  assert.equal(await ofRecord({ issued }), "");
  assert.equal(await problems(() => {}, { labels: { "weft.http.tls": "off" } }), "");
});

test("a name that has no certificate because ACME is off is a remark", async () => {
  const store = createMemoryStore();
  const service = routedService("shop", "a.test");
  await store.update((tx) => tx.put("service", service));
  const { advice } = diagnoser(store.view(), NOW_MS)(service);
  assert.match(
    advice.get("a.test: no certificate, because ACME is not enabled") ?? "",
    /acme enable/,
  );
});

test("a failed renewal is a warning until the certificate expires", async () => {
  assert.match(await ofRecord({ issued, attempt }, { days: 61 }), /^warning .* is not renewed/);
  assert.match(await ofRecord({ issued, attempt }, { days: 91 }), /^failing .* has expired/);
  const disabled = (days: number) =>
    problems((tx) => putHostRecord(tx, { host: "a.test", issued }), { days });
  assert.equal(await disabled(59), "");
  assert.match(await disabled(61), /^warning .* is not renewed, because ACME is not enabled/);
});

test("a user's secret has its causes", async () => {
  assert.equal(await ofSecret(good.pem, { hosts: "a.test,*.b.test,x.b.test" }), "");
  assert.equal(await ofSecret(Buffer.from(`\ufeff${good.pem}`, "utf16le")), "");
  assert.equal(
    await ofSecret(good.pem, { hosts: "a.test,b.test" }),
    "failing b.test: no certificate, because the secret pem is for a.test, *.b.test",
  );
  assert.match(await ofSecret(good.chain), /^failing .* the secret pem has no private key/);
  assert.match(await ofSecret("", { labels: { "weft.http.tls": "pen" } }), /pen does not exist/);
  assert.equal(await ofSecret(good.pem, { days: 75 }), "");
  assert.match(await ofSecret(good.pem, { days: 77 }), /^warning .* expires soon/);
  assert.match(
    await ofSecret(good.pem, { days: 91 }),
    /^failing .* has expired, .* valid until 2030-04-01$/,
  );
  assert.match(await ofSecret(good.pem, { days: -1 }), /^failing .* is not valid yet/);
});

test("a stack's own secret comes before the cluster's", async () => {
  const labels = { "weft.http.tls": "PEM", "com.docker.stack.namespace": "shop" };
  const write = (tx: Transaction) => {
    tx.put("secret", secretWith("pem", good.pem));
    tx.put("secret", secretWith("shop_pem", good.key));
  };
  assert.match(await problems(write, { labels }), /the secret shop_pem has no certificate/);
});

test("a secret without its intermediate gets a warning", async () => {
  assert.match(await ofSecret(good.leaf + good.key), /^warning .* lacks the intermediate/);
});

test("the cause names the certificate that clients get instead", async () => {
  assert.equal(
    await ofRecord({ issued }, { labels: { "weft.http.tls": "pem" } }),
    "warning a.test: clients get the earlier certificate from the issuer, because the secret pem does not exist",
  );
});

test("a further route has its own label", async () => {
  const labels = { "weft.http.admin.host": "c.test", "weft.http.admin.tls": "pem" };
  assert.match(await ofRecord({ issued }, { labels }), /^failing c.test: .* pem does not exist$/);
});

test("orders that keep ending without the issuer's answer are a problem", async () => {
  const after = (count: number, days: number) =>
    ofRecord({ issued, attempt: { directory, round, count, retryAtMs: 0 } }, { days });
  assert.equal(await after(2, 61), "");
  assert.match(await after(3, 61), /^warning .* its orders are interrupted$/);
  assert.match(await after(3, 91), /^failing .* its orders are interrupted$/);
});
