import assert from "node:assert/strict";
import { test } from "node:test";
import type { TaskID } from "../../../base/ids.ts";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { STATUS_MESSAGES } from "../../../shared/cluster/stored-texts.ts";
import { makeClusterSpec } from "../../../shared/cluster/testing/factories.ts";
import { createMemoryStore } from "../../store/testing/memory-store.ts";
import { Heartbeats, heartbeatTiming, nextHeartbeatMs } from "./heartbeat.ts";
import { NodeLiveness, type NodeLivenessComponents } from "./liveness.ts";

const TIMING = heartbeatTiming(makeClusterSpec());
const T1 = "t1" as TaskID;
const T2 = "t2" as TaskID;

function setUp(init: Partial<Pick<NodeLivenessComponents, "timing">> = {}) {
  const clock = new FakeClock();
  const absences: string[] = [];
  const world = {
    endpoints: [] as string[],
    /** Addresses of endpoints that are probed elsewhere. */
    addresses: {} as Record<string, string>,
    probed: [] as string[],
    answering: new Set<string>(),
    /** Before it no question comes to its end. */
    answered: Promise.resolve(),
    evidence: 0,
    requested: 0,
    /** Whether a node answers the request for a heartbeat. */
    answers: false,
    hasMesh: true,
    isWaitedFor: false,
    hasNoTasksLeft: false,
    gone: [] as string[],
    /** Of the last absence. */
    lostTasks: undefined as readonly string[] | undefined,
  };
  const liveness = new NodeLiveness({
    clock,
    timing: init.timing ?? (() => TIMING),
    probe: {
      askProgram: async (address) => (world.answering.has(address) ? "answered" : "refused"),
      answers: async (address) => {
        world.probed.push(address);
        await world.answered;
        return world.answering.has(address);
      },
    },
    endpoints: () =>
      world.endpoints.map((id) => ({ taskID: id as TaskID, address: world.addresses[id] ?? id })),
    goneTasks: () => world.gone,
    hostAddress: (nodeID) => `host of ${nodeID}`,
    hasMesh: () => world.hasMesh,
    isWaitedFor: () => world.isWaitedFor,
    hasNoTasksLeft: () => world.hasNoTasksLeft,
    onShortSilence: () => {},
    onAbsence: (_nodeID, absence) => {
      absences.push(absence.message === STATUS_MESSAGES.silentHost ? "suspected" : absence.kind);
      world.lostTasks = absence.kind === "unknown" ? absence.lostTasks : undefined;
    },
    onEvidence: () => (world.evidence += 1),
    requestHeartbeat: (nodeID) => {
      world.requested += 1;
      if (world.answers) liveness.onFrame(nodeID);
    },
  });
  /** Advances the clock by heartbeat periods, and lets the answers arrive. */
  const pass = async (ms: number) => {
    for (let left = ms; left > 0; left -= 50) {
      clock.advance(Math.min(50, left));
      await new Promise((resolve) => setImmediate(resolve));
    }
  };
  return { clock, liveness, absences, world, pass };
}

test("by default a node sends a heartbeat each second and is probed after 2.25 s; the user's setting scales both", () => {
  assert.deepEqual(TIMING, { periodMs: 1_000, graceMs: 2_250, patienceMs: 15_000 });
  const slow = makeClusterSpec({ dispatcher: { heartbeatPeriod: 20_000_000_000 } });
  assert.deepEqual(heartbeatTiming(slow), {
    periodMs: 4_000,
    graceMs: 9_000,
    patienceMs: 60_000,
  });
  const pauses = Array.from({ length: 100 }, (_, index) => nextHeartbeatMs(TIMING, `n${index}`));
  assert.ok(pauses.every((pause) => pause > 749 && pause <= 1_000));
  assert.ok(new Set(pauses).size > 50, "nodes have different pauses");
});

test("the leading manager's own node sends a tenth of the heartbeats, and stays alive with them", async () => {
  const heartbeats = new Heartbeats(createMemoryStore(), "n1");
  assert.ok(heartbeats.answer("n2").nextMs <= 1_000);
  assert.ok(heartbeats.answer("n1").nextMs > 7_000);
  const { liveness, absences, pass } = setUp({ timing: (nodeID) => heartbeats.timing(nodeID) });
  liveness.connected("n1");
  liveness.connected("n2");
  for (let period = 0; period < 5; period++) {
    await pass(heartbeats.answer("n1").nextMs);
    assert.equal(liveness.isLate("n1"), false, "it gets updates");
    liveness.onFrame("n1");
  }
  assert.deepEqual(absences, ["suspected", "down"], "n2 alone was silent for too long");
});

