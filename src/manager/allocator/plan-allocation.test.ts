import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import type { NetworkID } from "../../base/ids.ts";
import type { DockerNodeState, EndpointSpec, PortConfig } from "../../shared/cluster/objects.ts";
import { isTaskDirty } from "../../shared/cluster/tasks/task-dirty.ts";
import { hasEnded } from "../../shared/cluster/tasks/task-lifecycle.ts";
import {
  makeAttachment,
  makeNetwork,
  makeNode,
  makeOverlay,
  makePort,
  makeService,
  makeTask,
} from "../../shared/cluster/testing/factories.ts";
import { fixedHostPortsOf } from "../scheduler/node-info.ts";
import type { Snapshot, Store } from "../store/store.ts";
import { createMemoryStore } from "../store/testing/memory-store.ts";
import { type AllocationCursors, type AllocationPlan, planAllocation } from "./plan-allocation.ts";
import { portKey, Usage } from "./usage.ts";

const NOW = "2026-01-01T00:00:00.000Z";

/** A store to which the plan is applied after each change, as in the allocator's loop. */
class Cluster {
  readonly store: Store = createMemoryStore();
  readonly #usage = new Usage();
  cursors: AllocationCursors = {};
  plan: AllocationPlan | undefined;

  async change(write: Parameters<Store["update"]>[0]): Promise<Snapshot> {
    await this.store.update(write);
    await this.store.update((tx) => {
      this.#usage.follow(tx);
      this.plan = planAllocation(tx, this.#usage, this.cursors, NOW);
      const again = planAllocation(tx, this.#usage, this.cursors, NOW);
      assert.deepEqual(again, this.plan, "a plan changes none of its inputs");
      this.#usage.advance(this.plan.progress);
      for (const service of this.plan.services) tx.put("service", service);
      for (const node of this.plan.nodes) tx.put("node", node);
      for (const task of this.plan.tasks) tx.put("task", task);
      for (const attachment of this.plan.attachments) tx.put("attachment", attachment);
      this.cursors = this.plan.cursors;
    });
    this.#checkUsage();
    return this.store.view();
  }
  /** The record that is kept from pass to pass equals a new one. */
  #checkUsage(): void {
    const [kept, read] = [this.#usage, new Usage()];
    for (const usage of [kept, read]) usage.follow(this.store.view());
    for (const { id } of this.store.view().list("network")) {
      assert.deepEqual(kept.addressesIn(id), read.addressesIn(id));
    }
    for (const { endpoint } of this.store.view().list("service")) {
      for (const port of endpoint?.ports ?? []) {
        const key = portKey(port, port.publishedPort);
        assert.deepEqual(new Set(kept.publishersOf(key)), new Set(read.publishersOf(key)));
        assert.equal(kept.isAvoided(key), read.isAvoided(key));
      }
    }
    assert.deepEqual(kept.backlog.newTasks, read.backlog.newTasks);
    assert.deepEqual(new Set(kept.backlog.waitingTasks), read.backlog.waitingTasks);
  }

  ports(serviceID: string): (number | undefined)[] | undefined {
    const endpoint = this.store.view().get("service", serviceID)?.endpoint;
    return endpoint?.ports.map(({ publishedPort }) => publishedPort);
  }
}

function unpublished(init: Partial<PortConfig> = {}): PortConfig {
  const { publishedPort: _publishedPort, ...port } = makePort(init);
  return port;
}

function vip(ports: readonly PortConfig[]): { readonly endpointSpec: EndpointSpec } {
  return { endpointSpec: { mode: "vip", ports } };
}

const DNSRR: EndpointSpec = { mode: "dnsrr", ports: [] };

const newTask = (id: string, serviceID: string) => makeTask({ id, serviceID, state: "new" });

test("a task whose network was removed waits, with the network's name", async () => {
  const cluster = new Cluster();
  await cluster.change((tx) => {
    const task = { networks: [{ target: "gone" }] };
    const service = makeService({ id: "s", task });
    tx.put("service", service);
    tx.put("task", { ...newTask("t", "s"), spec: service.spec.taskTemplate });
  });
  const { state, err } = cluster.store.view().get("task", "t")?.status ?? {};
  assert.deepEqual([state, err], ["new", "network gone not found"]);
});

test("dynamic ports start at 30000 for each protocol, and a released port is not the next one", async () => {
  const cluster = new Cluster();
  await cluster.change((tx) => {
    tx.put("network", makeNetwork());
    tx.put(
      "service",
      makeService({ id: "a", ports: [unpublished(), unpublished({ targetPort: 81 })] }),
    );
  });
  await cluster.change((tx) =>
    tx.put("service", makeService({ id: "b", ports: [unpublished({ protocol: "udp" })] })),
  );
  assert.deepEqual(cluster.ports("a"), [30_000, 30_001]);
  assert.deepEqual(cluster.ports("b"), [30_000]);
  await cluster.change((tx) => tx.delete("service", "a"));
  await cluster.change((tx) => tx.put("service", makeService({ id: "c", ports: [unpublished()] })));
  assert.deepEqual(cluster.ports("c"), [30_002]);
});

test("a dynamic port stays over updates, and is never taken from another service", async () => {
  const cluster = new Cluster();
  await cluster.change((tx) => {
    tx.put("network", makeNetwork());
    tx.put("service", makeService({ id: "x", ports: [makePort({ publishedPort: 30_000 })] }));
    tx.put(
      "service",
      makeService({ id: "h", ports: [makePort({ publishedPort: 30_001, publishMode: "host" })] }),
    );
    tx.put("service", makeService({ id: "a", ports: [unpublished()] }));
  });
  assert.deepEqual(cluster.ports("a"), [30_002]);
  const service = cluster.store.view().get("service", "a");
  assert.ok(service?.endpoint);
  await cluster.change((tx) =>
    tx.put("service", {
      ...service,
      spec: {
        ...service.spec,
        ...vip([makePort({ publishedPort: 9090, targetPort: 81 }), unpublished()]),
      },
    }),
  );
  assert.deepEqual(cluster.ports("a"), [9090, 30_002]);
  const after = cluster.store.view().get("service", "a");
  assert.deepEqual(after?.endpoint?.virtualIPs, service.endpoint.virtualIPs, "so is the VIP");
});

test("tasks whose port is used by another service wait, with the reason, until it is free", async () => {
  const cluster = new Cluster();
  await cluster.change((tx) => {
    tx.put("network", makeNetwork());
    tx.put("service", makeService({ id: "a", name: "first", ports: [makePort()] }));
  });
  await cluster.change((tx) => {
    tx.put("service", makeService({ id: "b", name: "second", ports: [makePort()] }));
    tx.put("task", newTask("t1", "b"));
  });
  const waiting = cluster.store.view().get("task", "t1");
  assert.equal(waiting?.status.state, "new");
  assert.equal(
    waiting.status.err,
    "port '8080' is already in use by service 'first' (a) as an ingress port",
  );
  const snapshot = await cluster.change((tx) => tx.delete("service", "a"));
  assert.equal(snapshot.get("task", "t1")?.status.state, "pending");
  assert.equal(snapshot.get("task", "t1")?.status.err, undefined);
});

for (const port of [{ publishedPort: 70_000 }, { targetPort: 0 }, { targetPort: 65_536 }]) {
  test(`tasks wait with the reason when ${JSON.stringify(port)} is published`, async () => {
    const cluster = new Cluster();
    const snapshot = await cluster.change((tx) => {
      tx.put("network", makeNetwork());
      tx.put("service", makeService({ id: "s", ports: [makePort(port)] }));
      tx.put("task", newTask("t", "s"));
    });
    const { state, err } = snapshot.get("task", "t")?.status ?? {};
    assert.equal(state, "new");
    assert.match(err ?? "", /^cannot publish \d+:\d+\/tcp: ports are 1 to 65535$/);
  });
}

test("endpoints and attachments follow from the published ports", async () => {
  const host = makePort({ publishMode: "host" });
  const cluster = new Cluster();
  const snapshot = await cluster.change((tx) => {
    tx.put("network", makeNetwork({ id: "net" }));
    tx.put("service", makeService({ id: "none" }));
    tx.put("service", makeService({ id: "ingress", ports: [makePort()] }));
    tx.put("service", makeService({ id: "host", ports: [host] }));
    tx.put(
      "service",
      makeService({ id: "rr", spec: { endpointSpec: { mode: "dnsrr", ports: [host] } } }),
    );
    for (const id of ["none", "ingress", "host", "rr"]) tx.put("task", newTask(`t-${id}`, id));
  });
  const rows = [
    ["none", 0, 0],
    ["ingress", 1, 1],
    ["host", 0, 1],
    ["rr", 0, 1],
  ] as const;
  for (const [id, virtualIPs, attachments] of rows) {
    const service = snapshot.get("service", id);
    const task = snapshot.get("task", `t-${id}`);
    assert.equal(service?.endpoint?.virtualIPs.length, virtualIPs, id);
    assert.equal(task?.networksAttachments.length, attachments, id);
    assert.deepEqual(task.endpoint, service.endpoint);
    assert.equal(task.status.state, "pending");
    assert.equal(task.status.message, "pending task scheduling");
  }
  assert.match(
    snapshot.get("task", "t-host")?.networksAttachments[0]?.addresses[0] ?? "",
    /^10\.255\.0\.\d+\/16$/,
  );
});

test("a task on its host's own network gets no port and no address, and stays", async () => {
  const cluster = new Cluster();
  const ports = [makePort({ publishMode: "host", publishedPort: 80 })];
  const service = makeService({ id: "s", ports, task: { networks: [{ target: "host" }] } });
  const snapshot = await cluster.change((tx) => {
    tx.put("service", service);
    tx.put("task", { ...newTask("t", "s"), spec: service.spec.taskTemplate });
  });
  const task = snapshot.get("task", "t");
  assert.equal(task?.status.state, "pending");
  assert.deepEqual([task.networksAttachments, task.endpoint?.ports], [[], []]);
  assert.deepEqual(fixedHostPortsOf(task), ports, "no two of them on one host");
  const changed = { ...service, specVersion: { index: 9 } };
  assert.equal(isTaskDirty(changed, task, undefined), false);
});

test("without an ingress network only services with published ports wait", async () => {
  const cluster = new Cluster();
  const write = (tx: Parameters<Parameters<Store["update"]>[0]>[0]) => {
    tx.put("service", makeService({ id: "a", ports: [makePort()] }));
    tx.put("service", makeService({ id: "b" }));
    tx.put("task", newTask("ta", "a"));
    tx.put("task", newTask("tb", "b"));
  };
  const before = await cluster.change(write);
  assert.equal(
    before.get("task", "ta")?.status.err,
    "service needs ingress network, but no ingress network is present",
  );
  assert.equal(before.get("task", "tb")?.status.state, "pending");
  const after = await cluster.change((tx) => tx.put("network", makeNetwork()));
  assert.equal(after.get("task", "ta")?.status.state, "pending");
});

test("nodes get the lowest free number and an address", async () => {
  const cluster = new Cluster();
  await cluster.change((tx) => {
    tx.put("network", makeNetwork());
    for (const id of ["n1", "n2", "n3"]) tx.put("node", makeNode({ id }));
  });
  const indexes = () =>
    cluster.store
      .view()
      .list("node")
      .map(({ index }) => index);
  assert.deepEqual(
    indexes().sort((a = 0, b = 0) => a - b),
    [1, 2, 3],
  );
  const gone = cluster.store
    .view()
    .list("node")
    .find(({ index }) => index === 2);
  await cluster.change((tx) => tx.delete("node", gone?.id ?? ""));
  await cluster.change((tx) => tx.put("node", makeNode({ id: "n4" })));
  assert.equal(cluster.store.view().get("node", "n4")?.index, 2);
  assert.notEqual(cluster.store.view().get("node", "n4")?.ingressAddress, gone?.ingressAddress);
});

test("a task without a free address has the reason, and continues when one is free", async () => {
  const cluster = new Cluster();
  await cluster.change((tx) => {
    tx.put(
      "network",
      makeNetwork({
        ipam: { driver: "default", config: [{ subnet: "10.9.0.0/29", gateway: "10.9.0.1" }] },
      }),
    );
    tx.put("service", makeService({ id: "a", ports: [makePort({ publishMode: "host" })] }));
    for (let i = 1; i <= 6; i++) tx.put("task", { ...newTask(`t${i}`, "a"), slot: i });
  });
  const last = () => cluster.store.view().get("task", "t6");
  assert.equal(last()?.status.state, "new");
  assert.match(
    last()?.status.err ?? "",
    /^no address is free in network ingress \(10\.9\.0\.0\/29\)/,
  );
  assert.equal(cluster.plan?.tasks.length, 6);
  await cluster.change((tx) => tx.put("service", makeService({ id: "z" })));
  assert.equal(cluster.plan.tasks.length, 0, "the same reason is not written twice");
  await cluster.change((tx) =>
    tx.put("task", {
      ...newTask("t1", "a"),
      status: { timestamp: NOW, state: "failed", message: "" },
    }),
  );
  assert.equal(last()?.status.state, "pending");
});

test("a network with a local driver goes with the task, and its node allocates the address", async () => {
  const cluster = new Cluster();
  const task = { networks: [{ target: "vlan" }] };
  const { spec } = makeOverlay({ id: "vlan" });
  const macvlan = { ...spec, name: "vlan", driver: "macvlan", configFrom: "settings" };
  const snapshot = await cluster.change((tx) => {
    tx.put("network", makeNetwork());
    const ipam = { driver: "", config: [] };
    tx.put("network", { ...makeOverlay({ id: "vlan" }), spec: macvlan, ipam, vni: 0 });
    const service = makeService({ id: "s", task, ports: [makePort()] });
    tx.put("service", service);
    tx.put("task", { ...newTask("t", "s"), spec: service.spec.taskTemplate });
  });
  const given = snapshot.get("task", "t");
  assert.equal(given?.status.state, "pending");
  assert.deepEqual(
    given.networksAttachments.map(({ network }) => network.name),
    ["ingress"],
  );
  const [network] = given.localNetworks ?? [];
  assert.deepEqual([network?.id, network?.configFrom], ["vlan", "settings"]);
});

test("auxiliary addresses of a network are never allocated", async () => {
  const cluster = new Cluster();
  const config = [
    { subnet: "10.9.0.0/29", gateway: "10.9.0.1", auxiliaryAddresses: { a: "10.9.0.3" } },
    { subnet: "fd00:9::/64", gateway: "fd00:9::1", auxiliaryAddresses: { b: "fd00:9::5" } },
  ];
  const task = { networks: [{ target: "lan" }] };
  const snapshot = await cluster.change((tx) => {
    tx.put("network", makeOverlay({ id: "lan", ipam: { driver: "default", config } }));
    const service = makeService({ id: "s", task, spec: { endpointSpec: DNSRR } });
    tx.put("service", service);
    for (let slot = 1; slot <= 4; slot++) {
      tx.put("task", { ...newTask(`t${slot}`, "s"), slot, spec: service.spec.taskTemplate });
    }
  });
  const given = snapshot.list("task").flatMap((each) => each.networksAttachments[0]?.addresses[0]);
  assert.deepEqual(
    new Set(given),
    new Set(["10.9.0.2/29", "10.9.0.4/29", "10.9.0.6/29", undefined]),
  );
});

test("no address, port or number is allocated twice, or reused at once", async () => {
  const step = fc.record({
    action: fc.constantFrom(
      "task",
      "end",
      "reap",
      "service",
      "lan",
      "move",
      "attach",
      "detach",
      "drop",
      "node",
      "leave",
    ),
    pick: fc.nat(1_000),
  });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), async (steps) => {
      const cluster = new Cluster();
      await cluster.change((tx) => {
        tx.put(
          "network",
          makeNetwork({ ipam: { driver: "default", config: [{ subnet: "10.9.0.0/27" }] } }),
        );
        tx.put("network", makeOverlay({ id: "lan", subnet: "10.8.0.0/28" }));
        tx.put("network", makeOverlay({ id: "wide", ipam: TWO_FAMILIES }));
        tx.put("service", makeService({ id: "s0", ports: [unpublished()] }));
      });
      for (const [number, { action, pick }] of steps.entries()) {
        const snapshot = await cluster.change((tx) => {
          const services = tx.list("service");
          const some = <T>(list: readonly T[]): T | undefined => list[pick % (list.length || 1)];
          const task = some(tx.list("task"));
          if (action === "task") tx.put("task", newTask(`t${number}`, some(services)?.id ?? ""));
          if (action === "end" && task)
            tx.put("task", { ...task, status: { ...task.status, state: "failed" } });
          if (action === "reap" && task && hasEnded(task)) tx.delete("task", task.id);
          if (action === "service")
            tx.put(
              "service",
              makeService({ id: `s${number}`, ports: [unpublished({ targetPort: pick })] }),
            );
          if (action === "lan")
            tx.put("service", makeService({ id: `s${number}`, task: inNetworks("lan", "wide") }));
          if (action === "move") {
            const service = some(services);
            const networks = pick % 2 === 0 ? inNetworks("lan") : inNetworks("wide");
            const taskTemplate = { ...makeService().spec.taskTemplate, ...networks };
            if (service) tx.put("service", { ...service, spec: { ...service.spec, taskTemplate } });
          }
          if (action === "attach") {
            const wanted = pick % 2 === 0 ? {} : { wanted: `10.8.0.${pick % 16}` };
            tx.put("attachment", makeAttachment({ id: `a${number}`, ...wanted }));
          }
          if (action === "detach") {
            tx.delete("attachment", some(tx.list("attachment"))?.id ?? "");
          }
          if (action === "drop") tx.delete("service", some(services)?.id ?? "");
          if (action === "node") tx.put("node", makeNode({ id: `n${number}` }));
          if (action === "leave") tx.delete("node", some(tx.list("node"))?.id ?? "");
        });
        assertUnique(snapshot);
        assertComplete(snapshot);
      }
    }),
    { numRuns: 60 },
  );
});

