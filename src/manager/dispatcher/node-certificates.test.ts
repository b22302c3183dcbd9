import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { makeNode } from "../../shared/cluster/testing/factories.ts";
import { EMPTY_MESH } from "../../shared/mesh/mesh-table.ts";
import { accountWith } from "../acme/account.ts";
import { routedService, secretWith } from "../acme/testing/routed-services.ts";
import { TestAuthority } from "../acme/testing/test-authority.ts";
import { tlsUsersOf } from "../store/queries/route-certificates.ts";
import { putAcmeAccount, putHostRecord } from "../store/records/acme-records.ts";
import { createMemoryStore } from "../store/testing/memory-store.ts";
import { challengesAnswered } from "./challenge-wait.ts";
import { updateCertificates } from "./node-certificates.ts";

const account = accountWith({ email: "me@example.com", directory: "https://issuer.test/" });

test("nodes get the certificates of present routes, each once, and never the account's key", async () => {
  const store = createMemoryStore();
  const own = await (await TestAuthority.create()).issue({ hosts: ["*.own.test"] });
  const issued = { directory: "", notBeforeMs: 0, notAfterMs: 0, renewAtMs: 0 };
  await store.update((tx) => {
    putAcmeAccount(tx, account);
    tx.put("secret", secretWith("pem", own.key + own.chain));
    for (const host of ["auto.test", "unused.test"])
      putHostRecord(tx, { host, issued: { ...issued, id: host, pem: `of ${host}` } });
  });
  assert.equal(updateCertificates(undefined, store.view(), Date.now()), undefined);
  await store.update((tx) => {
    tx.put("service", routedService("a", "auto.test,new.test"));
    const hosts = "a.own.test,b.own.test,wrong.test";
    tx.put("service", routedService("b", hosts, { "weft.http.tls": "pem" }));
  });
  const sent = updateCertificates(undefined, store.view(), Date.now());
  assert.equal(sent?.thumbprint, account.thumbprint);
  assert.deepEqual(
    [...sent.certificates.values()].map(({ hosts, pem }) => `${hosts.join()} ${pem}`).sort(),
    [`a.own.test,b.own.test ${own.pem}`, "auto.test of auto.test"],
  );
  assert.equal(updateCertificates(sent, store.view(), Date.now()), sent);
  await store.update((tx) => tx.delete("service", "b"));
  const rest = updateCertificates(sent, store.view(), Date.now());
  assert.equal(rest?.certificates.size, 1);
  assert.equal(rest.certificates.get("auto.test"), sent.certificates.get("auto.test"));
});

test("a damaged service costs no other one its certificate", async () => {
  const store = createMemoryStore();
  const { pem } = await (await TestAuthority.create()).issue({ hosts: ["a.test"] });
  const good = routedService("a", "a.test", { "weft.http.tls": "pem" });
  const secret = secretWith("pem", pem);
  await store.update((tx) => {
    tx.put("secret", secret);
    tx.put("service", { ...good, id: "no spec", spec: undefined } as never);
    tx.put("service", { ...good, id: "no labels", spec: { name: "b" } } as never);
    tx.put("service", good);
  });
  assert.equal(updateCertificates(undefined, store.view(), Date.now())?.certificates.size, 1);
  assert.equal(tlsUsersOf(store.view(), secret.id).length, 1);
});

test("orders wait for each ready node's revision and thumbprint, for 30 s at most", async () => {
  const [clock, store] = [new FakeClock(), createMemoryStore()];
  await store.update((tx) => {
    putAcmeAccount(tx, account);
    tx.put("node", makeNode({ id: "new" }));
    tx.put("node", makeNode({ id: "down", state: "down" }));
  });
  const waitedS = async (confirmed: number, thumbprint?: string, hosts: string[] = []) => {
    const sessions = new Map([["new", { confirmed, thumbprint }]]);
    const components = { store, clock, sessions, mesh: () => ({ ...EMPTY_MESH, revision: 7 }) };
    const start = clock.monotonic();
    const waiting = challengesAnswered(components, hosts, new AbortController().signal);
    for (await setImmediate(); clock.pending().length > 0; await setImmediate())
      clock.advance(1_000);
    await waiting;
    return (clock.monotonic() - start) / 1_000;
  };
  assert.equal(await waitedS(7, account.thumbprint), 0);
  assert.equal(await waitedS(6, account.thumbprint), 30);
  assert.equal(await waitedS(7), 30);
  await store.update((tx) => tx.put("service", routedService("a", "unrouted.test")));
  assert.equal(await waitedS(7, account.thumbprint, ["unrouted.test"]), 30);
});