test("a node with heartbeats stays alive, and one without heartbeats and endpoints is suspected after the grace period", async () => {
  const { liveness, absences, pass } = setUp();
  liveness.connected("n1");
  for (let period = 0; period < 20; period++) {
    await pass(1_000);
    assert.equal(liveness.onFrame("n1"), false);
  }
  assert.equal(liveness.isLate("n1"), false);
  await pass(2_200);
  assert.deepEqual(absences, []);
  assert.equal(liveness.isLate("n1"), true);
  await pass(100);
  assert.deepEqual(absences, ["suspected"]);
  assert.equal(liveness.onFrame("n1"), true, "back again");
});

test("a dead host is suspected after the grace period, and down after 15 s", async () => {
  const { liveness, absences, world, pass } = setUp();
  world.endpoints = [T1, T2];
  liveness.connected("n1");
  await pass(2_400);
  assert.deepEqual(absences, ["suspected"]);
  assert.deepEqual(liveness.evidence().answering, new Set());
  await pass(12_550);
  assert.deepEqual(absences, ["suspected"]);
  await pass(1_100);
  assert.deepEqual(absences, ["suspected", "down"]);
});

test("a live host without its daemon is not down for as long as a task answers", async () => {
  const { liveness, absences, world, pass } = setUp();
  world.endpoints = [T1, T2];
  world.answering = new Set([T1]);
  liveness.connected("n1");
  liveness.closed("n1");
  await pass(200);
  assert.deepEqual(
    liveness.evidence().lost,
    new Set([T2]),
    "an endpoint without an answer is lost at once",
  );
  assert.deepEqual(absences, []);
  await pass(2_300);
  assert.deepEqual(new Set(absences), new Set(["unknown"]));
  await pass(11_000);
  assert.deepEqual(new Set(absences), new Set(["unknown"]));
  assert.equal(world.lostTasks, undefined, "a restarting daemon may still report the task's end");
  await pass(60_000);
  assert.deepEqual([new Set(absences), world.lostTasks], [new Set(["unknown"]), [T2]]);
  assert.deepEqual(liveness.evidence().answering, new Set([T1]));
  world.answering = new Set();
  await pass(1_100);
  assert.equal(absences.at(-1), "suspected");
  assert.deepEqual(liveness.evidence().answering, new Set());
});

for (const [cutMs, isWaitedFor, state] of [
  [6_000, false, "unknown"],
  [25_000, true, "unknown"],
  [25_000, false, "down"],
] as const) {
  test(`a host without its daemon is ${state} after a cut of ${cutMs} ms, if ${isWaitedFor ? "a" : "no"} task waits for it`, async () => {
    const { liveness, absences, world, pass } = setUp();
    Object.assign(world, { endpoints: [T1], answering: new Set([T1]), isWaitedFor });
    liveness.connected("n1");
    await pass(3_000);
    world.answering = new Set();
    await pass(cutMs);
    const down = cutMs > TIMING.patienceMs ? ["down"] : [];
    assert.deepEqual(absences.splice(0), ["unknown", "suspected", ...down]);
    world.answering = new Set([T1]);
    await pass(30_000);
    assert.deepEqual([...new Set(absences)], state === "down" ? [] : [state]);
  });
}

test("tasks that ended with their host get no clients when the host answers again", async () => {
  const { liveness, absences, world, pass } = setUp();
  Object.assign(world, { endpoints: [T1, T2], addresses: { [T2]: "host" }, isWaitedFor: true });
  liveness.connected("n1");
  await pass(3_000);
  world.answering.add("host");
  await pass(TIMING.periodMs);
  assert.deepEqual(absences, ["suspected", "unknown"]);
  assert.deepEqual(liveness.evidence().lost, new Set([T1]));

  world.answering.add(T1);
  await pass(TIMING.graceMs);
  assert.deepEqual(liveness.evidence().lost, new Set(), "a later answer corrects a lost probe");
});

