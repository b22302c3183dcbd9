/** No spelling of a host or a path lets a task read a request as one for another route. */
import assert from "node:assert/strict";
import { once } from "node:events";
import type { ClientHttp2Session } from "node:http2";
import { after, before, it } from "node:test";
import * as fc from "fast-check";
import type { ProxyRoute } from "../../../src/node/proxy/proxy.ts";
import { ask, askHTTP2, askRaw, http2Session } from "./clients.ts";
import { startNginx } from "./nginx.ts";
import { ProxyHost, route } from "./proxy-host.ts";
import { readingsOf } from "./readings.ts";
import type { Task } from "./tasks.ts";

/** Spellings of /admin. */
const DISGUISES = words(String.raw`
  //admin ///admin/x /./admin /%2e/admin /x/../admin /x/%2e%2e/admin /x/.%2E/admin /../admin /x//../admin
  /x/..%2fadmin /x%2f..%2Fadmin /%2fadmin /admin%2Fx /x%2Fy/../admin /x/%252e%252e/admin /%2561dmin /%%361dmin
  /\admin /admin\x /x\..\admin /x/..%5cadmin /%5Cadmin //x/admin /\x/admin
  /admin;x /admin;/x /;/admin /;x%2Fy/admin /x/..;/admin /.;/admin /admin%3Bx
  /Admin /ADMIN/x /%41dmin /adm%C4%B1n /admin%00 /admin%00.png /admin%3Fx /admin%23 /admin%20 /%09admin/x
  /deep//er /deep/./er /deep/x/../er /Deep/ER /deep;a%2Fb/er`);

/** Ways out of /api. */
const ESCAPES = words(String.raw`
  /api/.. /api/../x /api/%2e%2e/x /api/..%2fx /api/..;/x /api/..\x /api//../x /api/./../x /api/;/../x
  /api/a/../../x /api/a%2Fb/../../x /api/a%5Cb%2F..%2F..%2Fx /api/%252e%252e/x /api/..%20/x /api/..%00 /api/../api/x`);

/** Each reading of these stays below the path that comes before them. */
const HARMLESS = words(String.raw`
  /v4/projects/group%2Fname/repository/files/src%2Fadmin%2Fa.ts /@scope%2fname /@scope%2Fadmin /bucket/a//b/ /bucket//admin
  /fit/300x200/https://example.com/admin/a.png /fetch/https%3A%2F%2Fexample.com%2F..%2Fa /.well-known/openid-configuration
  /a..b/..c/d../.../.e /v1.2/app.min.js /x/./y /x/y/../z /x/../y /x/y/..%2Fz /cart;jsessionid=1/admin /wiki/C%23_(a,b)
  /100% /%zz /a%20b /b%c3%bccher /Upper/Case /administrator /admin.css /x/admin /deep/other /dir\file
  /?next=/../admin&a=%zz//;\%00 /x?/../admin`);

const PIECES = words(String.raw`
  / / / / /.. /../ /./ . .. %2e %2E%2e %252e %2f %2F %252f \ %5c ; ;x %3b %3f %20 %00 x /x /x/ admin /admin /Admin /%61dmin /deep /er`);

function words(text: string): readonly string[] {
  return text.trim().split(/\s+/);
}

