import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { isRouteHost, isRoutePath } from "../labels/http-values.ts";
import { withStoredLabels } from "../labels/label-copies.ts";
import { serviceLabelProblems } from "../labels/label-problems.ts";
import { meantLabel } from "../labels/misspelled-keys.ts";
import type { Labels, PortProtocol, ServiceSpec } from "../objects.ts";
import { emptyHeaderWarnings } from "./header-labels.ts";
import { httpRoutesOf } from "./http-labels.ts";

function specWith(labels: Labels, ...targets: readonly [PortProtocol, number][]): ServiceSpec {
  const ports = targets.map(
    ([protocol, targetPort]) => ({ protocol, targetPort, publishMode: "ingress" }) as const,
  );
  const taskTemplate = { containerSpec: { image: "web" }, forceUpdate: 0 };
  return { name: "web", labels, taskTemplate, mode: {}, endpointSpec: { mode: "vip", ports } };
}

const httpRouteOf = (spec: ServiceSpec) => httpRoutesOf(spec)[0];
const SHOP = { "weft.http.host": "shop.example.com", "weft.http.port": "80" };
const routeWith = (key: string, value: string) =>
  httpRouteOf(specWith({ ...SHOP, [`weft.http.${key}`]: value }));
const mistakeWith = (key: string, value: string) =>
  serviceLabelProblems(specWith({ ...SHOP, [`weft.http.${key}`]: value })).join();

test("a host name and a port are a route with an automatic certificate", () => {
  const route = { hosts: ["shop.example.com"], port: 80, tls: "auto" };
  assert.deepEqual(httpRouteOf(specWith(SHOP)), route);
  assert.deepEqual(serviceLabelProblems(specWith(SHOP)), []);
});

test("host names are read as users type them", () => {
  const typed = `"Shop.Example.COM., *.shop.example.com\n bücher.example,shop.example.com,10.1.2.3,"`;
  assert.deepEqual(routeWith("host", typed)?.hosts, [
    "shop.example.com",
    "*.shop.example.com",
    "xn--bcher-kva.example",
    "10.1.2.3",
  ]);
});

test("a wrong host name is named, with the right one if there is one", () => {
  assert.match(mistakeWith("host", "https://shop.example.com"), /: write shop\.example\.com$/);
  assert.match(mistakeWith("host", "shop.example.com:443"), /: write shop\.example\.com$/);
  assert.match(
    mistakeWith("host", "a.example/api"),
    /write a\.example, and weft\.http\.path=\/api$/,
  );
  assert.match(mistakeWith("host", " , "), /expected a name such as/);
  const wrong = ["*", "a.*.com", "*a.com", "a..com", ".a.com", "-a.com", "80", "Host(`a.com`)"];
  for (const host of [...wrong, `${"a".repeat(64)}.com`, "a.com;b.com", "${DOMAIN}"]) {
    assert.match(mistakeWith("host", host), /is not a host name/, host);
    assert.equal(routeWith("host", host), undefined);
  }
});

test("a path has one form", () => {
  for (const path of ["/api", "api", "/api/", "/api/*", "'/api'", "//api"]) {
    assert.equal(routeWith("path", path)?.path, "/api");
  }
  for (const path of ["/", "", "/*"])
    assert.deepEqual(routeWith("path", path), routeWith("port", "80"));
  assert.equal(routeWith("path", "/bücher/%c3%a4")?.path, "/b%C3%BCcher/%C3%A4");
  assert.equal(routeWith("path", "/%7e%61/%40b%2fc%20")?.path, "/~a/@b%2Fc%20");
  for (const path of [
    "/a/%2e%2e/b",
    "/%2E",
    "/a%2f..%2fb",
    "/a/..%3b",
    "/%%34%31",
    "/a,/b",
    "/a b",
    "/a?x=1",
    "/a/../b",
    "^/a.*$",
    "/a%",
    "/a#b",
    "/a\n/b",
  ]) {
    assert.match(mistakeWith("path", path), /is not one path such as \/api/, path);
  }
});