test("after an election a node stays ready for 5 s, and a host that answers is never down", async () => {
  const { liveness, absences, world, pass } = setUp();
  Object.assign(world, { endpoints: [T1], answering: new Set([T1]) });
  liveness.remember("n1", "ready");
  await pass(4_950);
  assert.equal(absences.length, 0);
  await pass(100);
  assert.deepEqual(absences, ["unknown"]);
  await pass(30_000);
  assert.deepEqual([new Set(absences), world.lostTasks], [new Set(["unknown"]), []]);
});

test("after an election a node that the gossip reports as dead is suspected after 2 s", async () => {
  const { liveness, absences, pass } = setUp();
  liveness.remember("n1", "ready");
  liveness.declaredDead("n1");
  await pass(2_050);
  assert.deepEqual(absences, ["suspected"]);
  await pass(5_000);
  assert.deepEqual(absences, ["suspected"]);
});

test("a host that dies while its daemon is away is suspected with its last endpoint", async () => {
  const { liveness, absences, world, pass } = setUp();
  world.endpoints = [T1];
  world.answering = new Set([T1]);
  liveness.connected("n1");
  await pass(3_000);
  assert.deepEqual(absences, ["unknown"]);
  world.answering = new Set();
  await pass(1_100);
  assert.equal(absences.at(-1), "suspected");
});

test("after a cut several nodes may return, so the others are probed before the first one gets a mesh", async () => {
  const { liveness, absences, world, pass } = setUp();
  world.endpoints = [T1];
  for (const id of ["n1", "n2", "n3"]) liveness.connected(id);
  await pass(2_400);
  assert.deepEqual(absences.splice(0), ["suspected", "suspected", "suspected"]);
  const first = liveness.findReturned("n1");
  await pass(500);
  world.answering = new Set(["host of n2"]);
  await pass(100);
  assert.deepEqual(absences.splice(0), ["unknown", "unknown"]);
  const last = liveness.findReturned("n3");
  await pass(100);
  assert.deepEqual([await first, await last], [true, true]);
  assert.deepEqual(absences.splice(0), ["unknown"]);
  assert.deepEqual(liveness.evidence().lost, new Set());
  for (const id of ["n1", "n3"]) liveness.connected(id);
  assert.equal(await liveness.findReturned("n1"), false);
  world.answering = new Set();
  await pass(2_400);
  assert.deepEqual(
    absences.splice(0),
    ["suspected", "suspected"],
    "n2 has longer to find the way back",
  );
  await pass(13_000);
  assert.deepEqual(absences, ["down", "down", "down"]);
});

test("nodes that died at the same time are suspected again, and earlier dead ones are not probed", async () => {
  const { liveness, absences, world, pass } = setUp();
  liveness.connected("n1");
  await pass(5_000);
  for (const id of ["n2", "n3"]) liveness.connected(id);
  await pass(2_400);
  const back = liveness.findReturned("n2");
  await pass(2_100);
  assert.equal(await back, true);
  assert.deepEqual(absences, ["suspected", "suspected", "suspected", "unknown"]);
  assert.ok(!world.probed.includes("host of n1"));
});

test("a daemon that comes back in time was never away", async () => {
  const { liveness, absences, world, pass } = setUp();
  world.endpoints = [T1];
  liveness.connected("n1");
  liveness.closed("n1");
  await pass(1_000);
  assert.deepEqual(liveness.evidence().lost, new Set([T1]));
  liveness.connected("n1");
  assert.deepEqual(liveness.evidence().lost, new Set());
  await pass(2_000);
  assert.deepEqual(absences, []);
});

test("a daemon that is away may be back soon; while its host answers it is waited for during Docker's grace period", async () => {
  const { clock, liveness, world, pass } = setUp();
  world.endpoints = [T1];
  world.answering = new Set([T1]);
  liveness.connected("n1");
  const left = () => (liveness.expectedUntil(5_000).get("n1") ?? 0) - clock.monotonic();
  await pass(1_000);
  assert.equal(left(), 4_000);
  await pass(5_000);
  assert.equal(left(), 9_000);
  await pass(10_000);
  assert.equal(left(), -1_000);
  world.answering = new Set();
  await pass(1_100);
  assert.equal(liveness.expectedUntil(5_000).size, 0);
});

