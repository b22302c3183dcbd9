import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { systemClock } from "../../base/clock.ts";
import { isTemporary } from "../../base/errors.ts";
import { silentLogger } from "../../base/logger.ts";
import { systemRandom } from "../../base/random.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import type { Labels, Mount, Task, TaskState } from "../../shared/cluster/objects.ts";
import { makeNode, makeTask } from "../../shared/cluster/testing/factories.ts";
import { hasFiles, hasVolume } from "../../shared/cluster/volumes/local-volumes.ts";
import { encodeRecord } from "../../shared/cluster/volumes/record-format.ts";
import { FakeEngine } from "../engine/testing/fake-engine.ts";
import { COPY_RECORDS_FILE, CopyRecorder } from "./copy-recorder.ts";
import { DirectoryWatch } from "./directory-watch.ts";
import { FactTable } from "./facts.ts";
import { volumeReportOf } from "./volume-report.ts";

const BIND = { type: "bind", source: "/srv" } as const;

function writer(id: string, mount: Partial<Mount> = {}, labels: Labels = {}): Task {
  const task = makeTask({ id });
  const mounts = [{ type: "volume", source: "data", target: "/data", ...mount } as const];
  return {
    ...task,
    serviceAnnotations: { name: "db", labels },
    spec: { ...task.spec, containerSpec: { image: "db", mounts } },
  };
}

/** `start` is a daemon's start. */
function makeHost(t: TestContext) {
  const directory = mkdtempSync(join(tmpdir(), "weft-copies-"));
  const recorders: CopyRecorder[] = [];
  t.after(async () => {
    for (const recorder of recorders) await recorder.stop();
    rmSync(directory, { recursive: true });
  });
  const engine = new FakeEngine();
  const start = async (...running: Task[]) => {
    await recorders.at(-1)?.stop();
    const facts = new FactTable({ engineContact: { state: "answers" } });
    const parts = { clock: systemClock, random: systemRandom, log: silentLogger };
    const recorder = new CopyRecorder(
      { ...parts, facts, engine, nodeID: "id", hostname: "n1" },
      directory,
    );
    recorders.push(recorder);
    recorder.start(running);
    await recorder.localVolumes();
    const setState = (task: Task, state: TaskState) => {
      const status = { ...task.status, state };
      const local = { task, status, isAssigned: true, readiness: undefined };
      facts.set("tasks", new Map([...facts.now.tasks, [task.id, local]]));
    };
    /** The task starts, does its work, and ends. */
    const run = async (
      task: Task,
      work: () => unknown = () => engine.setFiles(sourceOf(task), true),
      end: TaskState = "shutdown",
    ) => {
      setState(task, "starting");
      await recorder.record(task);
      await work();
      setState(task, end);
      await recorder.localVolumes();
    };
    const lines = async () => {
      await recorder.localVolumes();
      return facts.now.copyRecords
        .map(encodeRecord)
        .map((record) =>
          [
            record.writers.map(({ taskID }) => taskID).join(),
            record.isShared ? "shared" : record.content,
            record.isDeleted ? "deleted" : record.isMissing && "missing",
            record.providedAtMs !== undefined && "provided",
            record.isReplaced && "replaced",
          ]
            .filter(Boolean)
            .join(" "),
        );
    };
    return { recorder, facts, run, lines };
  };
  return { engine, start, path: join(directory, COPY_RECORDS_FILE) };
}

function sourceOf({ spec }: Task): string {
  return spec.containerSpec.mounts?.[0]?.source ?? "";
}

/** The task t1 has written the volume `data`. */
async function written(t: TestContext) {
  const host = makeHost(t);
  host.engine.createVolume("data");
  const daemon = await host.start();
  await daemon.run(writer("t1"));
  return { ...host, ...daemon };
}

test("a record outlives its daemon, and returns with its disk", async (t) => {
  const { engine, start } = await written(t);
  const putBack = engine.saveDataRoot();
  engine.replaceDataRoot();
  const { run, lines } = await start();
  assert.deepEqual(await lines(), ["t1 files missing"]);
  engine.createVolume("data");
  await run(writer("t2"));
  putBack();
  assert.deepEqual(await lines(), ["t2 files missing", "t1 files"]);
});

test("a copy that is missing on its own disk stays deleted while that disk is away", async (t) => {
  const { engine, lines } = await written(t);
  engine.removeVolume("data");
  assert.deepEqual(await lines(), ["t1 files deleted"]);
  engine.replaceDataRoot();
  assert.deepEqual(await lines(), ["t1 files deleted"]);
});

