import assert from "node:assert/strict";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { silentLogger } from "../../base/logger.ts";
import { eventually } from "../../daemon/testing/loopback-cluster.ts";
import type { Task } from "../../shared/cluster/objects.ts";
import {
  makeMeshEndpoint,
  makeMeshService,
  makeOverlay,
  mapServices,
  withOverlays,
} from "../../shared/mesh/testing/mesh-parts.ts";
import { FactTable } from "./facts.ts";
import { type AgentMemory, MemoryFiles } from "./memory.ts";
import type { EndpointOverride } from "./mesh/corrected-mesh.ts";
import { makeMesh, makeTask } from "./testing/fakes.ts";

let directory = "";
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "weft-memory-"));
});
afterEach(() => rmSync(directory, { recursive: true }));

const ENDPOINT = makeMeshEndpoint({
  address: "10.0.1.5",
  addresses6: ["fd00:1::5"],
  taskName: "web.1.t1",
  aliases: ["a"],
});
const LAN = makeOverlay({
  services: [
    makeMeshService({ virtualIPs: ["10.0.1.2"], aliases: ["www"], endpoints: [ENDPOINT] }),
  ],
  containers: [ENDPOINT],
});
const task = makeTask("t1");
const known: AgentMemory = {
  tasks: [task],
  statuses: { t1: task.status },
  drainingSince: { t1: 1_700_000_000_000 },
  mesh: makeMesh(7),
};

const pathOf = (name: string) => join(directory, name);

function open(facts = new FactTable(), nodeID = "n1"): MemoryFiles {
  return new MemoryFiles({
    nodeID,
    path: pathOf("memory.json"),
    runDir: join(directory, "run"),
    log: silentLogger,
    facts,
  });
}

function setTasks(facts: FactTable, tasks: readonly Task[]): void {
  facts.set("assigned", { tasks: tasks.map((one) => ({ task: one })), isCurrent: true });
}

/** Written as the daemon's end leaves it. */
async function write(memory: AgentMemory): Promise<void> {
  const { tasks, statuses, drainingSince = {}, mesh } = memory;
  const facts = new FactTable({ last: { statuses, drainingSince } });
  const files = open(facts);
  await files.read();
  setTasks(facts, tasks);
  facts.set("mesh", mesh);
  await files.stop();
}

/** As JSON has it. */
function plain(value: unknown): unknown {
  return JSON.parse(JSON.stringify(value ?? null));
}

test("files of another membership of the host are ignored", async () => {
  await write(known);
  assert.deepEqual((await open().read())?.tasks, plain(known.tasks));
  assert.equal(await open(undefined, "n2").read(), undefined);
});

test("tasks and mesh are read back as they were last", async () => {
  const first = withOverlays(makeMesh(7, [80, 443], ["t1", "t2"]), LAN, { ...LAN, vni: 4_098 });
  const mesh = mapServices(first, ({ endpoints, ...service }) => ({
    ...service,
    endpoints: endpoints.map((one) => ({ ...one, portTargets: ["tcp/80/8080"] })),
  }));
  await write({ ...known, mesh });
  assert.deepEqual(plain(await open().read()), plain({ ...known, mesh }));
  const renamed = mapServices(mesh, (service) => ({ ...service, serviceName: "other" }));
  const next = withOverlays({ ...renamed, revision: 8 }, { ...LAN, name: 'a "name"' });
  await write({ ...known, mesh: next });
  assert.deepEqual(plain(await open().read()), plain({ ...known, mesh: next }));
});

test("the next daemon learns which tasks were gone", async () => {
  const facts = new FactTable();
  const files = open(facts);
  setTasks(facts, [task]);
  facts.set("mesh", makeMesh(7));
  await files.idle();
  const states = [
    ["t2", { state: "gone" }],
    ["t3", { state: "ready" }],
  ] as const;
  facts.set("announced", new Map<string, EndpointOverride>(states));
  await files.stop();
  assert.deepEqual((await open().read())?.hidden, ["t2"]);
});

test("a change of the mesh does not write the whole cluster to the disk at once", async () => {
  const facts = new FactTable();
  const files = open(facts);
  facts.set("mesh", makeMesh(7));
  const revisionIn = (name: string) =>
    existsSync(pathOf(name)) && JSON.parse(readFileSync(pathOf(name), "utf8")).mesh?.revision;
  await eventually("the first write", () => revisionIn("memory.json") === 7);
  facts.set("mesh", makeMesh(8));
  await eventually("the copy in memory", () => revisionIn("run/mesh.json") === 8);
  assert.equal(revisionIn("memory.json"), 7);
  // The daemon is killed now.
  assert.equal((await open().read())?.mesh?.revision, 8);
  rmSync(join(directory, "run"), { recursive: true });
  assert.equal((await open().read())?.mesh?.revision, 7, "after a boot");
  await files.stop();
  assert.equal((await open().read())?.mesh?.revision, 8);
});

test("a change of a task is soon on the disk, without the mesh", async () => {
  const facts = new FactTable({ mesh: makeMesh(7) });
  const files = open(facts);
  setTasks(facts, [task]);
  await eventually("the first write", () => existsSync(pathOf("memory.json")));
  setTasks(facts, [task, makeTask("t2")]);
  const written = () =>
    existsSync(pathOf("tasks.json")) && readFileSync(pathOf("tasks.json"), "utf8");
  await eventually("the tasks", () => written() && String(written()).includes('"t2"'));
  assert.ok(!readFileSync(pathOf("tasks.json"), "utf8").includes('"mesh"'));
  assert.ok(!readFileSync(pathOf("memory.json"), "utf8").includes('"t2"'));
  assert.equal((await open().read())?.tasks.length, 2);
  await files.stop();
});

test("the changes of a burst share one write", async (context) => {
  context.mock.timers.enable({ apis: ["setTimeout"] });
  const facts = new FactTable();
  const files = open(facts);
  for (const count of [1, 2, 3]) {
    setTasks(facts, [task, makeTask("t2"), makeTask("t3")].slice(0, count));
    await setImmediate();
  }
  await files.stop();
  const written = ["tasks.json", "memory.json"].map((name) =>
    JSON.parse(readFileSync(pathOf(name), "utf8")),
  );
  assert.deepEqual(
    written.map(({ sequence }) => sequence).sort((a, b) => a - b),
    [1, 2],
  );
  assert.deepEqual(
    written.map(({ tasks }) => tasks.length),
    [3, 3],
  );
});

test("a file that an earlier version has written since counts", async () => {
  await write(known);
  const { format, nodeID, mesh } = JSON.parse(readFileSync(pathOf("memory.json"), "utf8"));
  assert.deepEqual([format, nodeID], [1, "n1"]);
  const older = { format, nodeID, tasks: [], statuses: {}, mesh: { ...mesh, revision: 9 } };
  writeFileSync(pathOf("memory.json"), JSON.stringify(older));
  const read = await open().read();
  assert.deepEqual([read?.tasks, read?.mesh?.revision], [[], 9]);
});
