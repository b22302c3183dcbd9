/** The default service, trusted proxies and the access log. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { createInterface } from "node:readline";
import { pipeline } from "node:stream";
import { text } from "node:stream/consumers";
import { it } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { connect as connectTLS } from "node:tls";
import type { ProxyRoute } from "../../../src/node/proxy/proxy.ts";
import { ask, askHTTP2, askRaw, http2Session, presented, webSocket } from "./clients.ts";
import { mirror, seen } from "./mirror.ts";
import { certificate, ProxyHost, route } from "./proxy-host.ts";

const [TRUSTED, STRANGER, CLIENT] = ["127.0.8.1", "127.0.9.1", "198.51.100.7"];
/** Node.js has no datagram sockets for Unix. */
const JOURNAL = `use IO::Socket::UNIX; $| = 1; umask 0;
  $s = IO::Socket::UNIX->new(Type => SOCK_DGRAM, Local => $ARGV[0]); print "ready\\n"; print while sysread $s, $_, 65536`;

async function oldProxy() {
  const [plain, secure] = [
    await mirror({ isProxied: true }),
    await mirror({ isProxied: true, scheme: "https" }),
  ];
  const common = { serviceID: "old", isDefault: true, hosts: [] } as const;
  const routes: ProxyRoute[] = [
    { ...common, name: "default.http", tls: "off", servers: plain.servers },
    { ...common, name: "default.https", tls: "auto", servers: secure.servers },
  ];
  return {
    routes,
    [Symbol.dispose]() {
      for (const task of [plain, secure]) task[Symbol.dispose]();
    },
  };
}

/** The response to a request after a header of the PROXY protocol. */
async function balanced(name: string, port: number, localAddress: string): Promise<string> {
  const socket = connect({ host: "127.0.0.1", port, localAddress });
  await new Promise((resolve) =>
    socket.write(`PROXY TCP4 ${CLIENT} 203.0.113.1 4000 ${port}\r\n`, resolve),
  );
  const stream =
    port === 80 ? socket : connectTLS({ socket, servername: name, rejectUnauthorized: false });
  stream.write(`GET / HTTP/1.1\r\nhost: ${name}\r\nconnection: close\r\n\r\n`);
  return (await text(stream).catch(String)).trim();
}

/** Passes connections to the proxy. It sends their first TLS record as several ones of this size, each in its own packet. */
function helloSplitter(bytes: number): Server {
  const pass = async (client: Socket, record: Buffer) => {
    const proxy = connect(443, "127.0.0.1").setNoDelay();
    pipeline(client, proxy, client, () => {});
    for (let at = 5; at < record.length; at += bytes) {
      const part = Buffer.concat([record.subarray(0, 5), record.subarray(at, at + bytes)]);
      part.writeUInt16BE(part.length - 5, 3);
      proxy.write(part);
      await pause(1);
    }
  };
  return createServer((client) =>
    client.once("data", (record: Buffer) => void pass(client, record)),
  ).listen(0, "127.0.0.1");
}