test("the port may be left out if the service has one TCP target", () => {
  const labels = { "weft.http.host": "shop.example.com" };
  const one = specWith(labels, ["tcp", 8000], ["tcp", 8000], ["udp", 53]);
  assert.equal(httpRouteOf(one)?.port, 8000);
  assert.match(serviceLabelProblems(specWith(labels)).join(), /no TCP port.*weft\.http\.port=80$/);
  const two = specWith(labels, ["tcp", 8000], ["tcp", 9000]);
  assert.match(serviceLabelProblems(two).join(), /several TCP ports.*weft\.http\.port=8000$/);
  assert.equal(routeWith("port", '"8080/tcp"')?.port, 8080);
  for (const port of ["0", "65536", "http", "80:8080", "53/udp"]) {
    assert.match(mistakeWith("port", port), /is not the port/, port);
  }
});

test("TLS is automatic, off, or from a secret whose wrong name is not repeated", () => {
  for (const off of ["off", "False", '"no"']) assert.equal(routeWith("tls", off)?.tls, "off");
  assert.equal(routeWith("tls", "true")?.tls, "auto");
  assert.deepEqual(routeWith("tls", "Shop.pem")?.tls, { secret: "Shop.pem" });
  assert.doesNotMatch(mistakeWith("tls", "-----BEGIN PRIVATE KEY-----"), /^$|BEGIN/);
});

test("a route has the limits of the port that serves it", () => {
  const limits = { "weft.publish.allow": "10.0.0.0/8", "weft.publish.allow.443": "10.1.0.0/16" };
  const labels = { ...SHOP, ...limits, "weft.publish.address": "eth1" };
  assert.deepEqual(httpRouteOf(specWith(labels))?.allow, ["10.1.0.0/16"]);
  assert.deepEqual(httpRouteOf(specWith(labels))?.boundTo, ["eth1"]);
  assert.deepEqual(httpRouteOf(specWith({ ...labels, "weft.http.tls": "off" }))?.allow, [
    "10.0.0.0/8",
  ]);
});

test("labels that cannot have an effect are mistakes", () => {
  assert.match(serviceLabelProblems(specWith({ "weft.http.port": "80" })).join(), /without weft/);
  const spec = specWith(SHOP);
  const taskTemplate = { ...spec.taskTemplate, networks: [{ target: "host" }] };
  assert.match(serviceLabelProblems({ ...spec, taskTemplate }).join(), /in the network host/);
});

test("each label stands for itself, although their names are close", () => {
  for (const name of ["host", "port", "path", "tls"]) {
    assert.equal(meantLabel(`weft.http.${name}`), `weft.http.${name}`);
    assert.equal(meantLabel(`weft.https.${name}`), `weft.http.${name}`);
    assert.equal(meantLabel(`WEFT_HTTP_${name}`), `weft.http.${name}`);
  }
});

test("any text gives a mistake, or a route that nodes accept", async () => {
  const pieces = [
    "a",
    "B",
    "ü",
    "ß",
    "。",
    "*",
    ".",
    "/",
    "%",
    "2f",
    "-",
    " ",
    "\n",
    "#",
    "\ud800",
  ];
  const text = fc.string({ unit: fc.constantFrom(...pieces), maxLength: 8 });
  await fc.assert(
    fc.property(fc.constantFrom("host", "path"), text, (key, value) => {
      const route = routeWith(key, value);
      if (route === undefined) return mistakeWith(key, value).startsWith("label weft.http.");
      return route.hosts.every(isRouteHost) && isRoutePath(route.path ?? "/a");
    }),
    { numRuns: 1_000 },
  );
});

const withLabels = (labels: Record<string, string>) =>
  specWith({
    ...SHOP,
    ...Object.fromEntries(Object.entries(labels).map(([key, text]) => [`weft.http.${key}`, text])),
  });

test("a further route inherits names, port and TLS, but no option", () => {
  const labels = {
    tls: "off",
    auth: "users",
    "api.path": "/api",
    "www.host": "www.test",
    "www.redirect": "Shop.test/",
  };
  const common = { hosts: ["shop.example.com"], port: 80, tls: "off" };
  assert.deepEqual(httpRoutesOf(withLabels(labels)), [
    { ...common, options: { auth: "users" } },
    { ...common, name: "api", path: "/api" },
    { name: "www", hosts: ["www.test"], tls: "off", options: { redirect: "//shop.test" } },
  ]);
});

