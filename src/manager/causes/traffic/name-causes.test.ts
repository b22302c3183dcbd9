import assert from "node:assert/strict";
import { it } from "node:test";
import type { Service } from "../../../shared/cluster/objects.ts";
import { makeNetwork, makeService } from "../../../shared/cluster/testing/factories.ts";
import { createMemoryStore } from "../../store/testing/memory-store.ts";
import { diagnoser } from "../diagnosis.ts";

const labelsOf = (name: string) =>
  name.includes("_") ? { "com.docker.stack.namespace": name.split("_")[0] ?? "" } : {};

/** As a stack has it: `shop_db` is also called `db`. */
function service(name: string, targets: readonly string[], env: readonly string[] = []): Service {
  const networks = targets.map((target) => ({ target, aliases: name.split("_").slice(1) }));
  const task = { containerSpec: { image: "app", env }, networks };
  const made = makeService({ id: name, name, task });
  return { ...made, spec: { ...made.spec, labels: labelsOf(name) } };
}

async function remarksOf(asking: Service, ...others: readonly Service[]) {
  const store = createMemoryStore();
  await store.update((tx) => {
    for (const id of ["data", "proxy", "shop_default"]) {
      const spec = { ...makeNetwork().spec, name: id, ingress: false, labels: labelsOf(id) };
      tx.put("network", makeNetwork({ id, spec }));
    }
    for (const one of [asking, ...others]) tx.put("service", one);
  });
  const { remarks } = diagnoser(store.view(), 0)(asking);
  return remarks.filter((remark) => remark.startsWith("the name "));
}

const APP = service("shop_app", ["shop_default", "proxy", "data"]);
const BLOG_DB = service("blog_db", ["proxy"]);
const WIKI_DB = service("wiki_db", ["data"]);

it("a name in two foreign networks gets a remark with the service that it leads to", async () => {
  assert.deepEqual(await remarksOf(APP, BLOG_DB, WIKI_DB), [
    "the name db is ambiguous: it leads to wiki_db in the network data, and not to blog_db",
  ]);
});

it("a name gets no remark if the own stack has it, or if only one service is in reach", async () => {
  for (const own of [service("shop_db", ["proxy"]), service("db", ["shop_default"])])
    assert.deepEqual(await remarksOf(APP, BLOG_DB, WIKI_DB, own), []);
  assert.deepEqual(await remarksOf(service("shop_app", ["proxy"]), BLOG_DB, WIKI_DB), []);
  const inBoth = service("blog_db", ["proxy", "data"]);
  assert.deepEqual(await remarksOf(APP, inBoth, service("wiki_db", [])), []);
});

it("a name of two services in one network gets a remark if the settings use it", async () => {
  const both = [BLOG_DB, service("wiki_db", ["proxy"])];
  assert.deepEqual(await remarksOf(APP, ...both), []);
  assert.deepEqual(await remarksOf(service("shop_app", ["proxy"], ["DB_HOST=db"]), ...both), [
    "the name db is ambiguous: it leads to blog_db, wiki_db in the network proxy",
  ]);
});
