import assert from "node:assert/strict";
import { test } from "node:test";
import type { Labels, Service, ServiceSpec } from "../../../shared/cluster/objects.ts";
import { makeNetwork, makePort, makeService } from "../../../shared/cluster/testing/factories.ts";
import { findService } from "../../store/queries/finders.ts";
import { createMemoryStore } from "../../store/testing/memory-store.ts";
import { createService, rollBackService, updateService } from "./service-writes.ts";

const now = new Date(0).toISOString();

function routed(name: string, host: string, labels: Labels = {}): ServiceSpec {
  const route = { "weft.http.host": host, "weft.http.port": "80", ...labels };
  return makeService({ name, spec: { labels: route } }).spec;
}

function publishing(name: string, publishedPort: number): ServiceSpec {
  return makeService({ name, ports: [makePort({ publishedPort })] }).spec;
}

async function cluster(...stored: Service[]) {
  const store = createMemoryStore();
  const network = makeNetwork();
  await store.update((tx) => {
    tx.put("network", { ...network, spec: { ...network.spec, ingress: true } });
    for (const service of stored) tx.put("service", service);
  });
  const change = (reference: string) => {
    const services = store.view().list("service");
    const version = services.find(({ spec }) => spec.name === reference)?.version.index ?? 0;
    return { reference, version, now, registryAuthFrom: "spec" } as const;
  };
  return {
    store,
    create: (spec: ServiceSpec) => store.update((tx) => createService(tx, { spec, now })),
    update: (spec: ServiceSpec) =>
      store.update((tx) => updateService(tx, { ...change(spec.name), spec })),
    rollBack: (name: string) => store.update((tx) => rollBackService(tx, change(name))),
  };
}

test("only one service gets a name and path, in any spelling", async () => {
  const { create } = await cluster();
  await create(routed("shop", "a.example,bücher.example"));
  await assert.rejects(
    create(routed("copy", "b.example, XN--BCHER-KVA.example.", { "weft.http.path": "/" })),
    /xn--bcher-kva\.example is already in use by service 'shop'/,
  );
  await create(routed("api", "a.example", { "weft.http.path": "/api" }));
  await create(routed("rest", "*.example"));
  await assert.rejects(create(routed("copy", "a.example", { "weft.http.path": "api/" })), /'api'/);
});

test("one of two concurrent requests gets the name", async () => {
  const { create } = await cluster();
  const results = await Promise.allSettled(["a", "b"].map((n) => create(routed(n, "a.example"))));
  assert.deepEqual(results.map(({ status }) => status).sort(), ["fulfilled", "rejected"]);
});

test("a rollback does not take a name back from another service", async () => {
  const { create, update, rollBack } = await cluster();
  await create(routed("shop", "a.example"));
  await update(routed("shop", "b.example"));
  await create(routed("next", "a.example"));
  await assert.rejects(rollBack("shop"), /a\.example is already in use by service 'next'/);
});

test("a name stays with an update that may roll back by itself", async () => {
  const previousSpec = routed("shop", "a.example");
  const updating = (failureAction: "rollback" | "pause", state: "updating" | "completed") =>
    makeService({
      spec: { ...routed("shop", "b.example"), updateConfig: { parallelism: 1, failureAction } },
      previousSpec,
      updateStatus: { state, message: "" },
    });
  const take = async (other: Service) => (await cluster(other)).create(routed("next", "a.example"));
  await assert.rejects(take(updating("rollback", "updating")), /returns to service 'shop'/);
  await take(updating("rollback", "completed"));
  await take(updating("pause", "updating"));
});

test("stored services with the same name stay updatable", async () => {
  const stored = ["a", "b"].map((name) => makeService({ spec: routed(name, "a.example") }));
  const { store, update } = await cluster(...stored);
  await update(routed("a", "a.example,b.example"));
  const { labels } = findService(store.view(), "a").spec;
  assert.equal(labels["weft.http.host"], "a.example,b.example");
});

test("a service keeps port 80 or 443, and gets none that a route needs", async () => {
  const { create, update } = await cluster();
  await create(publishing("traefik", 80));
  await create(routed("plain", "a.example", { "weft.http.tls": "off" }));
  await update({ ...publishing("traefik", 80), labels: { changed: "yes" } });
  await update(publishing("traefik", 443));
  await assert.rejects(create(publishing("late", 80)), /port '80' is already in use by the proxy/);
});

test("a name with HTTPS does not change to a secret that has no certificate", async () => {
  const { create, update } = await cluster();
  const mistyped = { "weft.http.tls": "nosuch" };
  await create(routed("shop", "a.example"));
  await assert.rejects(update(routed("shop", "a.example", mistyped)), /nosuch does not exist/);
  // A new service has no clients to lose, and stays updatable.
  await create(routed("wiki", "b.example", mistyped));
  await update(routed("wiki", "b.example,c.example", mistyped));
});

test("a new default service may publish the proxy's ports until it hands them over", async () => {
  const { create, update } = await cluster();
  const traefik = (port: number) => ({
    ...publishing("traefik", port),
    labels: { "weft.http.default": "80,443" },
  });
  await create(traefik(80));
  await update(traefik(8080));
  await assert.rejects(update(traefik(80)), /label weft\.http\.default of service 'traefik'/);
  const serving = await cluster(makeService({ spec: routed("shop", "a.example") }));
  await assert.rejects(serving.create(traefik(80)), /label weft\.http\.host of service 'shop'/);
});
