import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { UnavailableError } from "../../base/errors.ts";
import { silentLogger } from "../../base/logger.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { eventually } from "../../daemon/testing/loopback-cluster.ts";
import type { PortProblem, TaskState } from "../../shared/cluster/objects.ts";
import { makeNode, makePort, makeTask } from "../../shared/cluster/testing/factories.ts";
import type { TaskStatusUpdate } from "../../shared/protocol/assignment.ts";
import type { Store } from "../store/store.ts";
import { createMemoryStore } from "../store/testing/memory-store.ts";
import { ReportWriter } from "./report-writer.ts";

const NODES = ["loud", "quiet", "third"];

async function setUp(tasksPerNode = 4) {
  const clock = new FakeClock();
  const store = createMemoryStore();
  await store.update((tx) => {
    for (const nodeID of NODES) {
      tx.put("node", makeNode({ id: nodeID }));
      for (let task = 0; task < tasksPerNode; task++) {
        tx.put("task", makeTask({ id: `${nodeID}-${task}`, nodeID, state: "assigned" }));
      }
    }
  });
  const transactions: (readonly string[])[] = [];
  store.subscribe((event) => void transactions.push(event.changes.map(({ object }) => object.id)));
  const writer = new ReportWriter({ store, clock, log: silentLogger });
  return { clock, store, transactions, writer };
}

const update = (taskID: string, state: TaskState, message = ""): TaskStatusUpdate => ({
  taskID,
  status: { timestamp: "2026-01-01T00:00:00Z", state, message },
});

const statusOf = (store: Store, taskID: string) => store.view().get("task", taskID)?.status;