const TWO_FAMILIES = {
  driver: "default",
  config: [{ subnet: "10.7.0.0/24", ipRange: "10.7.0.64/26" }, { subnet: "fd00:7::/64" }],
};

const inNetworks = (...targets: readonly string[]) => ({
  networks: targets.map((target) => ({ target })),
});

/** A waiting task has a reason, and every other task has an address in each of its networks. */
function assertComplete(snapshot: Snapshot): void {
  for (const { addresses, err } of snapshot.list("attachment")) {
    assert.ok(addresses.length === 1 || err !== undefined);
  }
  for (const task of snapshot.list("task")) {
    if (task.status.state === "new" && snapshot.get("service", task.serviceID)) {
      assert.ok(task.status.err ?? hasEnded(task));
    }
    for (const { network, addresses } of task.networksAttachments) {
      const { config } = snapshot.get("network", network.id)?.ipam ?? TWO_FAMILIES;
      assert.equal(addresses.length, config.length);
    }
  }
}

test("a service has a virtual IP in each of its networks, and keeps it", async () => {
  const cluster = new Cluster();
  const put = (networks: readonly string[], mode: "vip" | "dnsrr" = "vip") =>
    cluster.change((tx) => {
      const spec = makeService({ task: inNetworks(...networks) }).spec;
      const service = tx.get("service", "s") ?? makeService({ id: "s" });
      tx.put("service", { ...service, spec: { ...spec, endpointSpec: { mode, ports: [] } } });
    });
  await cluster.change((tx) => {
    tx.put("network", makeNetwork());
    tx.put("network", makeOverlay({ id: "lan", name: "lan", subnet: "10.8.0.0/28" }));
    tx.put("network", makeOverlay({ id: "wide", ipam: TWO_FAMILIES }));
  });
  const ips = (snapshot: Snapshot) =>
    snapshot
      .get("service", "s")
      ?.endpoint?.virtualIPs.map(({ networkID, addr }) => `${networkID} ${addr}`);
  assert.deepEqual(ips(await put(["lan", "lan", "host"])), ["lan 10.8.0.2/28"]);
  assert.deepEqual(ips(await put(["wide", "lan"])), [
    "wide 10.7.0.64/24",
    "wide fd00:7::40/64",
    "lan 10.8.0.2/28",
  ]);
  assert.deepEqual(ips(await put(["lan"])), ["lan 10.8.0.2/28"]);
  assert.deepEqual(ips(await put(["lan"], "dnsrr")), []);
});