export function spellingCases(root?: string): void {
  let host: ProxyHost;
  let site: Task;
  let inner: Task;
  let session: ClientHttp2Session;
  const at = (name: string, path: string, more: Partial<ProxyRoute> = {}) =>
    route(path.replaceAll(/\W/g, "_"), [inner], { hosts: [name], path, ...more });
  const shop = () => [
    route("shop", [site], { hosts: ["shop.test", "*.wild.test", "whole.test"] }),
    at("shop.test", "/admin", { hosts: ["shop.test", "a.wild.test"], allow: [] }),
    at("shop.test", "/deep/er", { hosts: ["shop.test", "*.wild.test"], allow: [] }),
    at("api.test", "/api"),
  ];
  before(async () => {
    host = ProxyHost.create(root);
    [site, inner] = [await host.task("site"), await host.task("inner")];
    await host.apply(shop());
    session = http2Session("shop.test");
  });
  after(async () => {
    session.destroy();
    await host[Symbol.asyncDispose]();
  });

  /** The answer, which has to be the same over HTTP/1.1 and HTTP/2. */
  async function answerTo(name: string, path: string): Promise<string> {
    const answer = await askRaw([`GET ${path} HTTP/1.1`, `Host: ${name}`]);
    assert.equal(await askHTTP2(session, { ":authority": name, ":path": path }), answer, path);
    return answer;
  }

  async function expectAll(name: string, paths: readonly string[], expected: string) {
    const others: Record<string, string> = {};
    for (const path of paths) {
      const answer = await answerTo(name, path);
      if (answer !== expected) others[path] = answer;
    }
    assert.deepEqual(others, {}, `all should get ${expected} at ${name}`);
  }

  it("refuses a path that the task could take for another service's, or for none", async () => {
    await expectAll("shop.test", ["/admin", "/%61dmin", "/a%64%6din/x", "/admin//x"], "403");
    await expectAll("shop.test", DISGUISES, "400");
    await expectAll("a.wild.test", DISGUISES, "400");
    await expectAll("api.test", ESCAPES, "400");
    await expectAll("api.test", ["//api", "/API", "/api;x", "/api%2Fx", "/x/../api"], "404");
    const raw = { ":authority": "shop.test", ":path": "/admin\xA0" };
    assert.equal(await askHTTP2(session, raw), "400");
  });

  it("passes every other path unchanged", async () => {
    site.requests.length = inner.requests.length = 0;
    const below = HARMLESS.map((path) => `/api${path}`);
    const whole = [...DISGUISES, ...ESCAPES];
    await expectAll("shop.test", HARMLESS, "site");
    await expectAll("whole.test", whole, "site");
    await expectAll("b.wild.test", ["/Admin"], "site");
    await expectAll("api.test", [...below, "/%61pi/x"], "inner");
    const twice = (paths: string[]) => paths.flatMap((path) => [`GET ${path}`, `GET ${path}`]);
    assert.deepEqual(site.requests, twice([...HARMLESS, ...whole, "/Admin"]));
    assert.deepEqual(inner.requests, twice([...below, "/%61pi/x"]));
  });

  it("reads a path to its end, however long it is", async () => {
    const padding = ["/", "/.", "/x/.."].map((one) => one.repeat(250));
    padding.push(`/;${",".repeat(28_000)}`);
    const ending = (end: string) => padding.map((path) => path + end);
    await expectAll("shop.test", ending("/admin"), "400");
    await expectAll("shop.test", ending("/other"), "site");
    await expectAll("shop.test", ["/x;".repeat(513)], "400");
    await expectAll("shop.test", [`/admin/${",".repeat(28_000)}`], "403");
  });

  it("protects a path whose label is spelled oddly", async () => {
    const labels = words("/%7Eu%73er /B%C3%BCcher /a%2Fb /c%23 /d%2Ce /twin /TWIN /twin/In");
    await host.apply([
      route("shop", [site], { hosts: ["shop.test", "*.test"] }),
      at("*.test", "/elsewhere"),
      ...labels.map((path) => at("shop.test", path)),
    ]);
    const same = words("/~user /%7euser /B%c3%bccher /a%2fb/x /d,e /TWIN/x");
    await expectAll("shop.test", [...labels, ...same], "inner");
    await expectAll("shop.test", words("/~User /b%C3%BCcher /a/b /C%23 /Twin /TWIN/in"), "400");
    await expectAll("shop.test", words("/a /c /d /elsewhere /Elsewhere"), "site");
    await host.apply(shop());
    await expectAll("shop.test", words("/~User /a/b /Twin"), "site");
  });

  it("gives nginx no path that it, or any other program, reads as another route's", async () => {
    await using nginx = await startNginx(host.temporary);
    const paths = ["", "/admin", "/deep/er"];
    const addressOf = (path: string) => `127.2.0.${paths.indexOf(path) + 1}`;
    const ownerOf = (read: string) =>
      addressOf(paths.findLast((path) => `${read}/`.startsWith(`${path}/`)) ?? "");
    await host.apply(
      paths.map((path, index) => {
        const more = { hosts: ["shop.test"], servers: [nginx.server(addressOf(path))] };
        return route(`nginx${index}`, [], { ...more, ...(path !== "" && { path }) });
      }),
    );
    const end = fc.string({ unit: fc.constantFrom(...PIECES), maxLength: 7, size: "max" });
    const random = fc.tuple(fc.constantFrom(...paths), end).map((both) => both.join("/"));
    const seed = Number(process.env["SEED"] ?? 1);
    const served = new Set<string>();
    for (const path of [
      ...DISGUISES,
      ...HARMLESS,
      ...(await fc.sample(random, { seed, numRuns: 1_500 })),
    ]) {
      const answer = await askHTTP2(session, { ":authority": "shop.test", ":path": path });
      if (answer === "400") continue;
      const [, address = "", read = ""] = /^(\S+) (.*)$/s.exec(answer) ?? [];
      served.add(address);
      for (const reading of [read, ...readingsOf(path.split("?")[0] ?? "")]) {
        assert.equal(ownerOf(reading), address, `${path} can be read as ${reading}`);
      }
    }
    assert.equal(served.size, paths.length);
    await host.apply(shop());
  });

  it("refuses a request whose host or target is in doubt", async () => {
    site.requests.length = inner.requests.length = 0;
    const names = words(String.raw`
      shop.test:80@api.test x@shop.test shop.test:80,api.test shop.test:x shop.test:80:80 shop.test..
      %61.wild.test a\.wild.test a#.wild.test a?.wild.test *.wild.test .wild.test shop.test/admin`);
    const targets = words(String.raw`
      * admin x/admin ?/admin /admin#x /x#/../admin http://api.test/api http://x@shop.test/ ftp://shop.test/
      http:/admin http:///admin http://shop.test\admin http://shop.test#/ http://shop.test//admin`);
    for (const lines of [
      ...names.map((name) => ["GET / HTTP/1.1", `Host: ${name}`]),
      ...targets.map((target) => [`GET ${target} HTTP/1.1`, "Host: shop.test"]),
      ["GET / HTTP/1.1", "Host: api.test", "Host: shop.test"],
      ["GET / HTTP/1.1", "Host: a b.wild.test"],
      ["GET /admin\0 HTTP/1.1", "Host: shop.test"],
      ["CONNECT shop.test:80 HTTP/1.1", "Host: shop.test:80"],
      ["CONNECT / HTTP/1.1", "Host: shop.test"],
    ]) {
      assert.equal(await askRaw(lines), "400", lines.join(", "));
    }
    for (const headers of [
      ...names.map((name) => ({ ":authority": name })),
      ...["admin", "?/admin", "/admin#x", "/admin x", "/admin\t"].map((path) => ({
        ":path": path,
      })),
      ...["ftp", "http://api.test/api?"].map((scheme) => ({ ":scheme": scheme })),
      { ":method": "CONNECT" },
    ]) {
      // HAProxy resets the stream or the connection for some of them.
      const own = http2Session("shop.test").on("error", () => {});
      const answer = await askHTTP2(own, { ":authority": "shop.test", ...headers }).catch(
        () => "400",
      );
      own.destroy();
      assert.equal(answer, "400", JSON.stringify(headers));
    }
    assert.deepEqual([...site.requests, ...inner.requests], []);
  });

  it("gives the task the host and the target that have chosen it", async () => {
    const hostIn = (answer: string) => JSON.parse(answer).host;
    for (const [name, expected] of Object.entries({
      "SHOP.Test": "shop.test",
      "shop.test.": "shop.test",
      "Shop.test.:8443": "shop.test:8443",
    })) {
      const absolute = await askRaw([`GET http://${name}/headers HTTP/1.1`, `Host: ${name}`]);
      const second = await askHTTP2(session, { ":authority": name, ":path": "/headers" });
      assert.deepEqual([absolute, second].map(hostIn), [expected, expected]);
    }
    const both = { ":authority": "shop.test", ":path": "/headers", host: "api.test" };
    assert.equal(hostIn(await askHTTP2(session, both)), "shop.test");
    assert.equal(await askRaw(["GET http://shop.test/admin HTTP/1.1", "Host: shop.test"]), "403");
    assert.match(await askRaw(["GET http://api.test?/api HTTP/1.1", "Host: api.test"]), /^40[04]$/);
    assert.equal(await askRaw(["OPTIONS * HTTP/1.1", "Host: shop.test"]), "site");
    assert.equal(await askRaw(["OPTIONS * HTTP/1.1", "Host: api.test"]), "404");
    assert.equal(await askRaw(["GET / HTTP/1.1", "Host: [::1]:80"]), "404");
    assert.equal(await askRaw(["GET / HTTP/1.0"]), "404");
  });

  it("gives a gRPC task that host as its authority", async () => {
    await host.apply([...shop(), route("rpc", [await host.task("rpc", "grpc")])]);
    const call = session.request({ ":authority": "RPC.test.", "content-type": "application/grpc" });
    const [headers] = await once(call.resume(), "response");
    assert.equal(headers["authority"], "rpc.test");
  });

  it("removes the headers that name another host or path", async () => {
    const names =
      words(`X-Forwarded-Prefix X-Forwarded-Uri X.Forwarded.Host X-Original-URL X_Original_URI X-Rewrite-URL
      X-Original-Host X-Host X-HTTP-Host-Override X-Envoy-Original-Path X-Replaced-Path SCRIPT_NAME X-Script-Name PATH_INFO`);
    const headers = Object.fromEntries([...names, "X-Hostname"].map((name) => [name, "forged"]));
    const seen = Object.entries(JSON.parse(await ask("http://shop.test/headers", { headers })));
    assert.deepEqual(
      seen.filter(([, value]) => value === "forged"),
      [["x-hostname", "forged"]],
    );
  });

  it("lets no client upgrade to a protocol that carries further requests", async () => {
    for (const protocol of ["h2c", "H2C", "tcp, HTTP/2.0", "HTTP/2.0", "TLS/1.2"]) {
      const upgrade = ["Connection: Upgrade, HTTP2-Settings", `Upgrade: ${protocol}`];
      const lines = ["GET / HTTP/1.1", "Host: shop.test", ...upgrade, "HTTP2-Settings: AAMAAABk"];
      assert.equal(await askRaw(lines), "site", protocol);
    }
    const other = ["GET / HTTP/1.1", "Host: shop.test", "Connection: Upgrade", "Upgrade: tcp"];
    assert.equal(await askRaw(other), "101");
  });
}
