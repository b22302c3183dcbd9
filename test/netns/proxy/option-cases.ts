/** The options of routes. */
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { buffer } from "node:stream/consumers";
import { after, before, it } from "node:test";
import { createGunzip, gunzipSync } from "node:zlib";
import { CHECK_SOCKET } from "../../../src/node/proxy/auth/auth-rules.ts";
import { findHAProxy } from "../../../src/node/proxy/haproxy-program.ts";
import { rootDirectory } from "../../../src/node/proxy/haproxy-tables.ts";
import type { ProxyRoute } from "../../../src/node/proxy/proxy.ts";
import { readHtpasswd, type UserLists } from "../../../src/shared/cluster/routes/htpasswd.ts";
import type { RouteOptions } from "../../../src/shared/cluster/routes/http-labels.ts";
import { ask, askHTTP2, askRaw, http2Session, respond, startLoad, webSocket } from "./clients.ts";
import { mirror, seen } from "./mirror.ts";
import { ProxyHost, route } from "./proxy-host.ts";

const PASSWORD = "pä:ss w0rd, longer than a digest";
const login = (user: string, password = PASSWORD) => ({
  headers: { authorization: `Basic ${Buffer.from(`${user}:${password}`).toString("base64")}` },
});
const headersOf = async (...request: Parameters<typeof respond>) =>
  (await respond(...request)).resume().headers;

/** Each user is named after its flags of htpasswd. */
function usersOf(...flags: readonly string[]): UserLists {
  const lines = flags.map((flag) =>
    execFileSync("htpasswd", [...`-nb${flag}`.split(" "), flag, PASSWORD], { stdio: "pipe" }),
  );
  const users = readHtpasswd(lines.join(""));
  assert.ok(typeof users !== "string");
  return new Map([["a/users", users]]);
}

