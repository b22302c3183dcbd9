import assert from "node:assert/strict";
import { on, once } from "node:events";
import type { IncomingMessage } from "node:http";
import { PassThrough } from "node:stream";
import { test } from "node:test";
import { defined } from "../../base/data/defined.ts";
import { request } from "../../base/net/node-http.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { acceptedOffers } from "../../base/testing/tls-scan.ts";
import type { TlsFiles } from "../../daemon/api/server/server.ts";
import { LoopbackCluster } from "../../daemon/testing/loopback-cluster.ts";
import { ClusterFeed } from "./cluster-feed.ts";
import { UIServer } from "./ui-server.ts";

type Run = (address: string, asked: string[], log: PassThrough) => Promise<void>;

async function serving(run: Run, tls?: TlsFiles): Promise<void> {
  const log = new PassThrough();
  const asked: string[] = [];
  const ask = async (path: string) => {
    asked.push(path);
    if (path.includes("missing")) throw new Error("service missing not found");
    return { Nodes: [], Services: [], Tasks: [], Traffic: {}, Marks: [], At: 0 };
  };
  const server = new UIServer(
    {
      clock: new FakeClock(),
      async openLog(path, signal) {
        asked.push(path);
        signal.addEventListener("abort", () => log.destroy());
        return log;
      },
      feed: new ClusterFeed({ clock: new FakeClock(), ask, showsLogs: true }),
      ask,
      describeTrace: () => ["served"],
      assets: new Map([["", { type: "text/html", body: Buffer.from("<p>page") }]]),
    },
    tls,
  );
  const address = await server.start("127.0.0.1", 0);
  try {
    await run(address, asked, log);
  } finally {
    await server.stop();
  }
}

/** The status with which the server answers the request for a WebSocket. */
async function upgradeStatus(url: string, origin?: string): Promise<number | undefined> {
  const headers = {
    Connection: "Upgrade",
    Upgrade: "websocket",
    "Sec-WebSocket-Key": btoa("sixteen letters."),
    "Sec-WebSocket-Version": "13",
  };
  const answer = await new Promise<IncomingMessage>((resolve, reject) => {
    const asking = request(url, { headers: { ...headers, ...defined({ origin }) } }, resolve);
    asking.on("upgrade", resolve).on("error", reject).end();
  });
  answer.socket.destroy();
  return answer.statusCode;
}

test("nothing is answered without the token, and nothing but reads with it", () =>
  serving(async (address, asked) => {
    const { origin } = new URL(address);
    for (const path of [
      "/",
      "/page.js",
      "/stream",
      "/log?task=a",
      "//log?task=a",
      `/${"x".repeat(22)}/`,
      "//",
    ]) {
      assert.equal((await fetch(origin + path)).status, 404, path);
      assert.equal(await upgradeStatus(origin + path), 404, path);
    }
    assert.equal((await fetch(address, { method: "POST" })).status, 404);
    assert.equal((await fetch(`${address}services/create`)).status, 404);
    assert.deepEqual(asked, []);
    const page = await fetch(address);
    assert.equal(await page.text(), "<p>page");
    assert.match(page.headers.get("content-security-policy") ?? "", /default-src 'none'/);
  }));

test("another web site gets no data, even with the token", () =>
  serving(async (address, asked) => {
    for (const site of ["cross-site", "same-site"]) {
      const headers = { "Sec-Fetch-Site": site };
      for (const path of [
        "log?task=a",
        "stream",
        "mesh?service=a",
        "setup?service=a",
        "volumes?node=a",
      ]) {
        assert.equal((await fetch(address + path, { headers })).status, 403, path);
      }
      assert.equal((await fetch(address, { headers })).status, 200, "a link opens the page");
    }
    for (const origin of ["http://example.com", "http://127.0.0.1:1", "null"]) {
      for (const path of ["stream", "log?task=a"])
        assert.equal(await upgradeStatus(address + path, origin), 403, origin);
    }
    assert.deepEqual(asked, []);
    assert.equal(await upgradeStatus(`${address}stream`, new URL(address).origin), 101);
  }));

test("a log is followed until the page closes it", () =>
  serving(async (address, asked, log) => {
    log.write("2026-01-02T03:04:05.000000000Z ready\n");
    const socket = new WebSocket(`${address}log?task=abc`);
    const released = once(log, "close");
    for await (const [{ data }] of on(socket, "message")) {
      if (String(data).includes('"text":"ready"')) break;
    }
    socket.close();
    await released;
    assert.match(String(asked), /^\/tasks\/abc\/logs\?.*follow=true&tail=500$/);
  }));

test("a question reaches the daemon as one value, and its refusal the page", () =>
  serving(async (address, asked) => {
    const trace = await fetch(`${address}trace?client=a%26to%3Dx&to=n1&port=80&protocol=udp`);
    assert.deepEqual(await trace.json(), { lines: ["served"] });
    assert.deepEqual(asked, ["/weft/trace?client=a%26to%3Dx&to=n1&port=80&protocol=udp"]);
    const missing = await fetch(`${address}mesh?service=missing`);
    assert.equal(missing.status, 502);
    assert.deepEqual(await missing.json(), { message: "service missing not found" });
  }));

test("the stream begins with the whole state", () =>
  serving(async (address) => {
    const [{ data }] = await once(new WebSocket(`${address}stream`), "message");
    assert.match(data, /^\{"kind":"state",.*\}$/);
  }));

test("the address without its last slash leads to the page, and keeps its query", () =>
  serving(async (address) => {
    const { url } = await fetch(`${address.slice(0, -1)}?sort=CPU`);
    assert.equal(url, `${address}?sort=CPU`);
  }));

test("the page accepts TLS 1.2 and 1.3, and no CBC cipher", async () => {
  await using cluster = await LoopbackCluster.start();
  const { key, certificate: cert, rootCertificate: ca } = cluster.certificates.material;
  const scan: Run = async (address) => {
    const client = { host: "127.0.0.1", port: Number(new URL(address).port), key, cert };
    assert.deepEqual(await acceptedOffers(client), ["TLS 1.2 with AEAD", "TLS 1.3"]);
  };
  await serving(scan, { key, cert, ca });
});
