/** Jobs with a schedule: the API's writes and the control loops together, with a fake clock. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { diagnoser } from "../../../manager/causes/diagnosis.ts";
import { checkNewSpec } from "../../../manager/control/services/service-checks.ts";
import {
  createService,
  rollBackService,
  updateService,
} from "../../../manager/control/services/service-writes.ts";
import { SimulatedCluster } from "../../../manager/orchestrator/testing/simulated-cluster.ts";
import { findService } from "../../../manager/store/queries/finders.ts";
import {
  refuseNewProblems,
  serviceLabelProblems,
} from "../../../shared/cluster/labels/label-problems.ts";
import type { Labels, ServiceMode, ServiceSpec } from "../../../shared/cluster/objects.ts";
import { makeNode, makeService } from "../../../shared/cluster/testing/factories.ts";
import { scheduleFamilies } from "../../manager/schedule-metrics.ts";
import { encodeService } from "./service-view.ts";

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const HOURLY = { "weft.schedule": "0 * * * *" };
const ONCE = { replicatedJob: { maxConcurrent: 1, totalCompletions: 1 } };

function specOf(labels: Labels, mode: ServiceMode = ONCE): ServiceSpec {
  const task = { containerSpec: { image: "job" } };
  return makeService({ name: "job", task, spec: { labels, mode } }).spec;
}

/** A cluster with one job. Its tasks complete at once, unless `isEndless` is set. */
async function withJob(spec: ServiceSpec, { at = "2027-01-01T00:30Z", isEndless = false } = {}) {
  const cluster = await SimulatedCluster.of(["n1", "n2"]);
  const { clock, store } = cluster;
  clock.set(Date.parse(at) - clock.now());
  if (!isEndless) cluster.fates.set("job", "complete");
  const now = () => new Date(clock.now()).toISOString();
  /** The time of each task's creation, as "01T03:00". */
  const starts: string[] = [];
  store.subscribe(({ changes }) => {
    for (const { kind, action } of changes)
      if (kind === "task" && action === "create") starts.push(now().slice(8, 16));
  });
  const id = await store.update((tx) => createService(tx, { spec, now: now() }));
  await cluster.settle();
  const service = () => findService(store.view(), id);
  const request = () =>
    ({
      reference: id,
      version: service().version.index,
      now: now(),
      registryAuthFrom: "spec",
    }) as const;
  const update = async (change: (old: ServiceSpec) => Partial<ServiceSpec>) => {
    const changed = { ...service().spec, ...change(service().spec) };
    await store.update((tx) => updateService(tx, { ...request(), spec: changed }));
    await cluster.settle();
  };
  return {
    cluster,
    starts,
    update,
    force: () =>
      update(({ taskTemplate: task }) => ({
        taskTemplate: { ...task, forceUpdate: task.forceUpdate + 1 },
      })),
    async rollBack() {
      await store.update((tx) => rollBackService(tx, request()));
      await cluster.settle();
    },
    async halfHours(count: number) {
      for (let left = count; left > 0; left--) await cluster.advance(HOUR / 2);
    },
    running: () => cluster.running(id),
    diagnosis: () => diagnoser(store.view(), clock.now())(service()),
    /** The last success as "01T03:00", and the minutes that the job is overdue. */
    success() {
      const [atS = 0, overdueS = 0] = scheduleFamilies(store.view(), clock.now()).map(
        ({ samples }) => samples[0]?.value,
      );
      return [
        atS === 0 ? "never" : new Date(atS * 1_000).toISOString().slice(8, 16),
        overdueS / 60,
      ];
    },
    shown: () => JSON.stringify(encodeService(service(), store.view()).UpdateStatus),
    [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose](),
  };
}

