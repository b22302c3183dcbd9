/** What requests experience at one HAProxy that runs throughout. */

import assert from "node:assert/strict";
import { createHash, randomBytes } from "node:crypto";
import { once } from "node:events";
import { after, before, it } from "node:test";
import { until } from "../../../src/lab/until.ts";
import type { ProxyServer } from "../../../src/node/proxy/proxy.ts";
import { ERRORS_MIN } from "../../../src/node/proxy/route-failures.ts";
import { ask, http2Session, presented, respond, startLoad, tally, webSocket } from "./clients.ts";
import { certificate, ProxyHost, route, SOURCE } from "./proxy-host.ts";
import type { Task } from "./tasks.ts";

const NO_TLS = { tls: { certificates: [] } };

export function requestCases(root?: string): void {
  let host: ProxyHost;
  let a: Task;
  let b: Task;
  let c: Task;
  before(async () => {
    host = ProxyHost.create(root);
    [a, b, c] = [await host.task("a"), await host.task("b"), await host.task("c")];
    await host.apply([route("first", [a])]);
  });
  after(async () => {
    const starts = host.logged.filter((line) => line.includes("HAProxy has started"));
    const troubles = host.logged.filter((line) => /kind=failed|error=/.test(line));
    await host[Symbol.asyncDispose]();
    assert.deepEqual([starts.length, troubles], [1, []]);
  });

  it("finds the routes whose tasks speak another protocol, or send only errors", async () => {
    const dropping = await host.task("dropping");
    dropping.isDropping = true;
    await host.apply([
      route("plain", [], { servers: [a.server({ scheme: "https" })] }),
      route("closing", [dropping]),
      route("picky", [b]),
      route("sad", [c]),
      route("vacant", []),
    ]);
    assert.deepEqual(await host.proxy.failingRoutes(), []);
    for (const url of [
      "plain.test/",
      "closing.test/drop",
      "picky.test/status/400",
      "sad.test/status/503",
      "vacant.test/",
    ])
      await ask(`http://${url}`);
    assert.deepEqual(await host.proxy.failingRoutes(), [
      { serviceID: "plain", kind: "unanswered" },
      { serviceID: "closing", kind: "unanswered" },
    ]);
    for (let count = 1; count < ERRORS_MIN; count++) {
      await ask("http://picky.test/status/400");
      await ask("http://sad.test/status/500");
    }
    assert.deepEqual((await host.proxy.failingRoutes()).slice(2), [
      { serviceID: "picky", kind: "rejected" },
      { serviceID: "sad", kind: "erring" },
    ]);
  });

  it("does not blame a task that refuses a client's method or HTTP version", async () => {
    await host.apply([route("static", [a])]);
    assert.deepEqual(await host.proxy.failingRoutes(), []);
    for (const status of [501, 505]) {
      for (let count = 0; count < ERRORS_MIN; count++)
        await ask(`http://static.test/status/${status}`);
      assert.deepEqual(await host.proxy.failingRoutes(), []);
    }
  });

  it("takes an exact name before a wildcard, and a longer path before a shorter one", async () => {
    await host.apply([
      route("all", [c], { hosts: ["*.shop.test"] }),
      route("shop", [a], { hosts: ["www.shop.test"] }),
      route("api", [b], { hosts: ["www.shop.test", "app.shop.test"], path: "/api" }),
      route("odd", [c], { hosts: ["www.shop.test"], path: "/api/a&b=:@~%20!" }),
    ]);
    for (const [url, expected] of Object.entries({
      "www.shop.test/": "a",
      "www.shop.test/api": "b",
      "www.shop.test/api/users?page=2": "b",
      "www.shop.test/apis": "a",
      "www.shop.test/api/a&b=:@~%20!/x": "c",
      "app.shop.test/api": "b",
      "app.shop.test/other": "c",
      "two.parts.shop.test/": "404",
      "shop.test/": "404",
      "first.test/": "404",
    })) {
      assert.equal(await ask(`http://${url}`), expected, url);
    }
    const named = (name: string) => ask("http://any/", { headers: { host: name } });
    assert.deepEqual(
      [await named("WWW.Shop.test.:80"), await named("www.shop.test/api")],
      ["a", "400"],
    );
  });

  it("gives the task the client's address, whatever the client claims", async () => {
    await host.apply([route("shop", [a])], NO_TLS);
    const forged = [
      "X-Forwarded-For",
      "X_Forwarded_For",
      "X-Real-IP",
      "Forwarded",
      "X-Forwarded-Ssl",
    ];
    const headers = Object.fromEntries(forged.map((name) => [name, "192.0.2.1"]));
    for (const [scheme, port, at] of [
      ["http", "80", "127.0.0.1"],
      ["https", "443", "::1"],
    ] as const) {
      assert.deepEqual(JSON.parse(await ask(`${scheme}://shop.test/headers`, { at, headers })), {
        host: "shop.test",
        peer: SOURCE,
        "x-forwarded-for": at,
        "x-real-ip": at,

        "x-forwarded-host": "shop.test",
        "x-forwarded-proto": scheme,
        "x-forwarded-port": port,
      });
    }
  });

  it("redirects a name once it has a certificate, and presents the renewed one", async () => {
    const routes = [route("shop", [a]), route("plain", [b], { tls: "off" })];
    await host.apply(routes, NO_TLS);
    assert.equal(await ask("http://shop.test/"), "a");
    assert.match(await presented("shop.test"), /has no certificate/);
    for (const name of ["first", "renewed"]) {
      const certificates = [
        await certificate("shop.test", name),
        await certificate("*.wild.test"),
        await certificate("plain.test"),
      ];
      await host.apply(routes, { tls: { certificates } });
      assert.equal(await presented("shop.test"), name);
    }
    const { statusCode, headers } = (await respond("http://shop.test/cart?item=1")).resume();
    assert.deepEqual([statusCode, headers.location], [308, "https://shop.test/cart?item=1"]);
    assert.deepEqual(
      [await ask("https://shop.test/"), await ask("http://plain.test/")],
      ["a", "b"],
    );
    assert.equal(await presented("x.wild.test"), "*.wild.test");
  });

  it("answers HTTP-01 before any path, redirect or list of clients", async () => {
    const routes = [
      route("shop", [a], { path: "/api", allow: [] }),
      route("own", [b], { tls: "off" }),
    ];
    await host.apply(routes, {
      tls: { certificates: [await certificate("shop.test")], thumbprint: "T-_1" },
    });
    const path = "/.well-known/acme-challenge";
    assert.equal(await ask(`http://shop.test${path}/to-ken_9`), "to-ken_9.T-_1");
    assert.equal(await ask(`http://shop.test${path}/%3Cscript%3E`), "404");
    assert.equal(await ask(`http://own.test${path}/token`), "b");
  });

  it("admits only the allowed clients, at the chosen addresses", async () => {
    const routes = [
      route("shop", [a], { allow: ["127.0.0.8/30", "127.9.9.9", "::/127"] }),
      route("inner", [b], { boundTo: ["127.0.0.2"] }),
    ];
    await host.apply(routes, { ...NO_TLS, boundTo: ["127.0.0.0/30", "::1"] });
    const answers = ["0.0.7", "0.0.8", "0.0.11", "0.0.12", "9.9.9"].map((end) =>
      ask("http://shop.test/", { localAddress: `127.${end}` }),
    );
    assert.deepEqual(await Promise.all(answers), ["403", "a", "a", "403", "a"]);
    assert.equal(await ask("http://shop.test/", { at: "::1" }), "a");
    assert.equal(await ask("http://inner.test/", { at: "127.0.0.2" }), "b");
    assert.equal(await ask("http://inner.test/"), "404");
    await assert.rejects(ask("http://shop.test/", { at: "127.0.0.4" }));
  });

  it("passes streams at once, large bodies and large headers", async () => {
    await host.apply([route("shop", [a])]);
    const responding = respond("https://shop.test/stream");
    const stream = await until(() => a.held.pop(), { what: "the request" });
    stream.write("data: 1\n\n");
    const response = await responding;
    assert.equal(String(await once(response, "data")), "data: 1\n\n");
    stream.end();
    const body = randomBytes(4 * 1024 * 1024);
    const digest = createHash("sha256").update(body).digest("hex");
    assert.equal(await ask("https://shop.test/digest", { method: "PUT", body }), digest);
    assert.equal(await ask("https://shop.test/", { headers: { cookie: "x".repeat(24_000) } }), "a");
  });

  it("passes gRPC as HTTP/2, in both directions and with trailers", async () => {
    await host.apply([route("rpc", [await host.task("rpc", "grpc")])]);
    const session = http2Session("rpc.test");
    const headers = { ":authority": "rpc.test", "content-type": "application/grpc+proto" };
    const call = session.request({ ...headers, ":method": "POST", te: "trailers" });
    for (const message of ["one", "two"]) {
      call.write(message);
      assert.equal(String(await once(call, "data")), message);
    }
    assert.equal((await once(call.end(), "trailers"))[0]["grpc-status"], "0");
    session.destroy();
  });

  it("divides requests by the shares", async () => {
    const servers = [a.server({ share: 0.9 }), b.server({ share: 0.1 }), c.server({ share: 0 })];
    await host.apply([route("shares", [], { servers })]);
    const answers = await tally(100, "http://shares.test/");
    assert.deepEqual(Object.keys(answers).toSorted(), ["a", "b"]);
    assert.ok(Math.abs((answers["b"] ?? 0) - 10) <= 2, JSON.stringify(answers));
  });

  it("keeps a client with its slot, whichever task and share the slot has", async () => {
    const cookieOf = async (path: string, cookie = "") =>
      (await respond(`http://shop.test${path}`, { headers: { cookie } })).resume().headers[
        "set-cookie"
      ]?.[0];
    const api = route("api", [], {
      hosts: ["shop.test"],
      path: "/api",
      servers: [c.server({ slot: 1 })],
    });
    const shop = (...servers: ProxyServer[]) => [route("shop", [], { servers }), api];
    await host.apply(shop(a.server({ slot: 1 }), b.server({ slot: 2, share: 0 })));
    const [own = "", other = ""] = [await cookieOf("/"), await cookieOf("/api/x")];
    assert.match(own, /^weft-slot=\w+; Path=\/; HttpOnly$/);
    assert.match(other, /^weft-slot=\w+; Path=\/api; HttpOnly$/);
    const cookie = [other, "a=1", own, "weft-slot=junk"].map((set) => set.split(";")[0]).join("; ");
    await host.apply(shop(b.server({ slot: 2 }), c.server({ slot: 1, share: 0 })));
    assert.deepEqual(await tally(5, "http://shop.test/", { headers: { cookie } }), { c: 5 });
    assert.equal(await cookieOf("/", cookie), undefined);
    await host.apply(shop(b.server({ slot: 2 })));
    assert.equal(await ask("http://shop.test/", { headers: { cookie } }), "b");
    assert.ok(![undefined, own].includes(await cookieOf("/", cookie)));
  });

  it("keeps a canary's client with it, also after the promotion", async () => {
    const shop = (...servers: ProxyServer[]) => [route("shop", [], { servers })];
    const canary = b.server({ slot: 1, canary: true });
    await host.apply(shop(a.server({ slot: 1, share: 0 }), canary));
    const { headers } = (await respond("http://shop.test/")).resume();
    const asking = { headers: { cookie: headers["set-cookie"]?.[0]?.split(";")[0] ?? "" } };
    await host.apply(shop(a.server({ slot: 1 }), { ...canary, share: 0 }));
    assert.equal(await ask("http://shop.test/", asking), "b");
    await host.apply(shop(c.server({ slot: 2 }), b.server({ slot: 1, share: 0 })));
    assert.equal(await ask("http://shop.test/", asking), "b");
  });

  it("repeats a request at another task only if that is safe", async () => {
    const [dead, dropping] = [await host.task("dead"), await host.task("dropping")];
    dead.exit();
    dropping.isDropping = true;
    await host.apply([route("refusing", [dead, a]), route("dropping", [dropping, a])]);
    assert.deepEqual(await tally(4, "http://refusing.test/", { method: "POST", body: "x" }), {
      a: 4,
    });
    assert.deepEqual(await tally(4, "http://dropping.test/drop"), { a: 4 });
    const post = () => ask("http://dropping.test/drop", { method: "POST", body: "x" });
    assert.deepEqual([await post(), await post()].toSorted(), ["502", "a"]);
    assert.equal(a.requests.filter((request) => request === "POST /drop").length, 1);
  });

  it("closes its connections to a draining task when the last request has ended", async () => {
    const old = await host.task("old");
    await host.apply([route("shop", [old])]);
    const slow = ask("http://shop.test/hold");
    const held = await until(() => old.held.pop(), { what: "the request" });
    await ask("http://shop.test/");
    await host.apply([
      route("shop", [], { servers: [old.server({ state: "draining" }), b.server()] }),
    ]);
    assert.deepEqual(await tally(3, "http://shop.test/"), { b: 3 });
    await until(() => old.connections.size === 1, { what: "the idle connection's end" });
    held.end("late");
    assert.equal(await slow, "late");
    await until(() => old.connections.size === 0, { what: "the last connection's end" });
  });

  it("loses no request and no WebSocket while tasks, routes and certificates change", async () => {
    let task = await host.task("v0");
    const others = [route("chat", [a])];
    await host.apply([route("shop", [task]), ...others]);
    const socket = await webSocket("https://chat.test/");
    const load = startLoad("shop.test");
    for (const version of [1, 2, 3, 4]) {
      await until(() => load.allGet(task.name), { what: `answers of ${task.name}` });
      const [old, name] = [task, `v${version}`];
      others.push(route(name, [b]));
      const more = { tls: { certificates: [await certificate(`${name}.test`)] } };
      // In every second update the only task stops before its successor starts.
      const early = version % 2 === 0 ? await host.task(name) : undefined;
      const servers = [old.server({ state: "draining" }), ...(early ? [early.server()] : [])];
      await host.apply([route("shop", [], { servers, awaited: true }), ...others], more);
      await until(() => old.connections.size === 0, { what: "the drain" });
      old.exit();
      task = early ?? (await host.task(name));
      await host.apply([route("shop", [task]), ...others], more);
    }
    await until(() => load.allGet("v4"), { what: "answers of v4" });
    assert.deepEqual(await load.stop(), ["v0", "v1", "v2", "v3", "v4"]);
    assert.equal(await socket.echo("still open"), "still open");
    socket.close();
  });

  it("serves all other services beside a wrong route and wrong certificates", async () => {
    const good = await certificate("good.test");
    const [chain] = (await certificate("mixed.test")).pem.split("-----BEGIN PRIVATE");
    const certificates = [
      {
        hosts: ["mixed.test"],
        pem: chain + good.pem.slice(good.pem.indexOf("-----BEGIN PRIVATE")),
      },
      { hosts: ["text.test"], pem: "no PEM" },
      { hosts: ["lines.test"], pem: good.pem.replace("\n", "\n\nshutdown frontend http\n\n") },
      { ...good, pem: good.pem.replaceAll("\n", "\r\n\r\n") },
    ];
    const routes = [
      route("name", [a], { hosts: ["a.test 0\nshutdown frontend http"] }),
      route("path", [a], { path: "/a;shutdown frontend http" }),
      ...["good", "mixed"].map((name) => route(name, [b])),
    ];
    const problems = await host.attempt(routes, { tls: { certificates } });
    assert.deepEqual(
      problems.map((problem) =>
        "serviceID" in problem ? problem.serviceID : "hosts" in problem && problem.hosts[0],
      ),
      ["name", "path", "text.test", "mixed.test", "lines.test"],
    );
    assert.deepEqual(
      [await presented("good.test"), await ask("http://mixed.test/")],
      ["good.test", "b"],
    );
    await host.apply([route("shop", [a])], NO_TLS);
  });

  it("counts each service's requests by status and by latency", async () => {
    await host.apply([route("counted", [a]), route("empty", [])]);
    for (const status of [200, 204, 404, 500]) await ask(`http://counted.test/status/${status}`);
    assert.equal(await ask("http://empty.test/"), "503");
    const none = { "1xx": 0, "2xx": 0, "3xx": 0, "4xx": 0, "5xx": 0, other: 0 };
    const counts = await host.counts();
    assert.deepEqual([...counts.keys()].toSorted(), ["counted", "empty"]);
    assert.deepEqual(counts.get("counted")?.requests, { ...none, "2xx": 2, "4xx": 1, "5xx": 1 });
    assert.deepEqual(counts.get("empty")?.requests, { ...none, "5xx": 1 });
    assert.equal(
      counts.get("counted")?.latencies.reduce((sum, count) => sum + count),
      4,
    );
  });
}