test("a further route opens a protected service only if it says so", () => {
  const problems = (labels: Record<string, string>) =>
    String(serviceLabelProblems(withLabels(labels)));
  const api = { auth: "users", "api.path": "/api" };
  assert.match(problems(api), /set weft\.http\.api\.auth=users, or .* weft\.http\.api\.auth=off$/);
  const named = { host: "", "a.host": "a.test", "a.auth": "users", "b.host": "b.test" };
  assert.match(problems(named), /^label weft\.http\.b\.auth is missing/);
  for (const labels of [
    { ...api, "api.auth": "off" },
    { ...api, "api.auth": "robots" },
    { auth: "users", "www.host": "www.test", "www.redirect": "shop.test" },
    { "admin.host": "admin.test", "admin.auth": "users", "api.path": "/api" },
  ])
    assert.equal(problems(labels), "");
  assert.equal(httpRoutesOf(withLabels({ ...api, "api.auth": "off" }))[1]?.options, undefined);
});

test("options are read as users write them", () => {
  const options = (key: string, text: string) => httpRouteOf(withLabels({ [key]: text }))?.options;
  for (const text of ["365d,preload", "max-age=31536000; Preload", "true preload"])
    assert.equal(options("hsts", text)?.hsts, "max-age=31536000; preload");
  for (const [text, value] of [
    ['"a", "b"', '"a", "b"'],
    ["a;\r\n  b\n", "a; b"],
    ['"DENY"', "DENY"],
    ["-", ""],
  ] as const)
    assert.deepEqual(options("response-header.path", text), {
      responseHeaders: [{ name: "path", value }],
    });
});

test("an empty request header is removed and needed quotes stay, in an explicit form", () => {
  for (const [name, text, value, stored] of [
    ["X-Webauth-User", "", "", "-"],
    ["X-Webauth-User", ' "" ', "", "-"],
    ["Clear-Site-Data", '"cache"', '"cache"', `'"cache"'`],
    ["ETag", '"-"', "", '"-"'],
    ["X-A", `'"a"'`, '"a"', `'"a"'`],
  ] as const) {
    const typed = withLabels({ [`request-header.${name}`]: text });
    for (const spec of [typed, withStoredLabels(typed)]) {
      assert.deepEqual(httpRouteOf(spec)?.options, { requestHeaders: [{ name, value }] });
      assert.equal(withStoredLabels(spec).labels[`weft.http.request-header.${name}`], stored);
    }
  }
});

test("other empty headers change no route, and get a warning if their route exists", () => {
  for (const [key, warning] of [
    ["response-header.Server", /write weft\.http\.response-header\.Server=-$/],
    ["request-header.Connection", /remove the label$/],
    ["request-header.Host", /remove the label$/],
    ["unused.request-header.X-A", /^$/],
  ] as const) {
    const spec = withStoredLabels(withLabels({ [key]: "" }));
    assert.deepEqual(httpRoutesOf(spec), httpRoutesOf(withLabels({})));
    assert.match(emptyHeaderWarnings(spec.labels, httpRoutesOf(spec)).join(), warning);
  }
});

test("one wrong label leaves the service without any route, and names the cause", () => {
  for (const [labels, problem] of [
    [{ "admin.path": "/admin", "admin.auth": "" }, /admin\.auth: the value is empty/],
    [{ auth: "ada:$apr1$x" }, /^[^$]*not the name of a secret[^$]*$/],
    [{ "admin.auth": "users" }, /two routes of the service have shop\.example\.com/],
    [{ redirect: "https://shop.example.com" }, /redirect to itself/],
    [{ redirect: "https://a.test/$1" }, /not a target/],
    [{ strip: "true" }, /without weft\.http\.path/],
    [{ "request-header": "X-A: b" }, /must end with a header's name/],
    [{ "request-header.Content-Length": "0" }, /only the proxy/],
    [{ "response-header.A": "a\rb" }, /control character/],
    [{ "response-header.A": "a".repeat(9_000) }, /8192 bytes/],
  ] as const) {
    assert.match(serviceLabelProblems(withLabels(labels)).join(), problem);
    assert.deepEqual(httpRoutesOf(withLabels(labels)), []);
  }
  assert.match(serviceLabelProblems(withLabels({ "admin.auht": "users" })).join(), /auht/);
});

test("any text in an option gives either routes or a problem", async () => {
  const keys = fc.constantFrom("redirect", "hsts", "auth", "compress", "request-header.A");
  await fc.assert(
    fc.property(keys, fc.oneof(fc.string({ unit: "binary" }), fc.webUrl()), (key, text) => {
      const spec = withLabels({ [key]: text });
      return httpRoutesOf(spec).length + serviceLabelProblems(spec).length === 1;
    }),
  );
});
