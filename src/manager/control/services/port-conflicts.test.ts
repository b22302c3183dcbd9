import assert from "node:assert/strict";
import { test } from "node:test";
import type { Labels, PortConfig, Service, ServiceSpec } from "../../../shared/cluster/objects.ts";
import { SHARERS_MAX } from "../../../shared/cluster/ports/shared-ports.ts";
import { makeNetwork, makePort, makeService } from "../../../shared/cluster/testing/factories.ts";
import { createMemoryStore } from "../../store/testing/memory-store.ts";
import { createService, rollBackService, updateService } from "./service-writes.ts";

const now = new Date(0).toISOString();
const [ADDRESS, FLOATING] = ["weft.publish.address", "weft.publish.floating"];

function dns(name: string, labels: Labels, port: Partial<PortConfig> = {}): ServiceSpec {
  const ports = [makePort({ protocol: "udp", publishedPort: 53, ...port })];
  return { ...makeService({ name, ports }).spec, labels };
}

const at = (name: string, addresses: string) => dns(name, { [ADDRESS]: addresses });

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

test("services share a port at different addresses, networks and floating addresses", async () => {
  const { create } = await cluster();
  await create(dns("inner", { [ADDRESS]: "192.168.7.50", [FLOATING]: "192.168.7.50" }));
  await create(dns("outer", { [ADDRESS]: "192.168.7.51", [FLOATING]: "192.168.7.51,fd07::51" }));
  await create(dns("lan", { [ADDRESS]: "eth0", [`${ADDRESS}.53`]: "172.16.0.0/12,fd08::/64" }));
  for (const [labels, reason] of [
    [
      { [ADDRESS]: "192.168.7.0/24" },
      /'(inner|outer)' .* both would answer at 192\.168\.7\.5[01]\./,
    ],
    [{ [ADDRESS]: "172.17.0.0/16" }, /'lan' .* both would answer at 172\.17\.0\.0\/16/],
    [{ [ADDRESS]: "FD07:0::51" }, /'outer' .* both would answer at fd07::51/],
    [{ [ADDRESS]: "::" }, /both would answer at fd0/],
    [{ [ADDRESS]: "127.0.0.1", [FLOATING]: "192.168.7.50" }, /'inner' .* at 192\.168\.7\.50/],
    [{ [ADDRESS]: "0.0.0.0" }, /limit service 'next'/],
    [{ [ADDRESS]: "192.168.7.52,eth1" }, /limit service 'next'/],
    [{ [`${ADDRESS}.54`]: "192.168.7.52" }, /limit service 'next'/],
    [{ [FLOATING]: "192.168.7.52" }, /limit service 'next'/],
    [{}, /limit service 'next'/],
  ] as const)
    await assert.rejects(create(dns("next", labels)), reason);
});

test("a service without addresses keeps its port, and Docker's text stays as it is", async () => {
  const { create } = await cluster();
  await create(dns("first", {}));
  await assert.rejects(create(dns("next", {})), /by service 'first' \(\w+\) as an ingress port$/);
  await assert.rejects(create(at("next", "192.168.7.51")), /limit service 'first'/);
});

test("neither an update nor a rollback makes the addresses overlap", async () => {
  const { create, update, rollBack } = await cluster();
  await create(dns("inner", {}));
  await update(at("inner", "192.168.7.50"));
  await create(at("outer", "192.168.7.51"));
  await assert.rejects(rollBack("inner"), /port '53' is already in use by service 'outer'/);
  await assert.rejects(update(dns("outer", {})), /limit service 'outer'/);
  await assert.rejects(update(at("inner", "192.168.7.50/31")), /answer at 192\.168\.7\.51/);
  await update(at("outer", "192.168.7.52"));
  await rollBack("outer");
});

test("addresses stay with an update that may roll back by itself", async () => {
  const updating = (state: "updating" | "completed") =>
    makeService({
      spec: {
        ...at("inner", "192.168.7.50"),
        updateConfig: { parallelism: 1, failureAction: "rollback" },
      },
      previousSpec: dns("inner", {}),
      updateStatus: { state, message: "" },
    });
  const share = async (other: Service) =>
    (await cluster(other)).create(at("outer", "192.168.7.51"));
  await assert.rejects(share(updating("updating")), /if its update is rolled back/);
  await share(updating("completed"));
});

test("ports in host mode and those that the cluster has chosen are not shared", async () => {
  const { publishedPort: _none, ...unnamed } = makePort({ protocol: "udp" });
  const spec = { mode: "vip", ports: [unnamed] } as const;
  const { create } = await cluster(
    makeService({
      spec: { ...at("dynamic", "192.168.7.49"), endpointSpec: spec },
      endpoint: { spec, ports: [{ ...unnamed, publishedPort: 30_000 }], virtualIPs: [] },
    }),
  );
  const labels = { [ADDRESS]: "192.168.7.51" };
  await assert.rejects(create(dns("next", labels, { publishedPort: 30_000 })), /has chosen/);
  await create(at("inner", "192.168.7.50"));
  await assert.rejects(create(dns("next", labels, { publishMode: "host" })), /in host mode/);
});

test("the services of a port are limited", async () => {
  const { create } = await cluster();
  for (let n = 1; n < SHARERS_MAX; n++) await create(at(`s${n}`, `192.168.7.${n}`));
  await create(at("last", "192.168.7.100"));
  await assert.rejects(create(at("next", "192.168.7.101")), /64 services can share a port/);
});

test("the kernel's elements for shared ports are limited, whichever service comes first", async () => {
  const ports = [1, 2, 3, 4].map((publishedPort) => makePort({ publishedPort }));
  const ranged = (spec: ServiceSpec) => ({
    ...spec,
    endpointSpec: { mode: "vip", ports } as const,
  });
  const many = Array.from({ length: 250 }, (_, n) => `172.16.0.${n}`).join();
  const wide = ranged(dns("wide", { [ADDRESS]: many, "weft.publish.allow": many }));
  const narrow = ranged(at("narrow", "192.168.7.1"));
  for (const [first, second] of [
    [wide, narrow],
    [narrow, wide],
  ] as const) {
    const { create } = await cluster();
    await create(first);
    await assert.rejects(create(second), /'wide' would have 250000 combinations/);
  }
});
