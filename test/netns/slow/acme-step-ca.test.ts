/** The leader's orders against step-ca, which Caddy contains. It leaves an order pending after a failed challenge. */
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { mkdtempDisposableSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { systemClock } from "../../../src/base/clock.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import koffi from "../../../src/kernel/system/koffi.ts";
import { accountWith } from "../../../src/manager/acme/account.ts";
import { CertificateOrders } from "../../../src/manager/acme/certificate-orders.ts";
import { openIssuer } from "../../../src/manager/acme/open-issuer.ts";
import { routedService } from "../../../src/manager/acme/testing/routed-services.ts";
import { hostRecordsIn, putAcmeAccount } from "../../../src/manager/store/records/acme-records.ts";
import { createMemoryStore } from "../../../src/manager/store/testing/memory-store.ts";
import { makeNode } from "../../../src/shared/cluster/testing/factories.ts";

process.env["no_proxy"] = "*";
const CLONE_NEWNET = 0x4000_0000;
const PATIENCE = { timeout: 100_000, interval: 100 };
const [OLD_SITE, UNREACHABLE] = ["old.example.test", "unreachable.example.test"];
const HOSTS = [OLD_SITE, UNREACHABLE];
const ISSUER = "https://127.0.0.1:9000";
const CADDYFILE = `{
  admin off
  skip_install_trust
  auto_https disable_redirects
}
${ISSUER} {
  tls internal
  acme_server
}
`;

/** step-ca asks at port 80, so this process moves to a network namespace of its own. */
function startIssuer(folder: string): AsyncDisposable {
  assert.equal(koffi.load("libc.so.6").func("int unshare(int flags)")(CLONE_NEWNET), 0);
  execFileSync("ip", ["link", "set", "lo", "up"]);
  writeFileSync(join(folder, "Caddyfile"), CADDYFILE);
  writeFileSync(join(folder, "hosts"), `127.0.0.1 ${HOSTS.join(" ")}\n`);
  const script = "mount --bind hosts /etc/hosts && exec caddy run";
  const caddy = spawn("unshare", ["--mount", "sh", "-c", script], {
    cwd: folder,
    env: { PATH: process.env["PATH"], HOME: folder, XDG_DATA_HOME: folder },
    stdio: "ignore",
  });
  const closed = once(caddy, "close");
  return {
    async [Symbol.asyncDispose]() {
      caddy.kill("SIGKILL");
      await closed;
    },
  };
}

test("step-ca's errors are shown, and a corrected name gets its certificate at the next retry", async (t) => {
  using folder = mkdtempDisposableSync(join(tmpdir(), "weft-step-ca-"));
  await using _issuer = startIssuer(folder.path);
  const account = await t.waitFor(async () => {
    const roots = readFileSync(join(folder.path, "caddy/pki/authorities/local/root.crt"), "utf8");
    const directory = `${ISSUER}/acme/local/directory`;
    const created = accountWith({ email: "me@example.com", directory, roots });
    await (await openIssuer(created)).register(t.signal);
    return created;
  }, PATIENCE);
  let isCorrected = false;
  await using proxy = createServer(({ url = "", headers }, response) => {
    if (isCorrected) response.end(`${url.split("/").at(-1)}.${account.thumbprint}`);
    else if (headers.host === OLD_SITE) response.end("the old site");
    else response.destroy();
  }).listen(80, "127.0.0.1");
  await once(proxy, "listening");

  const store = createMemoryStore({ clock: systemClock });
  await store.update((tx) => {
    putAcmeAccount(tx, account);
    tx.put("node", makeNode());
    tx.put("service", routedService("shop", HOSTS.join()));
  });
  const components = { store, clock: systemClock, log: silentLogger, openIssuer };
  const orders = new CertificateOrders({ ...components, challengesAnswered: async () => {} });
  orders.start();
  t.after(() => orders.stop());
  const record = (host: string) => hostRecordsIn(store.view()).get(host);
  for (const [host, text] of [
    [OLD_SITE, /will not issue/],
    [UNREACHABLE, /could not connect/],
  ] as const) {
    const failed = () => record(host)?.attempt?.failure ?? assert.fail(`${host} has no failure`);
    const { kind, detail } = await t.waitFor(failed, PATIENCE);
    assert.equal(kind, "challenge");
    assert.match(detail, text);
  }

  isCorrected = true;
  await store.update((tx) => putAcmeAccount(tx, { ...account, round: "retry" }));
  for (const host of HOSTS) {
    const issued = () => record(host)?.issued ?? assert.fail(`${host} has no certificate`);
    const { pem } = await t.waitFor(issued, PATIENCE);
    assert.equal(new X509Certificate(pem).subjectAltName, `DNS:${host}`);
  }
});