test("a task has an address in each of its networks, the ingress network first", async () => {
  const cluster = new Cluster();
  const snapshot = await cluster.change((tx) => {
    tx.put("network", makeNetwork({ id: "in" }));
    tx.put("network", makeOverlay({ id: "lan", name: "lan", subnet: "10.8.0.0/28" }));
    tx.put("network", makeOverlay({ id: "wide", name: "wide", ipam: TWO_FAMILIES }));
    tx.put(
      "service",
      makeService({ id: "s", ports: [makePort()], task: inNetworks("wide", "lan") }),
    );
    const spec = inNetworks("wide", "lan");
    tx.put("task", makeTask({ id: "t", serviceID: "s", state: "new", spec }));
  });
  assert.deepEqual(
    snapshot
      .get("task", "t")
      ?.networksAttachments.map(({ network, addresses }) => [network.name, ...addresses]),
    [
      ["ingress", "10.255.0.3/16"],
      ["wide", "10.7.0.65/24", "fd00:7::41/64"],
      ["lan", "10.8.0.3/28"],
    ],
  );
});

test("a full network is named on the service's task", async () => {
  const cluster = new Cluster();
  const snapshot = await cluster.change((tx) => {
    tx.put("network", makeOverlay({ id: "lan", name: "lan", subnet: "10.8.0.0/30" }));
    tx.put("service", makeService({ id: "s", task: inNetworks("lan") }));
    tx.put("service", makeService({ id: "u", name: "other", task: inNetworks("lan") }));
    tx.put("task", makeTask({ id: "t", serviceID: "s", state: "new", spec: inNetworks("lan") }));
    tx.put("task", makeTask({ id: "v", serviceID: "u", state: "new", spec: inNetworks("lan") }));
  });
  assert.match(snapshot.get("task", "t")?.status.err ?? "", /^no address is free in network lan/);
  assert.match(
    snapshot.get("task", "v")?.status.err ?? "",
    /^could not find an available IP while allocating VIP in network lan$/,
  );
});