test("a job runs once for each time across restarts, and keeps a short history", async () => {
  await using job = await withJob(specOf(HOURLY));
  assert.partialDeepStrictEqual(job.diagnosis(), {
    condition: "scheduled",
    summary: "no run yet, next run 2027-01-01 01:00 (UTC)",
  });
  for (let step = 0; step < 16; step++) {
    await job.halfHours(1);
    await job.cluster.restart();
  }
  assert.deepEqual(
    job.starts,
    [1, 2, 3, 4, 5, 6, 7, 8].map((hour) => `01T0${hour}:00`),
  );
  assert.equal(job.cluster.store.view().list("task").length, 5);
  assert.partialDeepStrictEqual(job.diagnosis(), {
    condition: "scheduled",
    summary: "1 of 1 task completed, last run 2027-01-01 08:00, next run 2027-01-01 09:00 (UTC)",
  });
});

test("only --force runs it by hand, and only then does the CLI wait", async () => {
  await using job = await withJob(specOf(HOURLY));
  await job.update(() => ({}));
  assert.match(job.shown(), /"State":"completed"/);
  assert.equal(job.starts.length, 0);
  await job.force();
  assert.equal(job.shown(), undefined);
  await job.rollBack();
  await job.rollBack();
  await job.update(() => ({ mode: { replicatedJob: { maxConcurrent: 2, totalCompletions: 2 } } }));
  await job.update(() => ({ labels: { "weft.schedule": "*/10 * * * *" } }));
  await job.update(({ labels }) => ({ labels: { ...labels, "weft.hold": "true" } }));
  await job.halfHours(1);
  await job.update(() => ({ labels: { "weft.schedule": "*/10 * * * *" } }));
  assert.deepEqual(job.starts, ["01T00:30"]);
  assert.match(job.shown(), /"State":"completed"/);
});

test("a job that gets a schedule does not run again, and an update spares an open run", async () => {
  await using job = await withJob(specOf({}), { isEndless: true });
  await job.update(() => ({ labels: HOURLY }));
  await job.update(({ taskTemplate }) => ({
    taskTemplate: { ...taskTemplate, containerSpec: { image: "v2" } },
  }));
  assert.deepEqual([job.starts.length, job.running().length], [1, 1]);
});

for (const [change, expression, at, expected] of [
  ["skipped", "30 2 * * *", "2027-03-27T23:30Z", ["28T01:00"]],
  ["repeated", "30 2 * * *", "2027-10-30T23:30Z", ["31T00:30"]],
  ["skipped", "0 * * * *", "2027-03-27T23:30Z", ["28T00:00", "28T01:00", "28T02:00"]],
  ["repeated", "0 * * * *", "2027-10-30T23:30Z", ["31T00:00", "31T01:00", "31T02:00"]],
] as const) {
  test(`"${expression}" runs once for each time in a ${change} hour`, async () => {
    const labels = { "weft.schedule": expression, "weft.schedule.zone": "Europe/Berlin" };
    await using job = await withJob(specOf(labels), { at });
    await job.halfHours(6);
    assert.deepEqual(job.starts, expected);
  });
}

test("a clock that is set back repeats no run, unless it was wrong by more than a day", async () => {
  await using job = await withJob(specOf(HOURLY));
  await job.halfHours(1);
  job.cluster.clock.set(-2 * HOUR);
  await job.halfHours(6);
  assert.deepEqual(job.starts, ["01T01:00", "01T02:00"]);
  job.cluster.clock.set(-48 * HOUR);
  await job.halfHours(2);
  assert.deepEqual(job.starts.slice(2), ["30T03:00"]);
});

test("a corrected clock that stops the schedule is a problem, until --force or its time ends it", async () => {
  await using job = await withJob(specOf({ "weft.schedule": "*/10 * * * *" }));
  const aheadAndBack = async () => {
    job.cluster.clock.set(2 * HOUR);
    await job.cluster.advance(MINUTE);
    job.cluster.clock.set(-2 * HOUR);
  };
  await aheadAndBack();
  const { condition, causes } = job.diagnosis();
  assert.equal(condition, "warning");
  assert.match(causes[0]?.problem ?? "", /clock .* does not run until 2027-01-01 02:40 \(UTC\)/);
  assert.match(causes[0]?.fix ?? "", /docker service update --force job/);
  await job.force();
  await job.cluster.advance(9 * MINUTE);
  assert.deepEqual(job.starts.slice(1), ["01T00:31", "01T00:40"]);
  assert.deepEqual(job.diagnosis().causes, []);
  await aheadAndBack();
  await job.halfHours(4);
  assert.deepEqual(job.diagnosis().causes, []);
});

