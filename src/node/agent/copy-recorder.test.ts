import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { systemClock } from "../../base/clock.ts";
import { silentLogger } from "../../base/logger.ts";
import { systemRandom } from "../../base/random.ts";
import type { Labels, Mount, Task } from "../../shared/cluster/objects.ts";
import { makeTask } from "../../shared/cluster/testing/factories.ts";
import { COPY_RECORDS_FILE, CopyRecorder } from "./copy-recorder.ts";
import { FactTable } from "./facts.ts";

function writer(id: string, mount: Partial<Mount> = {}, labels: Labels = {}): Task {
  const task = makeTask({ id });
  const mounts = [{ type: "volume", source: "data", target: "/data", ...mount } as const];
  return {
    ...task,
    serviceAnnotations: { name: "db", labels },
    spec: { ...task.spec, containerSpec: { image: "db", mounts } },
  };
}

/** `disk.identity` is that of every volume, and `disk.name` that of their disk. `start` is a daemon's start. */
function makeHost(t: TestContext) {
  const directory = mkdtempSync(join(tmpdir(), "weft-copies-"));
  const recorders: CopyRecorder[] = [];
  t.after(async () => {
    for (const recorder of recorders) await recorder.stop();
    rmSync(directory, { recursive: true });
  });
  const disk = { identity: "first", name: "data disk" };
  const engine = {
    inspectVolume: async () => ({ ...disk, driver: "local", options: {}, labels: {} }),
    volumeDisk: async () => disk.name,
    localVolumes: async () => ({ localVolumes: ["data"] }),
  };
  const start = async (...running: Task[]) => {
    const facts = new FactTable().of("CopyRecorder");
    const recorder = new CopyRecorder(
      {
        facts,
        engine,
        nodeID: "id",
        hostname: "n1",
        clock: systemClock,
        random: systemRandom,
        log: silentLogger,
      },
      directory,
    );
    recorders.push(recorder);
    recorder.start(running);
    await recorder.localVolumes();
    const lines = () =>
      facts.now.copyRecords.map(
        ({ volume, writers, isMissing, isDeleted }) =>
          `${volume} ${writers.map(({ taskID }) => taskID).join()}${isDeleted ? " deleted" : isMissing ? " missing" : ""}`,
      );
    return { recorder, facts, lines };
  };
  return { disk, start, path: join(directory, COPY_RECORDS_FILE) };
}

test("a record outlives its daemon, and returns with its disk", async (t) => {
  const { disk, start } = makeHost(t);
  await (await start()).recorder.record(writer("t1"));
  Object.assign(disk, { identity: "second", name: "system disk" });
  const { recorder, lines } = await start();
  assert.deepEqual(lines(), ["data t1 missing"]);
  await recorder.record(writer("t2"));
  Object.assign(disk, { identity: "first", name: "data disk" });
  await recorder.localVolumes();
  assert.deepEqual(lines(), ["data t2 missing", "data t1"]);
});

test("a copy that is missing on its own disk stays deleted while that disk is away", async (t) => {
  const { disk, start } = makeHost(t);
  await (await start()).recorder.record(writer("t1"));
  disk.identity = "second";
  const { recorder, lines } = await start();
  assert.deepEqual(lines(), ["data t1 deleted"]);
  disk.name = "system disk";
  await recorder.localVolumes();
  assert.deepEqual(lines(), ["data t1 deleted"]);
});

test("a running task of 0.6.0 is recorded once", async (t) => {
  const { start } = makeHost(t);
  const { lines, facts } = await start(writer("t1"));
  assert.deepEqual(lines(), ["data t1"]);
  assert.deepEqual((await start(writer("t1"))).facts.now.copyRecords, facts.now.copyRecords);
});

test("a reader, a cache and a volume for one task get no record", async (t) => {
  const { recorder, lines } = await makeHost(t).start();
  await recorder.record(writer("t1", { readOnly: true }));
  await recorder.record(writer("t2", {}, { "weft.failover.after": "0" }));
  await recorder.record(writer("t3", { source: "data-{{.Task.ID}}" }));
  await recorder.record(writer("t4", { source: "data-{{.Node.Hostname}}" }));
  assert.deepEqual(lines(), ["data-n1 t4"]);
});

test("a damaged file that cannot be replaced stops no writer", async (t) => {
  const { start, path } = makeHost(t);
  writeFileSync(path, '{"format":1,"copies":[{"volume":"data"}]}');
  mkdirSync(`${path}.new`);
  const { recorder, lines } = await start();
  await recorder.record(writer("t1"));
  assert.deepEqual(lines(), ["data t1"]);
});