test("users' containers leave a network's last addresses to its tasks", async () => {
  const cluster = new Cluster();
  const snapshot = await cluster.change((tx) => {
    tx.put("network", makeOverlay({ id: "lan", name: "lan", subnet: "10.8.0.0/27" }));
    for (let i = 0; i < 40; i++) tx.put("attachment", makeAttachment({ id: `c${i}` }));
  });
  const containers = snapshot.list("attachment");
  assert.equal(containers.filter(({ addresses }) => addresses.length > 0).length, 26);
  const refused = containers.find(({ addresses }) => addresses.length === 0);
  assert.match(refused?.err ?? "", /^no address is free in network lan .* stopped ones .* prune/);
  const after = await cluster.change((tx) => {
    const spec = inNetworks("lan");
    tx.put("service", makeService({ id: "s", task: spec }));
    tx.put("task", makeTask({ id: "t", serviceID: "s", state: "new", spec }));
  });
  assert.equal(after.get("task", "t")?.networksAttachments[0]?.addresses.length, 1);
});

function assertUnique(snapshot: Snapshot): void {
  const addresses = [
    ...snapshot.list("node").map((node) => node.ingressAddress),
    ...snapshot
      .list("service")
      .flatMap((service) => service.endpoint?.virtualIPs ?? [])
      .map(({ addr }) => addr),
    ...snapshot
      .list("task")
      .filter((task) => !hasEnded(task))
      .flatMap((task) => task.networksAttachments)
      .flatMap((attachment) => attachment.addresses),
    ...snapshot.list("attachment").flatMap(({ addresses }) => addresses),
  ]
    .filter((address) => address !== undefined)
    .map((address) => address.split("/")[0]);
  const ports = snapshot
    .list("service")
    .flatMap((service) => service.endpoint?.ports ?? [])
    .map(({ protocol, publishedPort }) => `${protocol}/${publishedPort}`);
  const indexes = snapshot.list("node").map(({ index }) => index);
  for (const list of [addresses, ports, indexes.map(String)]) {
    assert.equal(new Set(list).size, list.length, `twice in ${list.join(" ")}`);
  }
  assert.ok(
    !addresses.includes("10.9.0.0") &&
      !addresses.includes("10.9.0.1") &&
      !addresses.includes("10.9.0.31"),
  );
}