test("a clock that is set back by seconds, or past no scheduled time, is no problem", async () => {
  await using job = await withJob(specOf(HOURLY));
  job.cluster.clock.set(-20 * MINUTE);
  assert.deepEqual(job.diagnosis().causes, []);
  await job.cluster.advance(50 * MINUTE);
  job.cluster.clock.set(-5_000);
  assert.deepEqual([job.starts, job.diagnosis().causes], [["01T01:00"], []]);
});

test("of several missed times one is made up, within the deadline", async () => {
  await using job = await withJob(specOf({ ...HOURLY, "weft.schedule.deadline": "10m" }));
  job.cluster.clock.set(5 * HOUR + 35 * MINUTE);
  await job.cluster.advance(MINUTE);
  assert.deepEqual(job.starts, ["01T06:06"]);
  job.cluster.clock.set(HOUR + 10 * MINUTE);
  await job.cluster.advance(MINUTE);
  assert.match(job.diagnosis().causes[0]?.problem ?? "", /run was missed/);
  await job.cluster.advance(43 * MINUTE);
  assert.deepEqual(job.starts, ["01T06:06", "01T08:00"]);
  assert.deepEqual(job.diagnosis().causes, []);
});

for (const [overlap, started, running] of [
  ["skip", 1, 1],
  ["replace", 12, 1],
  ["allow", 10, 10],
] as const) {
  test(`with the rule ${overlap}, an endless job starts ${started} of 12 times`, async () => {
    const spec = specOf({ "weft.schedule": "0,30 * * * *", "weft.schedule.overlap": overlap });
    await using job = await withJob(spec, { isEndless: true });
    await job.halfHours(12);
    assert.deepEqual([job.starts.length, job.running().length], [started, running]);
    assert.equal(job.diagnosis().causes[0]?.kind, started < 12 ? "skipped-run" : undefined);
  });
}

test("a global job waits for its time on a new node, and runs without an absent one", async () => {
  await using job = await withJob(specOf(HOURLY, { globalJob: {} }), { isEndless: true });
  const { cluster } = job;
  await job.halfHours(1);
  for (const { id } of job.running()) await cluster.endTask(id, "complete");
  await cluster.store.update((tx) => tx.put("node", makeNode({ id: "n3", hostname: "n3" })));
  await job.halfHours(2);
  assert.deepEqual(job.starts, ["01T01:00", "01T01:00", "01T02:00", "01T02:00", "01T02:00"]);
  await cluster.changeNode("n3", { state: "down" });
  for (const { id } of job.running()) await cluster.endTask(id, "complete");
  await job.halfHours(2);
  assert.deepEqual(job.starts.slice(5), ["01T03:00", "01T03:00"]);
});

/** A job that does not repeat a failed task. */
function withoutRestarts(spec: ServiceSpec): ServiceSpec {
  return { ...spec, taskTemplate: { ...spec.taskTemplate, restartPolicy: { condition: "none" } } };
}

test("a job is overdue from its first time without a success, longer than its history", async () => {
  await using job = await withJob(withoutRestarts(specOf(HOURLY)));
  job.cluster.fates.set("job", "failed");
  assert.deepEqual(job.success(), ["never", 0]);
  await job.halfHours(4);
  assert.deepEqual(job.success(), ["never", 90]);
  job.cluster.fates.set("job", "complete");
  await job.force();
  assert.deepEqual(job.success(), ["01T02:30", 0]);
  job.cluster.fates.set("job", "failed");
  await job.halfHours(14);
  await job.cluster.restart();
  await job.update(() => ({ labels: { "weft.schedule": "@daily" } }));
  await job.force();
  assert.deepEqual(job.success(), ["01T02:30", 390]);
});

