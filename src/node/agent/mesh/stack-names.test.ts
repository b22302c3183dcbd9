/** The names that a task of the stack `shop` gets, from the mesh to the keeper's answer. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { present } from "../../../base/data/defined.ts";
import { seededRandom } from "../../../base/testing/seeded-random.ts";
import type { EndpointState, MeshService } from "../../../shared/mesh/mesh.ts";
import { inSearchOrder, lookUp } from "../../keeper/dns/lookup.ts";
import { NameIndex } from "../../keeper/dns/name-index.ts";
import { decodeGroup } from "../../keeper/dns/name-sets.ts";
import { networkNames } from "./answered-names.ts";

const stackIn = (name: string) => present({ stack: /^(\w+)_/.exec(name)?.[1] });

/** It has the virtual IP 10.0.0.AT, and its task has 10.0.1.AT. */
function service(serviceName: string, at: number, state: EndpointState | "none" = "live") {
  const task = { taskID: `t${at}`, address: `10.0.1.${at}`, nodeIndex: 1 };
  return {
    serviceID: serviceName,
    serviceName,
    ports: [],
    aliases: serviceName.split("_").slice(1),
    virtualIPs: [`10.0.0.${at}`],
    endpoints: state === "none" ? [] : [{ ...task, state }],
    ...stackIn(serviceName),
  } satisfies MeshService;
}

function indexOf(name: string, services: readonly MeshService[]): NameIndex {
  const config = { networkID: name, name, vni: 4097, subnets: [], internal: false };
  const set = networkNames({
    kind: "overlay",
    ...config,
    ...stackIn(name),
    services,
    containers: [],
  });
  const index = new NameIndex(set);
  index.change({ put: set.groups.map(decodeGroup), remove: [] });
  return index;
}

function ask(name: string, networks: Record<string, readonly MeshService[]>, type = "A") {
  const stack = "shop";
  const all = Object.entries(networks).map(([network, services]) => indexOf(network, services));
  const scope = { sets: inSearchOrder(all, stack), zone: false, stack };
  const lookup = lookUp(scope, { name, type }, seededRandom(1));
  assert.ok(lookup.kind === "data");
  return lookup.answers.map(({ data }) => (typeof data === "string" ? data : data.target));
}

const [OWN, BLOG, WIKI] = [service("shop_db", 1), service("blog_db", 2), service("wiki_db", 3)];

test("a name leads to the own stack's service, in whichever network it is", () => {
  for (const networks of [
    { proxy: [BLOG], shop_default: [OWN] },
    { proxy: [BLOG, OWN] },
    { alpha: [BLOG], zeta: [OWN] },
    { shop_default: [BLOG], zeta: [OWN] },
  ]) {
    assert.deepEqual(ask("db", networks), ["10.0.0.1"]);
    assert.deepEqual(ask("tasks.db", networks), ["10.0.1.1"]);
    assert.match(ask("_5432._tcp.db", networks, "SRV").join(), /^shop_db\.\w+$/);
    assert.deepEqual(ask("blog_db", networks), ["10.0.0.2"]);
  }
});

test("the own service keeps its names without a ready task", () => {
  for (const state of ["none", "starting", "draining"] as const) {
    const idle = service("shop_db", 1, state);
    const networks = { proxy: [BLOG], shop_default: [idle] };
    assert.deepEqual(ask("db", networks), ["10.0.0.1"]);
    assert.deepEqual(ask("tasks.db", networks), []);
    assert.deepEqual(ask("db", { ...networks, shop_default: [{ ...idle, virtualIPs: [] }] }), []);
  }
});

test("other names are searched in the own stack's networks, and then by the alphabet", () => {
  assert.deepEqual(ask("db", { proxy: [BLOG], shop_default: [service("db", 4)] }), ["10.0.0.4"]);
  assert.deepEqual(ask("db", { proxy: [BLOG], data: [WIKI], shop_default: [] }), ["10.0.0.3"]);
  assert.deepEqual(ask("db.proxy", { proxy: [BLOG], shop_default: [OWN] }), ["10.0.0.2"]);
});

test("a task belongs to its stack in every state, until another task has its address", () => {
  for (const state of ["starting", "live", "draining"] as const)
    assert.equal(indexOf("proxy", [service("shop_app", 9, state)]).stackAt("10.0.1.9"), "shop");
  const index = indexOf("proxy", [service("shop_app", 9)]);
  const put = indexOf("proxy", [service("blog_app", 9), service("shop_app", 9, "none")]).groups;
  index.change({ put, remove: [] });
  assert.equal(index.stackAt("10.0.1.9"), "blog");
  index.change({ put: [], remove: ["blog_app"] });
  assert.equal(index.stackAt("10.0.1.9"), undefined);
});
