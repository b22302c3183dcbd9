/** The leader's orders against pebble, on loopback. A small server answers the challenges as the nodes' proxies do. */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { mkdtempDisposableSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import dns from "dns-packet";
import { systemClock } from "../../../src/base/clock.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import { freeAddress } from "../../../src/base/testing/free-address.ts";
import { accountWith } from "../../../src/manager/acme/account.ts";
import { CertificateOrders } from "../../../src/manager/acme/certificate-orders.ts";
import { openIssuer } from "../../../src/manager/acme/open-issuer.ts";
import { PEBBLE_ENV, writePebbleFiles } from "../../../src/manager/acme/testing/pebble-files.ts";
import { routedService } from "../../../src/manager/acme/testing/routed-services.ts";
import { TestAuthority } from "../../../src/manager/acme/testing/test-authority.ts";
import { hostRecordsIn, putAcmeAccount } from "../../../src/manager/store/records/acme-records.ts";
import { createMemoryStore } from "../../../src/manager/store/testing/memory-store.ts";
import { makeNode } from "../../../src/shared/cluster/testing/factories.ts";

process.env["no_proxy"] = "*";
/** Too long for a certificate's common name. */
const LONG = `${"a".repeat(63)}.example.test`;

/** Answers every name with the address. */
async function nameServer(host: string) {
  const socket = createSocket("udp4", (query, { port, address }) => {
    const { id, questions = [] } = dns.decode(query);
    const answers = questions.flatMap(({ name, type }) =>
      type === "A" ? [{ name, type, data: host }] : [],
    );
    const flags = dns.AUTHORITATIVE_ANSWER;
    socket.send(dns.encode({ type: "response", id, flags, questions, answers }), port, address);
  }).bind(0, host);
  await once(socket, "listening");
  return socket;
}

test("pebble issues certificates, and its refusals become failures of single names", async (t) => {
  using folder = mkdtempDisposableSync(join(tmpdir(), "weft-pebble-"));
  const { host, port } = await freeAddress();
  await using names = await nameServer(host);
  await using proxy = createServer(({ url = "", headers }, response) => {
    const isOurs = headers.host?.startsWith("elsewhere") === false;
    response.end(isOurs ? `${url.split("/").at(-1)}.${account.thumbprint}` : "another site");
  }).listen(0, host);
  await once(proxy, "listening");
  const httpPort = (proxy.address() as AddressInfo).port;
  const files = await writePebbleFiles(folder.path, { host, port, httpPort });
  const account = accountWith({ email: "me@example.com", ...files });
  const words = [
    "-strict",
    "-config",
    "pebble.json",
    "-dnsserver",
    `${host}:${names.address().port}`,
  ];
  const pebble = spawn("pebble", words, {
    env: { ...process.env, ...PEBBLE_ENV },
    stdio: "ignore",
    cwd: folder.path,
  });
  t.after(() => pebble.kill());
  const patience = { timeout: 120_000, interval: 100 };
  await t.waitFor(async () => (await openIssuer(account)).register(t.signal), patience);

  const store = createMemoryStore({ clock: systemClock });
  const hosts = ["shop.example.test", LONG, "elsewhere.example.test", "under_score.example.test"];
  await store.update((tx) => {
    putAcmeAccount(tx, account);
    tx.put("node", makeNode());
    tx.put("service", routedService("shop", hosts.join()));
  });
  const components = { store, clock: systemClock, log: silentLogger, openIssuer };
  const orders = new CertificateOrders({ ...components, challengesAnswered: async () => {} });
  orders.start();
  t.after(() => orders.stop());
  const records = () => hosts.map((name) => hostRecordsIn(store.view()).get(name));
  await t.waitFor(
    () => assert.ok(records().every((record) => record?.issued ?? record?.attempt?.failure)),
    patience,
  );

  const [shop, long, elsewhere, underscore] = records();
  for (const record of [shop, long]) {
    assert.ok(record?.issued, record?.attempt?.failure?.detail);
    assert.equal(new X509Certificate(record.issued.pem).subjectAltName, `DNS:${record.host}`);
    assert.equal(record.issued.pem.match(/BEGIN CERTIFICATE/g)?.length, 2);
  }
  assert.equal(elsewhere?.attempt?.failure?.kind, "challenge");
  assert.match(elsewhere.attempt.failure.detail, /another site/);
  assert.equal(underscore?.attempt?.failure?.kind, "refused");
  assert.match(underscore.attempt.failure.detail, /illegal character/);

  const { pem, notAfterMs } = shop?.issued ?? assert.fail();
  const issuer = await openIssuer(account);
  const window = await issuer.renewalWindow(pem, t.signal);
  const skip = window === undefined && "this pebble has no renewal information";
  await t.test("a revoked certificate is renewed after the next check", { skip }, async () => {
    assert.ok(window && Date.now() < window.startMs && window.endMs < notAfterMs);
    await t.waitFor(() => assert.ok(records()[0]?.issued?.nextCheck), patience);
    await issuer.revoke(pem, t.signal);
    await store.update((tx) => putAcmeAccount(tx, { ...account, round: "next" }));
    await t.waitFor(() => assert.notEqual(records()[0]?.issued?.pem, pem), patience);
  });
  // A new leader may repeat it.
  for (const _ of [1, 2]) await issuer.revoke(pem, t.signal);
  // acme-client brings another version of the library with which the cluster's CA signs, and they share registries.
  const later = await TestAuthority.create();
  assert.ok(
    new X509Certificate(later.intermediate).verify(new X509Certificate(later.root).publicKey),
  );
});