export function optionCases(root?: string): void {
  let host: ProxyHost;
  before(() => void (host = ProxyHost.create(root)));
  after(() => host[Symbol.asyncDispose]());

  it("removes a prefix, and redirects with the path and the query", async () => {
    using task = await mirror();
    await host.apply([
      route("a", [], { servers: task.servers, path: "/api/v1", options: { strip: true } }),
      route("a", [], {
        name: "www",
        hosts: ["www.test"],
        options: { redirect: "//a.test", hsts: "max-age=9" },
      }),
      route("a", [], {
        name: "old",
        path: "/old",
        options: { redirect: "https://b.test/%C3%A4", strip: true },
      }),
    ]);
    const forged = { headers: { "x-forwarded-prefix": "/x" } };
    assert.partialDeepStrictEqual(await seen("http://a.test/%61pi/v1/a%2Fb?q=/1", forged), {
      url: "/a%2Fb?q=/1",
      "x-forwarded-prefix": "/api/v1",
    });
    const session = http2Session("a.test");
    assert.match(
      await askHTTP2(session, { ":authority": "a.test", ":path": "/api/v1?q" }),
      /"url":"\/\?q"/,
    );
    session.destroy();
    const [plain, secure] = [
      await headersOf("http://www.test/x?y"),
      await headersOf("https://www.test/"),
    ];
    assert.deepEqual(
      [plain.location, plain["strict-transport-security"]],
      ["http://a.test/x?y", undefined],
    );
    assert.deepEqual(
      [secure.location, secure["strict-transport-security"]],
      ["https://a.test/", "max-age=9"],
    );
    assert.equal((await headersOf("http://a.test/old/x?y")).location, "https://b.test/%C3%A4/x?y");
    for (const rest of ["", "?y=/", "/"])
      assert.equal(
        (await headersOf(`http://a.test/old${rest}`)).location,
        `https://b.test/%C3%A4${rest}`,
      );
  });

  it("answers with a maintenance page, whose text stays text, also without a task", async () => {
    using task = await mirror();
    const maintenance = `<b>Zurück</b> %[src] $HOME; "a" \\n | #\n${"é".repeat(900)}`;
    const options = { maintenance, responseHeaders: [{ name: "X-A", value: "x".repeat(7_900) }] };
    await host.apply([
      route("a", [], { servers: task.servers, options }),
      route("b", [], { awaited: true, options: { maintenance } }),
      route("c", [], { servers: task.servers }),
    ]);
    for (const url of ["http://a.test/x", "https://a.test/", "http://b.test/"]) {
      const response = await respond(url);
      assert.deepEqual(
        [response.statusCode, response.headers["content-type"], String(await buffer(response))],
        [503, "text/plain; charset=utf-8", `${maintenance}\n`],
      );
    }
    const session = http2Session("a.test");
    assert.equal(await askHTTP2(session, { ":authority": "a.test", ":method": "HEAD" }), "503");
    session.destroy();
    assert.equal((await respond("http://c.test/")).resume().statusCode, 200);
  });

  it("sets and removes headers, whose values stay text", async () => {
    using task = await mirror();
    const value = "%[src] \\n $HOME; 'a' \"b\" | # <<";
    const large = "x".repeat(7_900);
    const requestHeaders = [
      { name: "X-A", value },
      { name: "Cookie", value: "" },
      { name: "Host", value: "inner" },
    ];
    const responseHeaders = [
      { name: "X-A", value },
      { name: "Server", value: "" },
      { name: "X-B", value: large },
    ];
    await host.apply([
      route("a", [], { servers: task.servers, options: { requestHeaders, responseHeaders } }),
    ]);
    const request = await seen("http://a.test/", {
      headers: { "x-a": "forged", x_a: "forged", cookie: "c" },
    });
    assert.equal(request["x_a"], undefined);
    assert.deepEqual(
      [request["x-a"], request["cookie"], request["host"]],
      [value, undefined, "inner"],
    );
    const response = await headersOf("https://a.test/");
    assert.deepEqual(
      [response["x-a"], response["server"], response["x-b"]],
      [value, undefined, large],
    );
  });

  it("compresses text on request, but no event stream and no other route", async () => {
    using task = await mirror();
    const { servers } = task;
    await host.apply([
      route("a", [], { servers, options: { compress: true } }),
      route("b", [], { servers }),
    ]);
    const headers = { "accept-encoding": "gzip, br" };
    assert.equal(
      gunzipSync(await buffer(await respond("http://a.test/", { headers }))).length,
      100_000,
    );
    for (const [name, sent] of [
      ["a", {}],
      ["a", { ...headers, accept: "text/event-stream" }],
      ["b", headers],
    ] as const) {
      assert.equal(
        (await headersOf(`http://${name}.test/`, { headers: sent }))["content-encoding"],
        undefined,
      );
    }
  });

  it("passes a streamed line at once, and keeps an ETag, where the manual says so", async (t) => {
    const task = await host.task("task");
    await host.apply([route("a", [task], { options: { compress: true } })]);
    const stream = async (more: Record<string, string>) => {
      const asking = respond("http://a.test/hold", { headers: { "accept-encoding": "gzip" } });
      const held = await t.waitFor(() => task.held.pop() ?? assert.fail(), { timeout: 60_000 });
      held.writeHead(200, { "content-type": "text/plain", etag: '"v1"', ...more }).write("line\n");
      t.after(() => void held.end());
      return await asking;
    };
    const plain = await stream({ "cache-control": "no-transform" });
    assert.equal(plain.headers.etag, '"v1"');
    assert.deepEqual(await once(createInterface(plain), "line"), ["line"]);
    const compressed = await stream({});
    assert.equal(compressed.headers.etag, 'W/"v1"');
    const program = await findHAProxy({ directories: [host.programs] });
    if (program.kind === "found" && program.version.startsWith("2.")) compressed.resume();
    else
      assert.deepEqual(await once(createInterface(compressed.pipe(createGunzip())), "line"), [
        "line",
      ]);
  });

  it("speaks to each task in its own scheme", async () => {
    using plain = await mirror();
    using secure = await mirror({ scheme: "https" });
    for (const { servers } of [secure, plain, secure]) {
      await host.apply([route("a", [], { servers })]);
      assert.equal((await seen("http://a.test/"))["scheme"], servers[0]?.scheme);
    }
  });

  it("admits only the users of an htpasswd file, with each of its hashes", async () => {
    const task = await host.task("task");
    const routes = [
      route("a", [task]),
      route("a", [task], { name: "admin", path: "/admin", tls: "off", options: { auth: "users" } }),
    ];
    const url = "http://a.test/admin";
    assert.equal((await host.attempt(routes)).length, 1);
    assert.equal(await ask(url, login("m")), "503");
    const flags = ["m", "B", "s", "d", "2", "5 -r 6000"];
    const userLists = usersOf(...flags);
    await host.apply(routes, { userLists });
    assert.match((await headersOf(url))["www-authenticate"] ?? "", /^Basic realm=/);
    assert.equal(await ask("http://a.test//admin"), "400");
    for (const wrong of [
      ...flags.map((user) => login(user, "wrong")),
      login("m", "wrong"),
      login("m", ""),
      login("nobody"),
      login("B", `${PASSWORD}\0`),
    ])
      assert.equal(await ask(url, wrong), "401");
    assert.deepEqual(task.requests, []);
    for (const user of flags.slice(1)) assert.equal(await ask(url, login(user)), "task", user);
    const twice = ["B", "nobody"].map(
      (user) => `authorization: ${login(user).headers.authorization}`,
    );
    assert.equal(await askRaw(["GET /admin HTTP/1.1", "host: a.test", ...twice]), "401");
    const found = spawnSync("grep", ["-rlF", "$apr1$", host.temporary], {
      encoding: "utf8",
    }).stdout.trim();
    assert.match(String(execFileSync("stat", ["-fc%T", found])), /^(tmpfs|ramfs)\n$/);

    // Without a daemon a known user continues. A new one waits for the next daemon, which has no manager.
    await host.restartDaemon();
    const waiting = ask(url, login("m"));
    assert.equal(await ask(url, login("B")), "task");
    await host.apply(routes);
    assert.equal(await waiting, "task");

    await host.apply(routes, { userLists: usersOf("m") });
    assert.deepEqual([await ask(url, login("B")), await ask(url, login("m"))], ["401", "task"]);
    await host.apply(routes, { userLists: new Map([["a/users", []]]) });
    assert.deepEqual([await ask(url, login("m")), await ask("http://a.test/")], ["503", "task"]);
  });

  it("asks for no password over plain HTTP while a name lacks its certificate", async () => {
    const task = await host.task("task");
    const routes = [route("a", [task], { options: { auth: "users" } }), route("b", [task])];
    await host.apply(routes, { userLists: usersOf("s") });
    assert.equal((await headersOf("http://a.test/"))["www-authenticate"], undefined);
    assert.deepEqual([await ask("http://a.test/", login("s")), task.requests], ["503", []]);
    assert.equal(await ask("http://b.test/"), "task");
  });

  it("ends a check without a verdict if another limit replaces the password", async () => {
    const task = await host.task("task");
    const [locked, userLists] = [{ options: { auth: "users" } }, usersOf("s")];
    const a = (more: Partial<ProxyRoute> = {}) => route("a", [task], { tls: "off", ...more });
    for (const [routes, expected] of [
      [[a()], "task"],
      [[a({ allow: ["192.0.2.0/24"] })], "503"],
      [[a(), a({ ...locked, name: "admin", path: "/admin" })], "503"],
      [[a({ hosts: ["b.test"] }), a({ ...locked, name: "admin" })], "503"],
    ] as const) {
      await host.apply([a(locked)], { userLists });
      // The test takes the daemon's place, to hold the check until the routes have changed.
      await host.restartDaemon();
      const path = join(rootDirectory(host.directory), CHECK_SOCKET);
      const checker = createServer().listen({ path, writableAll: true });
      const answer = ask("http://a.test/admin", login("s", "wrong"));
      const [question] = await once(checker, "connection");
      checker.close();
      await host.apply(routes, { userLists });
      question.resume().end("again\n");
      assert.equal(await answer, expected, JSON.stringify(routes));
    }
  });

  it("loses no request and no WebSocket when options change", async () => {
    const task = await host.task("task");
    const userLists = usersOf("s");
    const change = (options: RouteOptions) =>
      host.apply([route("a", [task], { tls: "off", options }), route("b", [task])], { userLists });
    await change({});
    const [pids, socket, load] = [
      host.pids,
      await webSocket("http://b.test/"),
      startLoad("a.test", login("s").headers),
    ];
    const headers = [{ name: "x", value: "y" }];
    const changes: RouteOptions[] = [
      { compress: true },
      { auth: "users", requestHeaders: headers },
      { responseHeaders: headers },
      {},
    ];
    for (const options of Array.from({ length: 10 }, () => changes).flat()) {
      await change(options);
      await ask("http://b.test/");
    }
    assert.deepEqual(
      [await load.stop(), await socket.echo("open"), host.pids],
      [["task"], "open", pids],
    );
    socket.close();
  });

  it("lets an HTTP/2 client send megabytes in one round trip", async () => {
    const session = http2Session("a.test");
    const [{ initialWindowSize }] = await once(session, "remoteSettings");
    assert.equal(session.alpnProtocol, "h2");
    session.destroy();
    assert.ok(initialWindowSize >= 2_000_000);
  });
}
