/** Tasks over the API. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { TaskID } from "../../../base/ids.ts";
import type { Task } from "../../../shared/cluster/objects.ts";
import {
  makeNode,
  makeOverlay,
  makePort,
  makeService,
  makeTask,
} from "../../../shared/cluster/testing/factories.ts";
import { NODE_ID } from "../testing/fake-manager.ts";
import { testApi, textOf } from "../testing/test-api.ts";

const api = testApi();
const { get, list, put } = api;

describe("tasks", () => {
  it("are found by service, node, state and whether they are up to date", async () => {
    const service = makeService({ id: "s1", name: "web", specVersion: { index: 5 } });
    await put(service, makeService({ id: "s2", name: "api" }));
    const old = { containerSpec: { image: "nginx:old" } };
    await api.backend.store.update((tx) => {
      const current = service.spec.taskTemplate;
      tx.put("task", makeTask({ id: "t1", serviceID: "s1", nodeID: NODE_ID, spec: current }));
      tx.put("task", makeTask({ id: "t2", serviceID: "s1", spec: old, desiredState: "shutdown" }));
      tx.put("task", makeTask({ id: "t3", serviceID: "s2", nodeID: NODE_ID }));
    });
    const found = async (filters: string) =>
      (await list(`/tasks?filters=${filters}`)).map((task) => task["ID"]);
    assert.deepEqual(await found('{"service":["web"]}'), ["t1", "t2"]);
    assert.deepEqual(await found('{"node":["self"]}'), ["t1", "t3"]);
    assert.deepEqual(await found('{"node":["n1"],"service":["web"]}'), ["t1"]);
    assert.deepEqual(await found('{"desired-state":["shutdown"]}'), ["t2"]);
    assert.deepEqual(await found('{"service":["web"],"_up-to-date":["true"]}'), ["t1"]);
    assert.deepEqual(await found('{"id":["t3"]}'), ["t3"]);
  });

  it("that wait for an absent node are pending with the reason, and do not count as running", async () => {
    await put(makeService({ id: "s1", name: "db" }));
    const mounts = [{ type: "volume", source: "data", target: "/data" }] as const;
    const task = makeTask({
      id: "t1",
      serviceID: "s1",
      nodeID: "n2",
      slot: 1,
      state: "running",
      spec: { containerSpec: { image: "db", mounts } },
    });
    const shown = async (orchestration: NonNullable<Task["orchestration"]>) => {
      await api.backend.store.update((tx) => {
        tx.put("node", makeNode({ id: "n2", state: "down" }));
        tx.put("task", { ...task, ...tx.get("task", "t1"), orchestration });
      });
      const { DesiredState, Status } = await get("/tasks/t1");
      return [DesiredState, Status?.["State"], Status?.["Err"]].map(textOf).join(" ");
    };
    assert.match(await shown({}), /^running pending the task waits up to 30s for its node/);
    const [service] = await list("/services?status=true");
    assert.partialDeepStrictEqual(service?.["ServiceStatus"], { RunningTasks: 0, DesiredTasks: 1 });
    const givenUp = await shown({ isAtHome: true, isGivenUp: true });
    assert.match(givenUp, /^shutdown running its node has the data/);
  });

  it("of a removed service are listed only while their node stops them", async () => {
    await api.backend.store.update((tx) => {
      tx.put("node", makeNode({ id: "dead", state: "down" }));
      const task = { serviceID: "gone", nodeID: NODE_ID, desiredState: "remove" } as const;
      tx.put("task", makeTask({ ...task, id: "stopping" }));
      tx.put("task", makeTask({ ...task, id: "ended", state: "shutdown" }));
      tx.put("task", makeTask({ ...task, id: "old", state: "failed", desiredState: "shutdown" }));
      tx.put("task", makeTask({ ...task, id: "absent", nodeID: "dead" }));
    });
    assert.deepEqual(
      (await list("/tasks")).map((task) => task["ID"]),
      ["stopping"],
    );
  });

  it("of a removed node do not count as running", async () => {
    await put(makeService({ id: "s1" }));
    const task = makeTask({ serviceID: "s1", nodeID: "removed" });
    await api.backend.store.update((tx) => tx.put("task", task));
    const [service] = await list("/services?status=true");
    assert.partialDeepStrictEqual(service?.["ServiceStatus"], { RunningTasks: 0 });
  });

  it("show their host-mode ports and their networks", async () => {
    const ports = [makePort({ publishMode: "host" })];
    const [network] = api.backend.store.view().list("network");
    assert.ok(network);
    const lan = makeOverlay({ name: "lan" });
    await api.backend.store.update((tx) => {
      tx.put("network", lan);
      tx.put(
        "task",
        makeTask({
          id: "t1",
          status: { portStatus: { ports }, containerStatus: { containerID: "c", pid: 7 } },
          networksAttachments: [
            { network: { id: network.id, name: "ingress" }, addresses: ["10.255.0.9/16"] },
            { network: { id: lan.id, name: "lan" }, addresses: ["10.0.1.9/24"] },
          ],
        }),
      );
    });
    const task = await get("/tasks/t1");
    assert.deepEqual(task["Status"]?.["PortStatus"], {
      Ports: [{ Protocol: "tcp", TargetPort: 80, PublishedPort: 8080, PublishMode: "host" }],
    });
    assert.deepEqual(task["Status"]?.["ContainerStatus"], {
      ContainerID: "c",
      PID: 7,
      ExitCode: 0,
    });
    const attachment = task["NetworksAttachments"]?.["0"];
    assert.equal(attachment?.["Network"]?.["Spec"]?.["Name"], "ingress");
    assert.deepEqual(attachment["Network"]["Spec"]["DriverConfiguration"], {});
    const overlay = task["NetworksAttachments"]?.["1"]?.["Network"];
    assert.deepEqual(overlay?.["Spec"]?.["DriverConfiguration"], { Name: "overlay" });
    // Prometheus would look for a port in host mode at each address that it finds here.
    await api.backend.store.update((tx) => {
      const endpoint = { spec: { mode: "vip", ports }, ports, virtualIPs: [] } as const;
      tx.put("task", { ...(tx.get("task", "t1" as TaskID) as Task), endpoint });
    });
    const networks = (await get("/tasks/t1"))["NetworksAttachments"];
    assert.deepEqual(textOf(networks?.["0"]?.["Network"]?.["ID"]), lan.id);
    assert.equal(networks?.["1"], undefined);
    assert.deepEqual(attachment?.["Addresses"], ["10.255.0.9/16"]);
    await api.backend.store.update((tx) => {
      const ended = makeTask({ id: "t1", state: "failed", status: { portStatus: { ports } } });
      tx.put("task", ended);
    });
    assert.deepEqual((await get("/tasks/t1"))["Status"]?.["PortStatus"], {});
  });

  it("show on which nodes their service's port is taken, after their own error", async () => {
    const ports = [makePort({ publishedPort: 22, targetPort: 22 })];
    const endpoint = { spec: { mode: "vip", ports }, ports, virtualIPs: [] } as const;
    await put(makeService({ id: "s1", name: "ssh", ports, endpoint }));
    const reason = "address already in use";
    const portProblems = [{ protocol: "tcp", publishedPort: 22, reason }] as const;
    await api.backend.store.update((tx) => {
      tx.put("node", makeNode({ id: "n2", hostname: "n2", portProblems }));
      tx.put("node", makeNode({ id: "n3", hostname: "n3", portProblems }));
      tx.put("task", makeTask({ id: "t1", serviceID: "s1" }));
      tx.put(
        "task",
        makeTask({ id: "t2", serviceID: "s1", state: "failed", desiredState: "shutdown" }),
      );
      tx.put("task", makeTask({ id: "t3", serviceID: "s1", status: { err: "no such image" } }));
    });
    const errors = (await list("/tasks")).map((task) => task["Status"]?.["Err"]);
    const words = `port 22/tcp: ${reason} on n2, n3`;
    assert.deepEqual(errors, [words, undefined, `no such image — ${words}`]);
    assert.equal((await get("/nodes/n2"))["Status"]?.["Message"], `port 22/tcp: ${reason}`);
  });
});
