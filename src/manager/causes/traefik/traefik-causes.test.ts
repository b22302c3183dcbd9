import assert from "node:assert/strict";
import { test } from "node:test";
import type { ContainerSpec, Labels, Service } from "../../../shared/cluster/objects.ts";
import { makeNetwork, makeService } from "../../../shared/cluster/testing/factories.ts";
import { createMemoryStore } from "../../store/testing/memory-store.ts";
import { traefikCauses } from "./traefik-causes.ts";

const HOST = "Host(`shop.a.test`)";
const API = `${HOST} && PathPrefix(\`/api/\`)`;
const MOVED = { "weft.http.host": "shop.a.test", "weft.http.port": "80" };

/** Keys that begin with a dot belong to the service's router. */
function site(name: string, rule: string, more: Labels = {}): Service {
  const all = {
    ".rule": rule,
    [`traefik.http.services.${name}.loadBalancer.server.port`]: "80",
    ...more,
  };
  const entries = Object.entries(all).map(([key, value]) => [
    key.replace(/^\./, `traefik.http.routers.${name}.`),
    value,
  ]);
  return makeService({ id: name, name, spec: { labels: Object.fromEntries(entries) } });
}

function traefik(start: Partial<ContainerSpec> = {}, labels: Labels = {}): Service {
  const taskTemplate = { containerSpec: { image: "traefik", ...start }, forceUpdate: 0 };
  return makeService({
    id: "edge",
    spec: { labels: { "weft.http.default": "80,443", ...labels }, taskTemplate },
  });
}

/** The causes of the first service, one in each line. */
async function warnings(service: Service, ...others: readonly Service[]): Promise<string> {
  const store = createMemoryStore();
  await store.update((tx) => {
    tx.put(
      "network",
      makeNetwork({ ipam: { driver: "default", config: [{ subnet: "10.254.0.0/16" }] } }),
    );
    for (const each of [service, ...others]) tx.put("service", each);
  });
  return traefikCauses(store.view(), service)
    .map(({ problem, fix }) => `${problem}. ${fix}`)
    .join("\n");
}

const shop = site("shop", HOST, MOVED);

test("both services report a path or a name that a route takes from another one", async () => {
  const taken =
    /^requests for shop\.a\.test\/api go to service shop, but .* for service orders\. .*$/;
  assert.match(await warnings(shop, site("orders", API), traefik()), taken);
  assert.match(await warnings(site("orders", API), shop, traefik()), taken);
  assert.match(
    await warnings(shop, site("orders", "PathRegexp(`^/api`)", { ".priority": "99" }), traefik()),
    taken,
  );
  const wildcard = site("rest", "", { ...MOVED, "weft.http.host": "*.a.test" });
  assert.match(
    await warnings(wildcard, site("shop", HOST), traefik()),
    /shop\.a\.test go to service rest/,
  );
});

test("routers that lose no request cause no warning", async () => {
  const edge = traefik({ args: ["--entryPoints.admin.address", ":8080"] });
  const orders = site("orders", API, { ...MOVED, "weft.http.path": "/api" });
  for (const other of [
    orders,
    site("orders", API, { "traefik.enable": "false" }),
    site("orders", API, { ".priority": "1" }),
    site("orders", API, { ".entryPoints": "admin" }),
    site("orders", API, { ".service": "shop@swarm" }),
    site("orders", "Host(`b.test`) && PathPrefix(`/api`)"),
    site("errors", "HostRegexp(`{any_host:.+}`)"),
  ])
    assert.equal(await warnings(shop, other, edge), "");
  assert.equal(await warnings(orders, site("shop", HOST), edge), "");
  assert.equal(await warnings(shop, site("orders", API)), "", "without a default service");
  const selective = traefik({ env: ["TRAEFIK_PROVIDERS_DOCKER_EXPOSEDBYDEFAULT=false"] });
  assert.equal(await warnings(shop, site("orders", API), selective), "");
});