test("a task waits on a volume that has lost its files, until they are back", async (t) => {
  const { run, engine, recorder, lines } = await written(t);
  const next = { ...writer("t2"), requiredFiles: ["data"] };
  engine.setFiles("data", false);
  await assert.rejects(recorder.requireFiles(next), isTemporary);
  assert.deepEqual((await recorder.localVolumes()).names.emptyVolumes, ["data"]);
  engine.setFiles("data", true);
  await recorder.requireFiles(next);
  await run(writer("t2"));
  assert.deepEqual(await lines(), ["t2 files provided"]);
});

test("a new writer's files are not the lost ones", async (t) => {
  const { engine, run, lines } = await written(t);
  engine.setFiles("data", false);
  await run(writer("t2"));
  assert.deepEqual(await lines(), ["t1 files deleted", "t2 files"]);
});

test("a task that empties its own directory leaves a copy without data", async (t) => {
  const { engine, recorder, run, lines } = await written(t);
  await run(writer("t2"), () => engine.setFiles("data", false));
  assert.deepEqual(await lines(), ["t2 none"]);
  await recorder.requireFiles({ ...writer("t3"), requiredFiles: ["data"] });
  engine.setFiles("data", true);
  assert.deepEqual(await lines(), [], "the files of a user have no writer");
});

test("files that vanish under a failing task are lost", async (t) => {
  const { engine, run, lines } = await written(t);
  await run(writer("t2"), () => engine.setFiles("data", false), "failed");
  assert.deepEqual(await lines(), ["t2 files deleted"]);
});

test("files that vanish while the Engine is away are lost", async (t) => {
  const { engine, facts, run, lines } = await written(t);
  await run(writer("t2"), () => {
    facts.set("engineContact", { state: "away" });
    engine.setFiles("data", false);
    facts.set("engineContact", { state: "answers" });
  });
  assert.deepEqual(await lines(), ["t2 files deleted"]);
});

test("an empty copy may get files as long as its writer runs", async (t) => {
  const { engine, start } = makeHost(t);
  engine.createVolume("data");
  const { run, lines } = await start();
  await run(writer("t1"), async () => assert.deepEqual(await lines(), ["t1"]));
  assert.deepEqual(await lines(), ["t1 none"]);
});

test("a user's files replace a deleted copy, and an image's files do not", async (t) => {
  const { engine, start, recorder } = await written(t);
  engine.removeVolume("data");
  await recorder.creating(writer("t2"), async () => {
    engine.createVolume("data");
    engine.setFiles("data", true);
    assert.deepEqual((await recorder.localVolumes()).names.emptyVolumes, ["data"]);
  });
  const { run, lines } = await start();
  await run(writer("t2"));
  assert.deepEqual(await lines(), ["t1 files deleted", "t2 files"]);
  engine.removeVolume("data");
  engine.createVolume("data");
  engine.setFiles("data", true);
  await run(writer("t3"));
  assert.deepEqual(await lines(), ["t3 files provided"]);
});

test("a user's files on a new disk replace a copy, and the old ones below that disk do not", async (t) => {
  const { engine, start } = makeHost(t);
  const olderDisk = engine.directories.newDisk(true);
  engine.directories.make("/srv", true);
  engine.directories.mount("/srv", engine.directories.newDisk(true));
  const { run, lines } = await start();
  await run(writer("t1", BIND));
  engine.directories.unmount("/srv");
  await run(writer("t2", BIND));
  assert.deepEqual(await lines(), ["t1 files missing provided", "t2 files provided"]);
  engine.directories.mount("/srv", olderDisk);
  await run(writer("t3", BIND));
  assert.deepEqual(await lines(), ["t2 files missing provided replaced", "t3 files provided"]);
});

for (const [what, agoMs, first] of [
  ["an old copy in a young directory replaces nothing", 60_000, "t1 files missing provided"],
  ["a user's later files replace its copy", -60_000, "t1 files missing provided replaced"],
] as const) {
  test(`below a disk that is away, ${what}`, async (t) => {
    const { engine, start } = makeHost(t);
    const disk = engine.directories.newDisk(true);
    engine.directories.make("/srv");
    engine.directories.setFiles("/srv", true, Date.now() - agoMs);
    engine.directories.mount("/srv", disk);
    const { run, lines } = await start();
    await run(writer("t1", BIND));
    engine.directories.unmount("/srv");
    await run(writer("t2", BIND));
    assert.deepEqual(await lines(), [first, "t2 files provided"]);
  });
}

