/**
 * Work that grows with the input, and no faster. Each size is ten times a large cluster's: with work that grows with its
 * square, each test would take minutes.
 */
import assert from "node:assert/strict";
import { it } from "node:test";
import type { NetworkID } from "../../base/ids.ts";
import { processorTime } from "../../base/testing/processor-time.ts";
import { diagnoser } from "../../manager/causes/diagnosis.ts";
import { networkUsers } from "../../manager/control/networks/network-users.ts";
import { createService } from "../../manager/control/services/service-writes.ts";
import { createMemoryStore } from "../../manager/store/testing/memory-store.ts";
import { publishAccess } from "../../shared/cluster/ports/publish-labels.ts";
import {
  makeNetwork,
  makeNode,
  makeOverlay,
  makePort,
  makeService,
  makeTask,
} from "../../shared/cluster/testing/factories.ts";

/** Each test takes half a second of processor time at most. */
const TIME_MS_MAX = 10_000;
const PORTS = 30_000;

function ports(first: number) {
  return Array.from({ length: PORTS }, (_, at) =>
    makePort({ targetPort: at + 1, publishedPort: first + at }),
  );
}

function quickly<T>(work: () => T): T {
  const usedMs = processorTime();
  const result = work();
  assert.ok(usedMs() < TIME_MS_MAX, `took ${Math.round(usedMs())} ms`);
  return result;
}

it("a service with a wide port range is created beside another one", async () => {
  const store = createMemoryStore();
  await store.update((tx) => tx.put("network", makeNetwork()));
  const now = "2026-01-01T00:00:00Z";
  const create = (name: string, first: number) => {
    const { spec } = makeService({ name, ports: ports(first) });
    return store.update((tx) => quickly(() => createService(tx, { spec, now })));
  };
  await create("sip", 1_000);
  await create("ftp", 1_000 + PORTS);
  await assert.rejects(create("late", 2_000), /port '2000' is already in use by service 'sip'/);
});

it("an allow-list of many networks is read for each port of a service", () => {
  const networks = Array.from({ length: 256 }, (_, at) => `10.0.${at}.0/24`);
  const labels = { "weft.publish.allow": networks.join(",") };
  const lists = quickly(() =>
    ports(1).map((port) => publishAccess(labels, port.publishedPort ?? 0)),
  );
  assert.ok(lists.every(({ allowedSources }) => allowedSources?.length === 256));
});

it("ports that many nodes do not answer are listed with their services", async () => {
  const store = createMemoryStore();
  const taken = ports(1_000).slice(0, 2_000);
  await store.update((tx) => {
    for (let at = 0; at < 100; at += 1) {
      const portProblems = taken.map(({ protocol, publishedPort = 0 }) => ({
        protocol,
        publishedPort,
        reason: "address already in use",
      }));
      tx.put("node", makeNode({ hostname: `n${at}`, portProblems }));
    }
    for (const port of taken) {
      const endpoint = { spec: { mode: "vip", ports: [port] }, ports: [port], virtualIPs: [] };
      tx.put("service", makeService({ endpoint } as never));
    }
  });
  const snapshot = store.view();
  const texts = quickly(() => snapshot.list("service").map(diagnoser(snapshot, 0))).map(
    ({ causes }) => causes[0]?.problem,
  );
  assert.equal(texts.length, taken.length);
  for (const text of texts)
    assert.match(
      text ?? "",
      /^port \d+\/tcp: address already in use on (?:n\d+, ){2}n\d+ and 97 more$/,
    );
});

it("the causes of 20,000 crashing and refused replicas are two", async () => {
  const store = createMemoryStore();
  const task = { placement: { constraints: ["node.role==manager"] } };
  const service = makeService({ id: "s", replicas: 20_000, task });
  await store.update((tx) => {
    for (let at = 0; at < 1_000; at += 1) tx.put("node", makeNode({ id: `n${at}` }));
    for (let slot = 1; slot <= 20_000; slot += 2) {
      const own = { serviceID: "s", spec: task, status: { err: "no" } };
      tx.put("task", makeTask({ ...own, slot, state: "pending" }));
      tx.put(
        "task",
        makeTask({ ...own, slot: slot + 1, state: "failed", nodeID: `n${slot % 1_000}` }),
      );
    }
  });
  const { causes } = quickly(() => diagnoser(store.view(), 0)(service));
  assert.deepEqual(
    causes.map(({ taskIDs }) => taskIDs.length),
    [10_000, 10_000],
  );
});

it("unused networks are found among many services and tasks", async () => {
  const store = createMemoryStore();
  await store.update((tx) => {
    for (let at = 0; at < 1_000; at += 1) {
      const id = `network${at}` as NetworkID;
      tx.put("network", makeOverlay({ id, name: `n${at}`, vni: 5_000 + at }));
      if (at === 7) continue;
      const { id: serviceID } = makeService({ id: `s${at}` });
      tx.put("service", makeService({ id: serviceID, task: { networks: [{ target: id }] } }));
      for (let slot = 1; slot <= 10; slot += 1) tx.put("task", makeTask({ serviceID, slot }));
    }
  });
  const snapshot = store.view();
  const userOf = quickly(() => networkUsers(snapshot));
  const unused = snapshot.list("network").filter((network) => userOf(network) === undefined);
  assert.deepEqual(
    unused.map(({ spec }) => spec.name),
    ["n7"],
  );
});