test("a dropped middleware names the label that ends its warning", async () => {
  for (const [setting, key, value] of [
    ["ipWhiteList.sourceRange", "weft.publish.allow", "10.0.0.0/8"],
    ["ipallowlist.sourcerange", "weft.publish.allow", "10.0.0.0/8"],
    ["basicauth.users", "weft.http.auth", "users"],
    ["stripprefix.prefixes", "weft.http.strip", "true"],
    ["compress", "weft.http.compress", "true"],
    ["headers.customRequestHeaders.X-User", "weft.http.request-header.x-user", ""],
    ["headers.frameDeny", "weft.http.response-header.x-frame-options", "DENY"],
    ["headers.stsSeconds", "weft.http.hsts", "true"],
  ] as const) {
    const edge = traefik(
      {},
      {
        "traefik.http.middlewares.all.chain.middlewares": "all, tls,Own@docker",
        "traefik.http.middlewares.tls.redirectscheme.scheme": "https",
        [`traefik.http.middlewares.Own.${setting}`]: "hidden",
      },
    );
    const labels = { ...MOVED, "weft.http.path": "/api", ".middlewares": "all@swarm" };
    const text = await warnings(site("shop", API, labels), edge);
    assert.match(text, new RegExp(`^.* skip the middleware own .* Set ${key}\\. .*$`));
    assert.doesNotMatch(text, /hidden/);
    assert.equal(await warnings(site("shop", API, { ...labels, [key]: value }), edge), "");
  }
});

test("middlewares of entry points, from files and without a substitute are reported", async () => {
  const edge = traefik(
    { args: ["--entrypoints.web.http.middlewares=sso,vpn@file"] },
    { "traefik.http.middlewares.sso.forwardauth.address": "http://sso" },
  );
  assert.match(
    await warnings(shop, edge),
    /sso \(forwardauth\).* No label replaces it.*\n.*vpn@file/,
  );
});

test("a route that differs from its service's own routers is reported", async () => {
  const second = {
    "traefik.http.routers.ws.rule": API,
    "traefik.http.routers.ws.service": "ws",
    "traefik.http.services.ws.loadbalancer.server.port": "3012",
  };
  for (const [rule, labels, expected] of [
    [
      `${HOST} && !PathPrefix(\`/admin\`)`,
      {},
      /^requests for shop\.a\.test\/admin are open to all/,
    ],
    [`${HOST} && ClientIP(\`10.0.0.0/8\`)`, {}, /are open to all/],
    [`${HOST} && ClientIP(\`10.0.0.0/8\`)`, { "weft.publish.allow": "10.0.0.0/8" }, /^$/],
    [API, {}, /^requests for shop\.a\.test are open to all/],
    [HOST, second, /^requests for shop\.a\.test\/api go to port 80, but .* port 3012.*$/],
    [HOST, { ...second, "weft.http.ws.path": "/api", "weft.http.ws.port": "3012" }, /^$/],
    [
      HOST,
      { "weft.http.admin.path": "/admin", "weft.http.admin.auth": "users" },
      /admin can bypass/,
    ],
  ] as const)
    assert.match(await warnings(site("shop", rule, { ...MOVED, ...labels }), traefik()), expected);
});

test("Traefik has to trust the whole ingress subnet", async () => {
  const trusting = (networks: string) =>
    warnings(
      traefik({
        args: [
          "--entrypoints.web.address=:80",
          `--entrypoints.web.proxyProtocol.trustedIPs=${networks}`,
        ],
      }),
    );
  for (const wrong of ["10.255.0.0/16", "10.254.0.0/24", "::/0,x/1,10.254.0.0/"])
    assert.match(
      await trusting(wrong),
      /does not trust the ingress subnet 10\.254\.0\.0\/16 at web/,
    );
  for (const right of ["10.254.0.0/16", "127.0.0.1/32, 10.0.0.0/8"])
    assert.equal(await trusting(right), "");
});
