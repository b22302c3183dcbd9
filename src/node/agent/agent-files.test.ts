import assert from "node:assert/strict";
import {
  cpSync,
  existsSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { silentLogger } from "../../base/logger.ts";
import { countWrites } from "../../base/testing/count-writes.ts";
import { eventually } from "../../daemon/testing/loopback-cluster.ts";
import type { Task } from "../../shared/cluster/objects.ts";
import { ingressOf } from "../../shared/mesh/mesh.ts";
import {
  makeMeshEndpoint,
  makeMeshService,
  makeOverlay,
  mapServices,
  withOverlays,
} from "../../shared/mesh/testing/mesh-parts.ts";
import { AgentFiles, type AgentState } from "./agent-files.ts";
import { FactTable } from "./facts.ts";
import type { EndpointOverride } from "./mesh/corrected-mesh.ts";
import { FakeNode } from "./testing/fake-node.ts";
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
const known: AgentState = {
  tasks: [task],
  statuses: { t1: task.status },
  drainingSince: { t1: 1_700_000_000_000 },
  mesh: makeMesh(7),
};

const pathOf = (name: string) => join(directory, name);

function open(facts = new FactTable(), nodeID = "n1"): AgentFiles {
  return new AgentFiles({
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
async function write(memory: AgentState): Promise<void> {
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
  const facts = new FactTable();
  const files = open(facts);
  facts.set("mesh", makeMesh(7));
  setTasks(facts, [task]);
  await eventually("the first write", () => existsSync(pathOf("memory.json")));
  setTasks(facts, [task, makeTask("t2")]);
  const journal = pathOf("assigned.json.journal");
  await eventually("the tasks", () => existsSync(journal) && statSync(journal).size > 0);
  assert.equal(jsonAt("assigned.json").mesh, undefined);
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
  assert.equal(jsonAt("assigned.json").tasks.length, 3);
  assert.ok(!existsSync(pathOf("assigned.json.journal")));
});

/** Leaves the files as a daemon that is killed after these assignments, one write for each. */
async function crashAfter(...assignments: readonly (readonly Task[])[]): Promise<void> {
  const facts = new FactTable();
  const files = open(facts);
  await files.read();
  facts.set("mesh", makeMesh(7));
  for (const tasks of assignments) {
    setTasks(facts, tasks);
    await files.idle();
  }
}

const jsonAt = (name: string) => JSON.parse(readFileSync(pathOf(name), "utf8"));

test("the last written mesh survives a power failure", async () => {
  const facts = new FactTable();
  const files = open(facts);
  setTasks(facts, [task]);
  for (const revision of [7, 8]) {
    facts.set("mesh", makeMesh(revision));
    await files.idle();
  }
  rmSync(pathOf("run"), { recursive: true });
  assert.deepEqual(plain((await open().read())?.mesh), plain(makeMesh(8)));
  await files.stop();
});

const OLD = { format: 1, nodeID: "n1", statuses: {} };

for (const [what, sequence, expected] of [
  ["an older memory.json", { sequence: 89 }, "t2"],
  ["a newer memory.json", { sequence: 91 }, "t3"],
  ["the memory.json of 0.1.0", {}, "t3"],
] as const) {
  test(`the newest tasks of an earlier version move to assigned.json, beside ${what}`, async () => {
    await crashAfter([task]);
    const [own, all] = ["t2", "t3"].map((id) => ({ ...OLD, tasks: [makeTask(id)] }));
    writeFileSync(pathOf("tasks.json"), JSON.stringify({ ...own, sequence: 90 }));
    writeFileSync(pathOf("memory.json"), JSON.stringify({ ...all, ...sequence }));
    for (const start of ["first", "second"])
      assert.deepEqual((await open().read())?.tasks, plain([makeTask(expected)]), start);
    assert.ok(!existsSync(pathOf("tasks.json")));
    await crashAfter([makeTask("t4")]);
    assert.deepEqual((await open().read())?.tasks, plain([makeTask("t4")]));
    assert.equal(jsonAt("memory.json").tasks, undefined);
  });
}

test("a secret that a template's error of 0.3.0 quotes leaves the disk", async () => {
  const containerSpec = { image: "web", secrets: [{ secretID: "s1", secretName: "key" }] };
  const status = { ...task.status, err: "template: expansion:1:9: can't iterate over hush" };
  const tasks = [{ ...task, spec: { containerSpec }, status }];
  writeFileSync(pathOf("tasks.json"), JSON.stringify({ ...OLD, tasks, statuses: { t1: status } }));
  const read = await open().read();
  assert.match(read?.statuses["t1"]?.err ?? "", /expansion:1:9: the reason is hidden/);
  assert.doesNotMatch(readFileSync(pathOf("assigned.json"), "utf8"), /hush/);
});

test("the link of a killed daemon of 0.6.0 hides no task after a boot", async () => {
  await crashAfter([task]);
  symlinkSync(pathOf("run/tasks.json"), pathOf("tasks.json"));
  assert.deepEqual((await open().read())?.tasks, plain([task]));
});

test("a finished job does not run again after a power failure", async () => {
  const node = await new FakeNode(pathOf("before")).start();
  node.agent.onMesh(makeMesh(1));
  const job = makeTask("t2");
  await node.assign(task);
  await node.assign(task, job);
  node.engine.exit("t2", 0);
  await node.settle();
  // Only the disk is left. The job's container is gone, and managers have not learned of its end.
  cpSync(pathOf("before/agent"), pathOf("after/agent"), { recursive: true });
  await node.agent.stop();
  rmSync(pathOf("before"), { recursive: true });
  const booted = await new FakeNode(pathOf("after")).start();
  await booted.assign(task, job);
  await booted.wait();
  await booted.agent.stop();
  assert.deepEqual(new Set(booted.reporter.statesOf("t2")), new Set(["complete"]));
  assert.equal(booted.phaseOf("t2"), undefined);
});

test("a removed task does not return after a power failure", async () => {
  await crashAfter([task, makeTask("t2")], [task]);
  rmSync(pathOf("run"), { recursive: true });
  assert.deepEqual((await open().read())?.tasks, plain([task]));
});

test("a crash costs as many bytes beside 100 services as beside 10", async (context) => {
  const count = await countWrites(context, directory);
  const ended = (id: string) =>
    makeTask(id, { desiredState: "shutdown", status: { ...task.status, state: "failed" } });
  const costBeside = async (services: number) => {
    const others = Array.from({ length: services }, (_, at) => [
      makeTask(`running${at}`),
      ended(`ended${at}`),
    ]).flat();
    const meshWith = (taskID: string) => {
      const all = [...others.map(({ id }) => id), taskID].map((id) =>
        makeMeshService({ endpoints: [{ ...ENDPOINT, taskID: id }] }),
      );
      const ingress = { ...ingressOf(makeMesh(7)), services: all };
      return { ...makeMesh(7), networks: [ingress, { ...LAN, services: all }] };
    };
    const facts = new FactTable();
    const files = open(facts);
    facts.set("mesh", meshWith("t1"));
    setTasks(facts, [...others, ended("t0"), task]);
    await files.idle();
    count.bytes = 0;
    facts.set("mesh", meshWith("t2"));
    for (const desiredState of ["ready", "running"] as const) {
      setTasks(facts, [...others, ended("t1"), makeTask("t2", { desiredState })]);
      await files.idle();
    }
    const { bytes } = count;
    await files.stop();
    return bytes;
  };
  const few = await costBeside(10);
  const many = await costBeside(100);
  // The journals' line numbers have more digits.
  assert.ok(many < few * 1.05, `${many} bytes against ${few}`);
});