test("the time for a restart counts from the end of the session, however old the last heartbeat is", async () => {
  const { clock, liveness, pass } = setUp();
  liveness.connected("n1");
  await pass(2_000);
  liveness.closed("n1");
  assert.equal(liveness.expectedUntil(5_000).get("n1"), clock.monotonic() + 5_000);
});

test("a node that has not found the new leader yet is expected for as long as a silent one", () => {
  const { clock, liveness } = setUp();
  liveness.remember("n1", "ready");
  assert.equal(liveness.expectedUntil(5_000).get("n1"), clock.monotonic() + 15_000);
});

test("members from before a manager's start have time to reconnect", async () => {
  const { liveness, absences, pass } = setUp();
  liveness.remember("n1", "awaited");
  liveness.remember("n2", "awaited");
  await pass(5_000);
  liveness.connected("n1");
  for (let period = 0; period < 12; period++) {
    await pass(1_000);
    liveness.onFrame("n1");
  }
  assert.deepEqual(absences, ["down"]);
});

test("endpoints that do not answer get no traffic while a restarted manager waits for their node", async () => {
  const { liveness, absences, world, pass } = setUp();
  world.endpoints = [T1, T2];
  world.answering = new Set([T1]);
  world.hasMesh = false;
  liveness.remember("n1", "awaited");
  await pass(5_000);
  assert.deepEqual(liveness.evidence().lost, new Set(), "its own host may just have booted");
  world.hasMesh = true;
  await pass(1_100);
  assert.deepEqual(liveness.evidence().lost, new Set([T2]));
  liveness.connected("n2");
  assert.deepEqual(liveness.evidence().lost, new Set(), "both may have been cut off");
  world.answering = new Set();
  await pass(1_100);
  assert.deepEqual(liveness.evidence().lost, new Set([T1, T2]));
  liveness.forget("n2");
  assert.deepEqual(absences, [], "it has its time all the same");
  await pass(8_000);
  assert.deepEqual(absences, ["suspected"], "an endpoint has answered less than 15 s ago");
});

test("and probes from before another node returned do not count", async () => {
  const { liveness, world, pass } = setUp();
  world.endpoints = [T1];
  liveness.remember("n1", "awaited");
  const { promise, resolve } = Promise.withResolvers<void>();
  world.answered = promise;
  await pass(2_300);
  assert.deepEqual(world.probed, [T1]);
  liveness.connected("n2");
  resolve();
  await pass(50);
  assert.deepEqual(liveness.evidence().lost, new Set());
  await pass(1_000);
  assert.deepEqual(liveness.evidence().lost, new Set([T1]));
});

test("a manager that was stalled itself does not blame its nodes", async () => {
  const { clock, liveness, absences, pass } = setUp();
  // The loop stands still for ten seconds: what nodes sent meanwhile is still to be read.
  let late = 0;
  const monotonic = clock.monotonic.bind(clock);
  clock.monotonic = () => monotonic() + late;
  liveness.connected("n1");
  await pass(1_000);
  late = 10_000;
  await pass(1_200);
  assert.deepEqual(absences, []);
  liveness.onFrame("n1");
  await pass(2_200);
  assert.deepEqual(absences, []);
});

test("a node that the gossip reports as dead is suspected at once if its heartbeat is late, whatever its period", async () => {
  const { liveness, absences, world, pass } = setUp();
  liveness.connected("n1");
  liveness.suspected("n1");
  assert.equal(world.requested, 1);
  await pass(1_500);
  assert.deepEqual(absences, [], "a suspicion alone is no absence");
  liveness.declaredDead("n1");
  await pass(50);
  assert.deepEqual(absences, ["suspected"]);
  assert.equal(world.requested, 1);
});

test("a node that gossip declares dead without suspecting it first has half a second for a heartbeat", async () => {
  const { liveness, absences, pass } = setUp();
  liveness.connected("n1");
  liveness.declaredDead("n1");
  await pass(450);
  assert.deepEqual(absences, []);
  await pass(100);
  assert.deepEqual(absences, ["suspected"]);
});