export function entranceCases(root?: string): void {
  it("gives the default service all that no route has, and a name until it has a certificate and a task", async () => {
    await using host = ProxyHost.create(root);
    using old = await oldProxy();
    using task = await mirror();
    const own = [
      route("a", [], { servers: task.servers, path: "/api" }),
      route("ws", [await host.task("ws")], { tls: "off" }),
    ];
    const routes = [...own, ...old.routes];
    const from = { localAddress: STRANGER, headers: { "x-forwarded-for": CLIENT } };
    const untouched = { client: STRANGER, "x-forwarded-for": CLIENT };
    const challenge = "/.well-known/acme-challenge/token";
    await host.apply(own);
    const socket = await webSocket("http://ws.test/");
    await host.apply(routes, { tls: { certificates: [], thumbprint: "print" } });
    for (const url of [
      `http://x.test${challenge}`,
      "https://x.test/",
      "http://a.test/api",
      "https://a.test/api",
    ])
      assert.partialDeepStrictEqual(await seen(url, from), untouched, url);
    assert.equal((await seen("http://x.test/"))["client"], "127.0.0.1");
    assert.deepEqual([await presented("a.test"), await presented("")], ["mirror", "mirror"]);
    assert.equal(await ask(`http://a.test${challenge}`), "token.print");

    const tls = { certificates: [await certificate("a.test")] };
    await host.apply([route("a", [], { path: "/api" }), ...routes.slice(1)], { tls });
    assert.partialDeepStrictEqual(await seen("https://a.test/api", from), untouched);
    await host.restartDaemon();
    await host.apply(routes, { tls });
    assert.deepEqual([await presented("A.test"), await presented("x.test")], ["a.test", "mirror"]);
    assert.equal((await seen("https://a.test/api", from))["x-forwarded-for"], STRANGER);
    assert.equal(await ask("http://a.test/api"), "308");
    assert.partialDeepStrictEqual(await seen("https://a.test/other", from), {
      ...untouched,
      scheme: "https",
    });
    const coalesced = http2Session("a.test");
    assert.match(await askHTTP2(coalesced, { ":authority": "x.test" }), /"scheme":"https"/);
    coalesced.destroy();

    await host.apply([...own, ...old.routes.map((one) => ({ ...one, allow: [TRUSTED] }))], { tls });
    await assert.rejects(ask("https://x.test/", from));
    assert.deepEqual(
      [await ask("http://x.test/", from), await ask("https://a.test/other", from)],
      ["403", "403"],
    );
    assert.equal((await seen("https://x.test/", { localAddress: TRUSTED }))["client"], TRUSTED);
    await host.apply(own, { tls });
    assert.deepEqual([await ask("https://x.test/"), await socket.echo("open")], ["404", "open"]);
    socket.close();
  });

  it("passes raw UTF-8 in a query, and reads no request after a malformed one", async () => {
    await using host = ProxyHost.create(root);
    using old = await oldProxy();
    const task = await host.task("task");
    const routes = [
      route("a", [task], { tls: "off" }),
      route("b", []),
      route("www", [], { tls: "off", options: { redirect: "//a.test" } }),
    ];
    await host.apply([...routes, ...old.routes], {
      tls: { certificates: [], thumbprint: "print" },
    });
    assert.equal(
      await askRaw(["GET /?q=\xc3\xa4 HTTP/1.1", "host: www.test", "x: \xc3\xa4", "y:"]),
      "308",
    );
    const answers = async (...lines: string[]) => {
      const socket = connect(80, "127.0.0.1");
      socket.write(
        `${lines.join("\r\n")}\r\n\r\nGET /next HTTP/1.1\r\nhost: a.test\r\nconnection: close\r\n\r\n`,
        "latin1",
      );
      return await text(socket).catch(() => "");
    };
    const malformed = [
      "transfer-encoding : chunked",
      "a b: c",
      "a\x0b: c",
      "\xe4: c",
      "a: b\0c",
      "a,b: c",
      "a\rb: c",
      ": c",
      "transfer-encoding: chunked, x",
    ];
    for (const [name, path] of [
      ["a", "/"],
      ["x", "/"],
      ["b", "/.well-known/acme-challenge/t"],
    ]) {
      const [first, own] = [`POST ${path} HTTP/1.1`, `host: ${name}.test`];
      for (const line of malformed)
        assert.doesNotMatch(await answers(first, own, line), /200 OK/, JSON.stringify(line));
      assert.doesNotMatch(await answers(`${first}2`, own), /200 OK/);
      assert.doesNotMatch(await answers(`GET http://www.test${path} HTTP/1.1`, own), /200 OK/);
      // RFC 9112 §6.1 allows an answer, if the connection then ends.
      await answers(first, own, "content-length: 70", "transfer-encoding: chunked", "", "0");
    }
    assert.ok(!task.requests.includes("GET /next"));
    await answers("GET / HTTP/1.1", "host: a.test");
    assert.ok(task.requests.includes("GET /next"));
  });

  it("does not pass a request that a route refuses to the default service", async () => {
    await using host = ProxyHost.create(root);
    using old = await oldProxy();
    const tasks = [await host.task("task")];
    const routes = [
      route("a", tasks, { path: "/admin", options: { auth: "users" } }),
      route("b", tasks, { allow: [CLIENT] }),
    ];
    await host.apply([...routes, ...old.routes], {
      tls: { certificates: [await certificate("a.test"), await certificate("b.test")] },
      userLists: new Map([["a/users", [{ name: "ada", hash: "x".repeat(13) }]]]),
    });
    for (const session of ["a.test", "b.test"].map(http2Session)) {
      const get = (name: string, path: string) =>
        askHTTP2(session, { ":authority": name, ":path": path });
      const statuses = [
        await get("a.test", "/admin"),
        await get("a.test", "/admin/../x"),
        await get("b.test", "/"),
      ];
      assert.deepEqual(statuses, ["401", "400", "403"]);
      session.destroy();
    }
  });

  it("keeps a restricted path from the default service before its first task", async () => {
    await using host = ProxyHost.create(root);
    using old = await oldProxy();
    const routes = [
      route("a", [], { tls: "off", path: "/admin", options: { auth: "users" } }),
      route("b", [], { tls: "off", allow: [CLIENT] }),
      route("inner", [], { tls: "off", hosts: ["a.test", "b.test"], path: "/api" }),
    ];
    await host.apply([...routes, ...old.routes], {
      tls: { certificates: [] },
      userLists: new Map([["a/users", [{ name: "ada", hash: "x".repeat(13) }]]]),
    });
    const answers = ["a.test/admin", "b.test/"].map(async (name) =>
      (await ask(`http://${name}`)).trim(),
    );
    assert.deepEqual(await Promise.all(answers), ["401", "403"]);
    const waiting = ask("http://b.test/api");
    await host.restartDaemon();
    await host.apply([...routes, ...old.routes]);
    assert.equal((await seen("http://a.test/api"))["client"], "127.0.0.1");
    const servers = [(await host.task("task")).server()];
    await host.apply([...routes.map((one) => ({ ...one, servers })), ...old.routes]);
    assert.equal((await waiting).trim(), "task");
    await host.apply([...routes, ...old.routes]);
    assert.equal(await ask("http://b.test/api"), "503");
  });

  it("finds the name in a ClientHello of several records", async () => {
    await using host = ProxyHost.create(root);
    using old = await oldProxy();
    await host.apply([route("a", [await host.task("task")]), ...old.routes], {
      tls: { certificates: [await certificate("a.test")] },
    });
    for (const bytes of [50, 200, 1_000]) {
      await using splitter = helloSplitter(bytes);
      await once(splitter, "listening");
      const { port } = splitter.address() as AddressInfo;
      assert.deepEqual(
        [await presented("A.test", port), await presented("x.test", port)],
        ["a.test", "mirror"],
      );
    }
  });

  it("takes the client and its scheme from the headers of trusted proxies only", async () => {
    await using host = ProxyHost.create(root);
    using task = await mirror();
    const { servers } = task;
    const routes = [route("a", [], { servers, allow: [CLIENT] }), route("b", [], { servers })];
    await host.apply(routes, {
      settings: { trustHeaders: ["127.0.8.0/24"] },
      tls: { certificates: [await certificate("a.test")] },
    });
    const via = (localAddress: string, chain: string, scheme = "https") => ({
      localAddress,
      headers: { "x-forwarded-for": chain, "x-forwarded-proto": scheme },
    });
    assert.partialDeepStrictEqual(await seen("http://a.test/", via(TRUSTED, CLIENT)), {
      "x-real-ip": CLIENT,
      "x-forwarded-proto": "https",
      "x-forwarded-port": "443",
    });
    assert.equal(await ask("http://a.test/", via(TRUSTED, CLIENT, "http")), "308");
    assert.equal(await ask("https://a.test/", via(STRANGER, CLIENT)), "403");
    assert.equal(
      (await seen("http://b.test/", via(STRANGER, CLIENT)))["x-forwarded-proto"],
      "http",
    );
    for (const [chain, client] of [
      [`10.0.0.1, ${CLIENT}, 127.0.8.2`, CLIENT],
      [`${CLIENT}, 2001:db8::1`, "2001:db8::1"],
      [`${CLIENT}:4000`, CLIENT],
      ["[2001:db8::1]:55, ::ffff:127.0.8.2", "2001:db8::1"],
      [`[::ffff:${CLIENT}]`, CLIENT],
      [`${CLIENT}, unknown`, TRUSTED],
    ] as const)
      assert.equal(
        (await seen("http://b.test/", via(TRUSTED, chain)))["x-forwarded-for"],
        client,
        chain,
      );
  });

  it("accepts the PROXY protocol from trusted balancers only", async () => {
    await using host = ProxyHost.create(root);
    using old = await oldProxy();
    using task = await mirror();
    const own = route("a", [], {
      servers: task.servers,
      tls: "off",
      allow: [CLIENT],
      boundTo: ["127.0.0.1"],
    });
    const more = {
      settings: { trustProxyProtocol: [TRUSTED] },
      tls: { certificates: [await certificate("a.test")] },
    };
    for (const routes of [[own], [own, ...old.routes]]) {
      await host.apply(routes, more);
      for (const port of [80, 443]) {
        assert.match(
          await balanced("a.test", port, TRUSTED),
          new RegExp(`"x-real-ip":"${CLIENT}"`),
        );
        assert.doesNotMatch(await balanced("a.test", port, STRANGER), /200 OK/);
      }
      assert.equal(await ask("https://a.test/", { localAddress: STRANGER }), "403");
    }
    assert.match(await balanced("x.test", 443, TRUSTED), new RegExp(`"client":"${CLIENT}"`));
  });

  it("logs one line for each request, in which a client cannot forge a field", async () => {
    await using host = ProxyHost.create(root);
    const routes = [route("a", [await host.task("task")])];
    const settings = { accessLog: true, trustHeaders: [TRUSTED] } as const;
    assert.equal((await host.attempt(routes, { settings }))[0]?.kind, "access-log");
    using journal = spawn("perl", ["-e", JOURNAL, host.journal]);
    await once(journal.stdout, "data");
    const lines = createInterface(journal.stdout)[Symbol.asyncIterator]();
    // The node's own test of a new certificate is no request.
    await host.apply(routes, { settings, tls: { certificates: [await certificate("a.test")] } });
    const headers = {
      "x-forwarded-for": CLIENT,
      "user-agent": 'a" 200 \\\xe4',
      authorization: `Basic ${btoa("a b\n:secret")}`,
    };
    await ask("https://a.test/status/401?q=1", { localAddress: TRUSTED, headers });
    assert.match(
      (await lines.next()).value ?? "",
      /^<135>.* weft-access\[\d+\]: 198\.51\.100\.7 - a_b_ \[\d\d\/\w{3}\/[\d:]+ \+0000\] "GET \/status\/401\?q=1 HTTP\/1\.1" 401 \d+ "-" "a%22 200 \?\?" "a\.test" \d+$/,
    );
    await ask("http://x.test/");
    assert.match(
      (await lines.next()).value ?? "",
      /: 127\.0\.0\.1 - - \[.*\] "GET \/ HTTP\/1\.1" 404 \d+ "-" "-" "x\.test" \d+$/,
    );
  });
}