test("a dynamic port is never one that another service has requested", async () => {
  const cluster = new Cluster();
  await cluster.change((tx) => {
    tx.put("network", makeNetwork());
    tx.put("service", makeService({ id: "a", ports: [unpublished()] }));
    tx.put("service", makeService({ id: "b", ports: [makePort({ publishedPort: 30_000 })] }));
  });
  assert.deepEqual([cluster.ports("a"), cluster.ports("b")], [[30_001], [30_000]]);
});

test("a dynamic port is never one that a node has chosen for a host-mode port", async () => {
  const cluster = new Cluster();
  await cluster.change((tx) => {
    const ports = [makePort({ publishMode: "host", publishedPort: 30_000 })];
    tx.put("network", makeNetwork());
    tx.put("task", makeTask({ id: "h", serviceID: "h", status: { portStatus: { ports } } }));
    tx.put("service", makeService({ id: "s", ports: [unpublished()] }));
  });
  assert.deepEqual(cluster.ports("s"), [30_001]);
});

test("a newly published port also belongs to the running tasks", async () => {
  const cluster = new Cluster();
  await cluster.change((tx) => {
    tx.put("network", makeNetwork());
    const service = makeService({ id: "s", ports: [makePort()] });
    tx.put("service", service);
    tx.put("task", { ...newTask("t", "s"), spec: service.spec.taskTemplate });
  });
  const targets = () =>
    cluster.store
      .view()
      .get("task", "t")
      ?.endpoint?.ports.map(({ targetPort }) => targetPort);
  assert.deepEqual(targets(), [80]);
  const update = (index: number, image: string) =>
    cluster.change((tx) => {
      const service = tx.get("service", "s");
      assert.ok(service);
      const { taskTemplate } = service.spec;
      const containerSpec = { ...taskTemplate.containerSpec, image };
      const ports = [makePort(), makePort({ publishedPort: 8443, targetPort: 443 })];
      const endpointSpec = { mode: "vip" as const, ports };
      const spec = {
        ...service.spec,
        endpointSpec,
        taskTemplate: { ...taskTemplate, containerSpec },
      };
      tx.put("service", { ...service, spec, specVersion: { index } });
    });
  const { image } = makeService({ id: "s" }).spec.taskTemplate.containerSpec;
  // The user requests a change and then takes it back.
  await update(9, "broken");
  assert.deepEqual(targets(), [80]);
  await update(10, image);
  assert.deepEqual(targets(), [80, 443]);
});