test("other times make no job overdue, and a hold does", async () => {
  await using job = await withJob(specOf(HOURLY));
  await job.halfHours(2);
  await job.update(() => ({ labels: { "weft.schedule": "15 * * * *" } }));
  assert.deepEqual(job.success(), ["01T01:00", 0]);
  await job.update(({ labels }) => ({ labels: { ...labels, "weft.hold": "true" } }));
  await job.halfHours(2);
  assert.deepEqual(job.success(), ["01T01:00", 15]);
});

for (const mode of [
  { replicatedJob: { maxConcurrent: 2, totalCompletions: 2 } },
  { globalJob: {} },
]) {
  test(`a run of a ${Object.keys(mode)[0]} succeeds only with all its tasks`, async () => {
    await using job = await withJob(withoutRestarts(specOf(HOURLY, mode)), { isEndless: true });
    const end = (state: "complete" | "failed") =>
      job.cluster.endTask(job.running()[0]?.id ?? assert.fail("no task"), state);
    await job.halfHours(1);
    await end("complete");
    await end("failed");
    await job.halfHours(2);
    await end("complete");
    assert.deepEqual(job.success(), ["never", 60]);
    await end("complete");
    assert.deepEqual(job.success(), ["01T02:00", 0]);
  });
}

test("a run that ends after the next one has begun is a success too", async () => {
  const spec = specOf({ ...HOURLY, "weft.schedule.overlap": "allow" });
  await using job = await withJob(spec, { isEndless: true });
  await job.halfHours(1);
  const [first] = job.running();
  await job.halfHours(2);
  await job.cluster.endTask(first?.id ?? "", "complete");
  assert.deepEqual(job.success(), ["01T01:00", 0]);
});

test("a wrong schedule is refused with its cause", () => {
  const check = (spec: ServiceSpec) => refuseNewProblems(serviceLabelProblems(spec));
  for (const [labels, message] of [
    [{ "weft.schedule": "0 3 * *" }, /not have five fields.* "0 3 \* \* \*"/],
    [{ "weft.schedule": "0 0 3 * * *" }, /not have five fields/],
    [{ "weft.schedule": "61 * * * *" }, /minute: 61/],
    [{ "weft.schedule": "0 0 30 2 *" }, /no such day/],
    [{ "weft.schedule": "@reboot" }, /is not a schedule/],
    [{ "weft.schedule": "2030-01-01T03:00:00" }, /is not a schedule/],
    [{ ...HOURLY, "weft.schedule.zone": "Berlin" }, /not a time zone.*Europe\/Berlin/],
    [{ ...HOURLY, "weft.schedule.overlap": "Skip" }, /Did you mean 'skip'/],
    [{ ...HOURLY, "weft.schedule.deadline": "0" }, /at least 10s/],
    [{ "weft.schedule.zone": "UTC" }, /no effect without weft.schedule/],
  ] as const) {
    assert.throws(() => check(specOf(labels)), { message });
  }
  assert.throws(() => check(specOf(HOURLY, { global: {} })), /only a job/);
  for (const value of ["@daily", "0 0 29 2 *", " */5 8-18 * * MON-FRI "])
    check(specOf({ "weft.schedule": value }));
});

test("a zone without a file is refused, and a stored one is an error of its job", async () => {
  // Node.js knows this name, and tzdata has no file for it.
  const spec = specOf({ ...HOURLY, "weft.schedule.zone": "SystemV/AST4" });
  const message = /lacks the time zone SystemV\/AST4 in \/usr\/share\/zoneinfo.* package tzdata/;
  assert.throws(() => checkNewSpec(spec), { message });
  await using job = await withJob(spec);
  await job.halfHours(3);
  assert.deepEqual(job.starts, []);
  const { summary, causes } = job.diagnosis();
  assert.match(summary, /no next run/);
  assert.match(causes.map((each) => `${each.problem} ${each.fix}`).join(), message);
  await job.update(() => ({ labels: HOURLY }));
  await job.halfHours(2);
  assert.deepEqual(job.starts, ["01T03:00"]);
});
