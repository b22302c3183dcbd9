import assert from "node:assert/strict";
import { it } from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import type { TaskStatus } from "../../../shared/cluster/objects.ts";
import { FakeEngine } from "../../engine/testing/fake-engine.ts";
import { FactTable } from "../facts.ts";
import { makeTask } from "../testing/fakes.ts";
import { SilentTasks } from "./silent-tasks.ts";

it("finds a task that stopped serving as quickly on a busy host", async () => {
  const { clock, facts, silent, served, look } = checked();
  facts.set("engineContact", { state: "away" });
  await turn();
  look.tookMs = 200;
  clock.advance(100);
  await turn();
  served.clear();
  clock.advance(100);
  await turn();
  assert.deepEqual([...facts.now.silent], ["t1"]);
  await silent.stop();
});

it("keeps a task without a listener while an Engine with live-restore is away", async () => {
  const { facts, silent, served } = checked();
  served.clear();
  facts.set("engineDescription", { ...(await new FakeEngine().describe()), keepsContainers: true });
  facts.set("engineContact", { state: "away" });
  await turn();
  assert.deepEqual([...facts.now.silent], []);
  await silent.stop();
});

it("marks serving tasks as silent for good when their host shuts down", async () => {
  const { clock, facts, silent } = checked();
  facts.set("engineContact", { state: "away" });
  silent.markSilent(() => true);
  await turn();
  facts.set("engineContact", { state: "answers" });
  await turn();
  assert.deepEqual([...facts.now.silent], ["t1"]);
  assert.deepEqual(clock.pending(), []);
});

/** A task that serves a port. `look.tookMs` is the duration of each check. */
function checked() {
  const clock = new FakeClock();
  const port = { protocol: "tcp", targetPort: 80, publishMode: "ingress" } as const;
  const endpoint = { spec: { mode: "vip", ports: [port] }, ports: [port], virtualIPs: [] } as const;
  const task = makeTask("t1", { endpoint });
  const status: TaskStatus = {
    ...task.status,
    state: "running",
    containerStatus: { containerID: "c1", pid: 7 },
  };
  const served = new Set(["tcp/80"]);
  const look = { tookMs: 5 };
  const sockets = async () => {
    await Promise.resolve(); // the clock's own step is over
    clock.advance(look.tookMs);
    const none = {
      listeners: [],
      served6: new Set<string>(),
      addresses6: new Set<string>(),
      unread: new Set<number>(),
    };
    return { ...none, served, connections: new Map(), associations: new Map() };
  };
  const local = { task, status, isAssigned: true, readiness: "running" } as const;
  const facts = new FactTable({ tasks: new Map([["t1", local]]) });
  const silent = new SilentTasks({
    facts,
    clock,
    processes: {
      sockets,
      counts: async () => undefined,
      handles: async () => true,
      servers: async () => undefined,
      runsIn: () => true,
      memoryKills: () => 0,
      hadMemoryKill: () => false,
    },
  });
  return { clock, facts, silent, served, look };
}