test("a task whose secret was removed waits, with the secret's name", async () => {
  const cluster = new Cluster();
  await cluster.change((tx) => {
    const secrets = [{ secretID: "gone", secretName: "key" }] as never;
    const task = { containerSpec: { image: "nginx", secrets } };
    tx.put("service", makeService({ id: "s", task }));
    tx.put("task", makeTask({ id: "t", serviceID: "s", state: "new", spec: task }));
  });
  assert.equal(cluster.store.view().get("task", "t")?.status.err, "secret key not found");
});

test("a route needs the ingress network, and only a task without it is replaced", async () => {
  const cluster = new Cluster();
  const service = makeService({ id: "s" });
  await cluster.change((tx) => {
    tx.put("network", makeNetwork());
    tx.put("service", service);
    tx.put("task", newTask("before", "s"));
  });
  const route = async (port: string, index: number, ...added: string[]) => {
    const labels = { "weft.http.host": "a.example", "weft.http.port": port };
    const snapshot = await cluster.change((tx) => {
      const stored = tx.get("service", "s") ?? service;
      tx.put("service", { ...stored, spec: { ...stored.spec, labels }, specVersion: { index } });
      for (const id of added) tx.put("task", newTask(id, "s"));
    });
    return ["before", "after"].map((id) => {
      const task = snapshot.get("task", id) ?? assert.fail(id);
      const isDirty = isTaskDirty(snapshot.get("service", "s") ?? service, task, undefined);
      return [task.networksAttachments.length, task.endpoint?.httpPort, isDirty];
    });
  };
  const replaced = [0, undefined, true];
  assert.deepEqual(await route("80", 2, "after"), [replaced, [1, 80, false]]);
  assert.deepEqual(await route("8000", 3), [replaced, [1, 8000, false]]);
});