test("an old copy below a disk does not replace a removed volume that has bound that disk", async (t) => {
  const { engine, start } = makeHost(t);
  engine.directories.make("/disk", true);
  engine.directories.mount("/disk", engine.directories.newDisk());
  engine.createVolume("data", "/disk");
  const { run, lines } = await start();
  await run(writer("t1"));
  engine.removeVolume("data");
  assert.deepEqual(await lines(), ["t1 files deleted"]);
  engine.directories.unmount("/disk");
  engine.createVolume("data", "/disk");
  await run(writer("t2"));
  assert.deepEqual(await lines(), ["t1 files deleted", "t2 files provided"]);
});

test("a bound volume is missing while its disk is not mounted", async (t) => {
  const { engine, start } = makeHost(t);
  engine.directories.mount("/disk", engine.directories.newDisk());
  engine.createVolume("data", "/disk");
  const { run, lines } = await start();
  await run(writer("t1"));
  const disk = engine.directories.unmount("/disk") ?? assert.fail();
  assert.deepEqual(await lines(), ["t1 files missing"]);
  engine.directories.mount("/disk", disk);
  assert.deepEqual(await lines(), ["t1 files"]);
});

test("a node without the shared mount rejects the task for good", async (t) => {
  const { engine, start, path } = makeHost(t);
  const task = { ...writer("t1", BIND), requiredShares: ["/srv"] };
  engine.directories.make("/srv");
  const { recorder, run, lines } = await start();
  await assert.rejects(recorder.requireFiles(task), (error) => !isTemporary(error));
  engine.directories.mount("/srv", "shared");
  await recorder.requireFiles(task);
  await run(task);
  assert.deepEqual(await lines(), ["t1 shared provided"]);
  assert.deepEqual(JSON.parse(readFileSync(path, "utf8")).copies, []);
});

test("a task with files elsewhere waits on an empty directory, and not on a missing one", async (t) => {
  const { engine, start } = makeHost(t);
  const task = { ...writer("t1", BIND), requiredBinds: ["/srv"] };
  const { recorder } = await start();
  engine.directories.make("/srv");
  await assert.rejects(recorder.requireFiles(task), isTemporary);
  engine.setFiles("/srv", true);
  await recorder.requireFiles(task);
  engine.lookInto = async () => [{ storage: "absent", identity: "", mountPoint: "/" }];
  await recorder.requireFiles(task);
  const creating = writer("t2", { ...BIND, bindOptions: { createMountpoint: true } });
  await assert.rejects(
    recorder.requireFiles({ ...creating, requiredBinds: ["/srv"] }),
    isTemporary,
  );
});

test("an empty directory of a record of 0.7.0 stays unknown", async (t) => {
  const { engine, start, path, recorder } = await written(t);
  await recorder.stop();
  const file = JSON.parse(readFileSync(path, "utf8"));
  const { directory: _, mountPoint: __, content: ___, ...old } = file.copies[0];
  writeFileSync(path, JSON.stringify({ ...file, copies: [old] }));
  engine.setFiles("data", false);
  const { lines } = await start();
  assert.deepEqual(await lines(), ["t1"]);
  engine.setFiles("data", true);
  assert.deepEqual(await lines(), ["t1 files"]);
});

test("a running task without a record is recorded once", async (t) => {
  const { engine, start } = makeHost(t);
  engine.directories.make("/srv", true);
  const { lines, facts } = await start(writer("t1", BIND));
  assert.deepEqual(await lines(), ["t1 files"]);
  assert.deepEqual((await start(writer("t1", BIND))).facts.now.copyRecords, facts.now.copyRecords);
});

test("a running task of the last daemon is a writer until the worker has ended it", async (t) => {
  const { engine, start } = makeHost(t);
  engine.createVolume("data");
  const task = writer("t1");
  const { lines, facts } = await start(task);
  assert.deepEqual(await lines(), ["t1"]);
  const local = { task, status: task.status, isAssigned: false, readiness: undefined };
  facts.set("tasks", new Map([[task.id, local]]));
  facts.set("tasks", new Map());
  assert.deepEqual(await lines(), ["t1 none"]);
});