describe("what nodes report", () => {
  it("is one transaction for all reports of one turn", async () => {
    const { writer, transactions } = await setUp();
    await Promise.all(
      NODES.map((nodeID) =>
        writer.submit({ nodeID, statuses: [update(`${nodeID}-0`, "accepted")] }),
      ),
    );
    assert.deepEqual(transactions, [["loud-0", "quiet-0", "third-0"]]);
  });

  it("is several transactions if the tasks are large", async () => {
    const { writer, store, transactions } = await setUp(0);
    const ids = Array.from({ length: 40 }, (_, at) => `large-${at}`);
    const spec = { containerSpec: { image: "web", env: ["A".repeat(1_000_000)] } };
    await store.update((tx) => {
      for (const id of ids)
        tx.put("task", makeTask({ id, nodeID: "loud", state: "assigned", spec }));
    });
    transactions.length = 0;
    await writer.submit({ nodeID: "loud", statuses: ids.map((id) => update(id, "running")) });
    assert.deepEqual(
      transactions.map(({ length }) => length),
      [17, 17, 6],
    );
  });

  it("of one task is its last status, and never goes back", async () => {
    const { writer, store } = await setUp();
    const states = ["accepted", "running", "starting"] as const;
    await Promise.all(
      states.map((state) =>
        writer.submit({ nodeID: "loud", statuses: [update("loud-0", state, state)] }),
      ),
    );
    assert.equal(statusOf(store, "loud-0")?.message, "running");
    await writer.submit({ nodeID: "loud", statuses: [update("loud-0", "running", "draining")] });
    assert.equal(statusOf(store, "loud-0")?.message, "draining");
  });

  it("at a high rate is combined within the node's budget, and delays no other node", async () => {
    const { writer, store, clock, transactions } = await setUp();
    for (let report = 0; report < 60; report++) {
      await writer.submit({
        nodeID: "loud",
        statuses: [update("loud-0", "running", `${report}`)],
      });
    }
    assert.equal(transactions.length, 60);
    const waiting = Array.from({ length: 64 }, (_, report) =>
      writer.submit({ nodeID: "loud", statuses: [update("loud-0", "running", `late ${report}`)] }),
    );
    await writer.submit({ nodeID: "quiet", statuses: [update("quiet-0", "running", "heard")] });
    await writer.idle();
    assert.equal(statusOf(store, "quiet-0")?.message, "heard");
    assert.equal(statusOf(store, "loud-0")?.message, "59");
    assert.deepEqual(clock.pending(), ["reports"]);
    clock.advance(50);
    await Promise.all(waiting);
    assert.equal(statusOf(store, "loud-0")?.message, "late 63");
    assert.equal(transactions.length, 62);
    assert.deepEqual(clock.pending(), []);
  });

  it("is paid for by its length", async () => {
    const { writer, clock } = await setUp(1_000);
    const all = (state: TaskState) =>
      Array.from({ length: 1_000 }, (_, task) => update(`loud-${task}`, state));
    for (let report = 0; report < 15; report++) {
      await writer.submit({ nodeID: "loud", statuses: all("running") });
    }
    const late = writer.submit({ nodeID: "loud", statuses: all("running") });
    await writer.idle();
    assert.deepEqual(clock.pending(), ["reports"]);
    clock.advance(50);
    await late;
  });

  it("is paid for by the length of its port problems too", async () => {
    const { writer, clock } = await setUp();
    const portProblems = Array.from({ length: 15_250 }, (_, port) => ({
      protocol: "tcp",
      publishedPort: port + 1,
      reason: "address already in use",
    })) as readonly PortProblem[];
    await writer.submit({ nodeID: "loud", statuses: [], portProblems });
    const late = writer.submit({ nodeID: "loud", statuses: [], portProblems });
    await writer.idle();
    assert.deepEqual(clock.pending(), ["reports"]);
    clock.advance(100);
    await late;
  });

  it("of others' tasks or of none is neither written nor kept", async () => {
    const { writer, store, transactions } = await setUp();
    await writer.submit({
      nodeID: "loud",
      statuses: [update("quiet-0", "failed"), update("nobody's", "failed")],
    });
    assert.equal(statusOf(store, "quiet-0")?.state, "assigned");
    assert.deepEqual(transactions, []);
  });

  it("of a task's ports is what the task has, however many its node names", async () => {
    const { writer, store } = await setUp();
    const host = makePort({ publishMode: "host", targetPort: 53 });
    const { publishedPort: _, ...unnamed } = host;
    const ports = [makePort({ targetPort: 80 }), { ...host, publishedPort: 5353 }, unnamed];
    const endpoint = { spec: { mode: "vip" as const, ports }, ports, virtualIPs: [] };
    await store.update((tx) => {
      tx.put("task", makeTask({ id: "loud-0", nodeID: "loud", state: "assigned", endpoint }));
    });
    const all = Array.from({ length: 2_768 }, (_, at) => ({ ...host, publishedPort: 30_000 + at }));
    const { taskID, status } = update("loud-0", "running");
    const lie = {
      portStatus: { ports: [{ ...host, publishedPort: 5353 }, ...all, makePort()] },
      ipv6Ports: ["tcp/80", "tcp/22", "tcp/80"],
    };
    await writer.submit({ nodeID: "loud", statuses: [{ taskID, status: { ...status, ...lie } }] });
    const written = statusOf(store, "loud-0");
    assert.deepEqual(
      written?.portStatus?.ports.map(({ publishedPort }) => publishedPort),
      [5353, 30_000],
    );
    assert.deepEqual(written?.ipv6Ports, ["tcp/80"]);
  });

  it("of a port that was served over IPv6 stays true when the service publishes it no more", async () => {
    const { writer, store } = await setUp();
    const publish = async (targetPort: number) => {
      const ports = [makePort({ targetPort })];
      const endpoint = { spec: { mode: "vip" as const, ports }, ports, virtualIPs: [] };
      await store.update((tx) => {
        const task = tx.get("task", "loud-0") ?? makeTask();
        tx.put("task", { ...task, endpoint });
      });
    };
    const { taskID, status } = update("loud-0", "running");
    const report = (...ipv6Ports: readonly string[]) =>
      writer.submit({ nodeID: "loud", statuses: [{ taskID, status: { ...status, ipv6Ports } }] });
    await publish(80);
    await report("tcp/80");
    await publish(8080);
    await report("tcp/80", "tcp/8080", "tcp/22");
    assert.deepEqual(statusOf(store, "loud-0")?.ipv6Ports, ["tcp/80", "tcp/8080"]);
  });

  it("waits for space on a full disk, together with later reports", async () => {
    const { writer, store, clock } = await setUp();
    const write = store.update.bind(store);
    store.update = () => Promise.reject(new UnavailableError("the disk is full, make room"));
    const first = writer.submit({ nodeID: "loud", statuses: [update("loud-0", "running")] });
    await eventually("a try that failed", () => clock.pending().includes("reports again"));
    const second = writer.submit({ nodeID: "quiet", statuses: [update("quiet-0", "failed")] });
    store.update = write;
    clock.advance(1_000);
    await Promise.all([first, second]);
    assert.equal(statusOf(store, "loud-0")?.state, "running");
    assert.equal(statusOf(store, "quiet-0")?.state, "failed");
  });

  it("waits in vain for a manager that stops, and is sent again", async () => {
    const { writer, store, clock } = await setUp();
    for (let report = 0; report < 60; report++) {
      await writer.submit({ nodeID: "loud", statuses: [update("loud-0", "running")] });
    }
    void writer.submit({ nodeID: "loud", statuses: [update("loud-0", "complete")] });
    await writer.idle();
    await writer.stop();
    assert.deepEqual(clock.pending(), []);
    assert.equal(statusOf(store, "loud-0")?.state, "running");
  });
});