test("services of one port keep their numbers until one is left, and an overlap gets no port", async () => {
  const cluster = new Cluster();
  const limited = (id: string, address: string, more: readonly PortConfig[] = []) => {
    const { spec } = makeService({ name: id, ports: [makePort(), ...more] });
    const stored = cluster.store.view().get("service", id) ?? makeService({ id });
    return { ...stored, spec: { ...spec, labels: { "weft.publish.address": address } } };
  };
  const numbers = (snapshot: Snapshot) =>
    snapshot
      .list("service")
      .map(({ id, endpoint }) => `${id} ${endpoint?.ports[0]?.sharer ?? 0}`)
      .sort();
  await cluster.change((tx) => tx.put("network", makeNetwork()));
  for (const [at, id] of ["a", "b", "c"].entries())
    await cluster.change((tx) => tx.put("service", limited(id, `10.0.0.${at}`)));
  assert.deepEqual(numbers(cluster.store.view()), ["a 0", "b 1", "c 2"]);
  await cluster.change((tx) => tx.put("service", limited("d", "10.0.0.2/31")));
  assert.equal(cluster.ports("d"), undefined);
  assert.match(cluster.plan?.problems.join() ?? "", /already in use by service 'c'/);
  await cluster.change((tx) => ["a", "d"].forEach((id) => tx.delete("service", id)));
  const wider = limited("c", "10.0.0.2", [makePort({ publishedPort: 9090 })]);
  assert.deepEqual(numbers(await cluster.change((tx) => tx.put("service", wider))), ["b 1", "c 2"]);
  await cluster.change(() => {});
  assert.deepEqual(numbers(await cluster.change((tx) => tx.delete("service", "b"))), ["c 0"]);
});