test("a reader, a cache and a volume for one task get no record", async (t) => {
  const { engine, start } = makeHost(t);
  for (const name of ["data", "data-t3", "data-n1"]) engine.createVolume(name);
  const { recorder, facts } = await start();
  await recorder.record(writer("t1", { readOnly: true }));
  await recorder.record(writer("t2", {}, { "weft.failover.after": "0" }));
  await recorder.record(writer("t3", { source: "data-{{.Task.ID}}" }));
  await recorder.record(writer("t4", { source: "data-{{.Node.Hostname}}" }));
  assert.deepEqual(
    facts.now.copyRecords.map(({ volume }) => volume),
    ["data-n1"],
  );
});

test("a damaged file that cannot be replaced stops no writer", async (t) => {
  const { engine, start, path } = makeHost(t);
  engine.createVolume("data");
  writeFileSync(path, '{"format":1,"copies":[{"volume":"data"}]}');
  mkdirSync(`${path}.new`);
  const { run, lines } = await start();
  await run(writer("t1"));
  assert.deepEqual(await lines(), ["t1 files"]);
});

test("a look that has not finished starts no task, and changes no record", async (t) => {
  const { engine, recorder, lines } = await written(t);
  engine.setFiles("data", false);
  engine.lookInto = async (paths) =>
    paths.map(() => ({ storage: "late", identity: "", mountPoint: "" }));
  const task = { ...writer("t2"), requiredFiles: ["data"] };
  await assert.rejects(recorder.requireFiles(task), isTemporary);
  await assert.rejects(recorder.record(task), isTemporary);
  recorder.lookFor(["data"]);
  assert.deepEqual((await recorder.localVolumes()).names.lookedFor, []);
  assert.deepEqual(await lines(), ["t1 files"]);
});

for (const [how, empty] of Object.entries({
  "its files are taken away": (engine: FakeEngine) => engine.setFiles("/srv", false),
  "it is made anew": (engine: FakeEngine) => engine.directories.make("/srv"),
})) {
  test(`a job's directory is no loss after ${how}`, async (t) => {
    const { engine, start } = makeHost(t);
    engine.directories.make("/srv");
    const { run, lines } = await start();
    await run({ ...writer("t1", BIND), jobIteration: 1 });
    empty(engine);
    assert.deepEqual(await lines(), ["t1 none"]);
  });
}

test("a job's directory is missing while its disk is away", async (t) => {
  const { engine, start } = makeHost(t);
  engine.directories.mount("/srv", engine.directories.newDisk());
  const { run, lines } = await start();
  await run({ ...writer("t1", BIND), jobIteration: 1 });
  engine.directories.unmount("/srv");
  assert.deepEqual(await lines(), ["t1 files missing"]);
});

test("a node reads each second only the empty directories for which a task waits", async (t) => {
  const [engine, clock] = [new FakeEngine(), new FakeClock()];
  const lookInto = t.mock.method(engine, "lookInto");
  const paths = ["/idle", "/awaited", "/written"];
  for (const path of paths) engine.directories.make(path);
  const watch = new DirectoryWatch({ engine, clock }, () => {});
  t.after(() => watch.stop());
  await watch.watch(paths, { awaited: ["/awaited"], written: ["/written"] });
  const readAfter = async (seconds: number) => {
    for (let left = seconds; left > 0; left--) {
      clock.advance(1_000);
      await setImmediate();
    }
    return lookInto.mock.calls.at(-1)?.arguments[0];
  };
  assert.deepEqual(await readAfter(1), ["/awaited", "/written"]);
  assert.deepEqual(await readAfter(29), paths);
  assert.deepEqual(await readAfter(1), ["/awaited"]);
});

test("the thousands of volumes of a CI runner leave room for a database's facts", async (t) => {
  const { engine, recorder, facts } = await written(t);
  const others = Array.from({ length: 3_000 }, (_, at) => `runner-${at}-cache-${"f".repeat(64)}`);
  for (const name of others) engine.createVolume(name);
  const report = volumeReportOf(await recorder.localVolumes(), facts.now.copyRecords);
  const node = makeNode({ description: report });
  assert.ok(JSON.stringify(report).length < 40_000);
  assert.deepEqual([hasFiles(node, "data"), report.copyRecords?.length], [true, 1]);
  assert.ok(others.every((name) => hasVolume(node, name)));
  assert.equal(hasVolume(node, "another"), false);
});