test("endpoints of a suspected node without a heartbeat are probed before gossip declares it dead", async () => {
  const { liveness, absences, world, pass } = setUp();
  world.endpoints = [T1];
  liveness.connected("n1");
  liveness.connected("n2");
  liveness.suspected("n1");
  await pass(1_000);
  assert.deepEqual(world.probed, [], "not before the heartbeat is overdue");
  await pass(450);
  assert.deepEqual(world.probed, [T1]);
  assert.deepEqual(liveness.evidence().lost, new Set(), "a suspicion hides no endpoint");
  liveness.declaredDead("n1");
  await pass(50);
  assert.deepEqual(absences, ["suspected"]);
  assert.deepEqual(world.probed, [T1], "the answer was there already");
});

test("a suspected node that sends a heartbeat is not probed, and old answers do not count", async () => {
  const { liveness, absences, world, pass } = setUp();
  world.endpoints = [T1];
  world.answering = new Set([T1]);
  liveness.connected("n1");
  liveness.suspected("n1");
  await pass(600);
  liveness.onFrame("n1");
  await pass(1_000);
  assert.deepEqual(world.probed, []);
  liveness.suspected("n1");
  await pass(1_100);
  assert.deepEqual(world.probed, [T1]);
  liveness.onFrame("n1");
  // It fails one heartbeat later, so earlier answers of its endpoints no longer count.
  world.answering = new Set();
  liveness.declaredDead("n1");
  await pass(600);
  assert.deepEqual(world.probed, [T1, T1]);
  assert.deepEqual(absences, ["suspected"]);
});

test("a node with heartbeats is alive, whatever the gossip reports; then the usual timeout applies", async () => {
  const { liveness, absences, world, pass } = setUp();
  liveness.connected("n1");
  world.answers = true;
  liveness.suspected("n1");
  await pass(1_000);
  liveness.declaredDead("n1");
  await pass(2_200);
  assert.deepEqual(absences, []);
  await pass(1_200);
  assert.deepEqual(absences, ["suspected"]);
  liveness.declaredDead("n1");
  liveness.suspected("unknown");
  liveness.declaredDead("unknown");
  await pass(3_000);
  assert.deepEqual(absences, ["suspected"]);
});

test("a node that lacks only its daemon is unknown when gossip declares it dead", async () => {
  const { liveness, absences, world, pass } = setUp();
  world.endpoints = [T1];
  world.answering = new Set([T1]);
  liveness.connected("n1");
  liveness.closed("n1");
  liveness.declaredDead("n1");
  await pass(600);
  assert.deepEqual(absences, ["unknown"]);
});

test("a host is probed once for all its tasks that no other node reaches, and the result counts for all", async () => {
  const { liveness, absences, world, pass } = setUp();
  world.endpoints = [T1, T2];
  world.addresses = { [T1]: "host", [T2]: "host" };
  world.answering = new Set(["host"]);
  liveness.connected("n1");
  liveness.closed("n1");
  await pass(200);
  assert.deepEqual(world.probed, ["host"]);
  await pass(2_500);
  assert.deepEqual(new Set(absences), new Set(["unknown"]));
  assert.deepEqual(liveness.evidence().answering, new Set([T1, T2]));
  world.answering = new Set();
  await pass(1_500);
  assert.equal(absences.at(-1), "suspected");
  assert.deepEqual(liveness.evidence().lost, new Set([T1, T2]));
});

test("a host does not answer for tasks that its locked daemon announces as gone", async () => {
  const { liveness, absences, world, pass } = setUp();
  world.endpoints = [T1, T2];
  world.addresses = { [T1]: "host", [T2]: "host" };
  Object.assign(world, { answering: new Set(["host"]), gone: [T2], isWaitedFor: true });
  liveness.connected("n1");
  await pass(16_500);
  assert.deepEqual([absences.at(-1), world.lostTasks], ["unknown", [T2]]);
  world.gone = [T1, T2];
  await pass(5_000);
  assert.equal(absences.at(-1), "suspected");
});

test("a silent node that has no tasks left is down at once", async () => {
  const { liveness, absences, world, pass } = setUp();
  world.hasNoTasksLeft = true;
  liveness.connected("n1");
  await pass(2_400);
  assert.deepEqual(absences, ["down"]);
});

test("a new leader gives a suspected node 15 s, and leaves a down node down", async () => {
  const { liveness, absences, pass } = setUp();
  liveness.remember("n1", "unreachable", { isSuspected: true });
  liveness.remember("n2", "unreachable");
  await pass(14_900);
  assert.deepEqual(absences, []);
  await pass(30_000);
  assert.deepEqual(absences, ["down"]);
});