test("the record drops a network's table with its last address", async () => {
  const [cluster, usage, network] = [new Cluster(), new Usage(), makeNetwork()];
  const tableAfter = async (change: Parameters<Cluster["change"]>[0]) => {
    usage.follow(await cluster.change(change));
    return usage.addressesIn(network.id);
  };
  const table = await tableAfter((tx) => {
    tx.put("network", network);
    tx.put("service", makeService({ id: "a", ports: [makePort()] }));
  });
  assert.equal(table.size, 1);
  assert.notEqual(await tableAfter((tx) => tx.delete("service", "a")), table);
});

/** A network with five addresses. `old` has a virtual IP and two tasks there, and then the daemon of n2 is away. */
async function smallNetwork() {
  const cluster = new Cluster();
  const task = { networks: [{ target: "net" }] };
  const deploy = (name: string, ...ids: readonly string[]) =>
    cluster.change((tx) => {
      const service = tx.get("service", name) ?? makeService({ id: name, name, task });
      tx.put("service", service);
      const serviceAnnotations = { name, labels: {} };
      for (const id of ids)
        tx.put("task", {
          ...newTask(id, name),
          spec: service.spec.taskTemplate,
          serviceAnnotations,
        });
    });
  const remove = (name: string) =>
    cluster.change((tx) => {
      for (const { id } of tx.tasksOfService(name)) tx.delete("task", id);
      tx.delete("service", name);
    });
  const setState = (state: DockerNodeState) =>
    cluster.change((tx) => tx.put("node", makeNode({ id: "n2", state })));
  const statusOf = (id: string) => cluster.store.view().get("task", id)?.status;
  const ipam = { driver: "default", config: [{ subnet: "10.0.9.0/29", gateway: "10.0.9.1" }] };
  await cluster.change((tx) => tx.put("network", { ...makeOverlay({ id: "net" }), ipam }));
  await deploy("old", "old1", "old2");
  await setState("unknown");
  return { cluster, deploy, remove, setState, statusOf };
}

for (const state of ["ready", "down"] as const) {
  test(`another service waits for the addresses that an absent daemon knows, until its node is ${state}`, async () => {
    const { deploy, remove, setState, statusOf } = await smallNetwork();
    await remove("old");
    await deploy("new", "new1", "new2");
    await deploy("third", "third1");
    assert.equal(statusOf("new1")?.state, "pending");
    for (const id of ["new2", "third1"])
      assert.match(statusOf(id)?.err ?? "", /wait for node host-n2.*start or unlock weft there/);
    await setState(state);
    assert.deepEqual([statusOf("new2")?.state, statusOf("third1")?.state], ["pending", "pending"]);
  });
}

test("a service gets its own addresses back while a daemon is away", async () => {
  const { deploy, remove, statusOf } = await smallNetwork();
  await remove("old");
  await deploy("old", "a", "b", "c", "d");
  assert.equal(statusOf("d")?.state, "pending");
});

test("an address that the absent daemon has never known is free at once", async () => {
  const { deploy, remove, statusOf } = await smallNetwork();
  await deploy("first", "first1");
  await remove("first");
  await deploy("second", "second1");
  assert.equal(statusOf("second1")?.state, "pending");
});

test("a user's container gets no address that an absent daemon knows as a service's", async () => {
  const { cluster, deploy, remove } = await smallNetwork();
  await deploy("new", "new1");
  await remove("old");
  const after = await cluster.change((tx) =>
    tx.put("attachment", makeAttachment({ id: "a", networkID: "net" as NetworkID, addresses: [] })),
  );
  assert.match(after.get("attachment", "a")?.err ?? "", /wait for node host-n2/);
});
