import assert from "node:assert/strict";
import { it } from "node:test";
import type { PortConfig, TaskStatus } from "../../../shared/cluster/objects.ts";
import { LATE_CLIENTS_MS_MAX } from "../../../shared/mesh/stop-limits.ts";
import { makeTask } from "../testing/fakes.ts";
import { LAST_REQUESTS_MS } from "./drain-limit.ts";
import {
  HIDING_MS_MAX,
  isDrained,
  isHiding,
  NOT_STOPPING,
  type StopEvent,
  type StopWorld,
  step,
  UNHEALTHY_DRAIN_MS_MAX,
} from "./stop-step.ts";

const PID = 7;
const TIMEOUT_MS = 20_000;
const WALL = 1_000_000;
const RUNNING: TaskStatus = { timestamp: "", state: "running", message: "started" };

/** A running task with a published port. `at` feeds an event, and returns the effects as text. */
function running(publishMode: PortConfig["publishMode"], init: Partial<StopWorld> = {}) {
  const ports = [{ protocol: "tcp", targetPort: 80, publishedPort: 8080, publishMode }] as const;
  const task = makeTask("t1", {
    endpoint: { spec: { mode: "vip", ports }, ports, virtualIPs: [] },
    serviceAnnotations: { name: "web", labels: { "weft.drain.timeout": `${TIMEOUT_MS}ms` } },
  });
  const now = { monotonic: 0, wall: WALL };
  let world = { now, task, status: RUNNING, isLast: false, drainingSince: undefined, ...init };
  let state = NOT_STOPPING;
  return {
    isDrained: () => isDrained(state, world, PID),
    isHiding: () => isHiding(state, world),
    orderStop() {
      world = { ...world, task: { ...task, desiredState: "shutdown" } };
    },
    at(ms: number, kind: StopEvent["kind"]): readonly string[] {
      world = { ...world, now: { monotonic: ms, wall: WALL + ms } };
      const next = step(state, kind === "check" ? { kind, pid: PID } : { kind }, world);
      state = next.state;
      return next.effects.map((effect) => {
        if (effect.kind === "report renewed") {
          world = { ...world, status: { ...world.status, renewed: true } };
        }
        return "timeoutMs" in effect ? `${effect.kind} ${effect.timeoutMs}` : effect.kind;
      });
    },
  };
}

it("a task drains once, from its order to stop", () => {
  const task = running("ingress");
  assert.deepEqual(task.at(0, "check"), []);
  task.orderStop();
  assert.deepEqual(task.at(100, "check"), ["store start", `drain ${TIMEOUT_MS}`]);
  assert.deepEqual([task.at(200, "check"), task.isDrained()], [[], false]);
  assert.deepEqual(task.at(300, "drained"), ["report duration", "continue"]);
  assert.deepEqual([task.at(300, "check"), task.isDrained()], [[], true]);
});

it("a restart of the daemon leaves a drain its remaining time, and a moment at least", () => {
  const cases = [
    { agoMs: 5_000, leftMs: TIMEOUT_MS - 5_000 },
    { agoMs: 2 * TIMEOUT_MS, leftMs: LAST_REQUESTS_MS },
    // The host's clock was set back.
    { agoMs: -5_000, leftMs: TIMEOUT_MS },
  ];
  for (const { agoMs, leftMs } of cases) {
    const task = running("ingress", { drainingSince: WALL - agoMs });
    task.orderStop();
    assert.deepEqual(task.at(0, "check"), ["store start", `drain ${leftMs}`]);
  }
});

it("a service's last task is renewed first, and then has less time for late clients", () => {
  const cases = [
    { renewedAt: 1_000, events: [], lateMs: LATE_CLIENTS_MS_MAX },
    { renewedAt: TIMEOUT_MS, events: [], lateMs: LAST_REQUESTS_MS },
    // The grace period took the time, and the earlier connections did not.
    { renewedAt: TIMEOUT_MS, events: ["grace over"], lateMs: LATE_CLIENTS_MS_MAX },
  ] as const;
  for (const { renewedAt, events, lateMs } of cases) {
    const task = running("ingress", { isLast: true });
    assert.deepEqual(task.at(0, "check"), ["store start", `renew ${TIMEOUT_MS}`]);
    assert.deepEqual(task.at(10, "check"), []);
    for (const event of events) task.at(renewedAt, event);
    assert.deepEqual(task.at(renewedAt, "renewed"), ["continue"]);
    assert.deepEqual(task.at(renewedAt, "check"), ["report renewed"]);
    task.orderStop();
    assert.deepEqual(task.at(renewedAt, "check"), [`drain ${lateMs}`]);
  }
});

it("a last task that must stop during its renewal keeps the rest of the timeout", () => {
  const task = running("ingress", { isLast: true });
  task.at(0, "check");
  task.orderStop();
  assert.deepEqual(task.at(2_000, "check"), [`drain ${TIMEOUT_MS - 2_000}`, "report renewed"]);
});

it("host-mode ports close between the earlier and the late connections", () => {
  const task = running("host");
  task.orderStop();
  assert.deepEqual(task.at(0, "check"), ["store start", `renew ${TIMEOUT_MS}`]);
  assert.deepEqual(task.at(1_000, "renewed"), ["close ports"]);
  assert.deepEqual(task.at(1_010, "closed"), [`drain ${LATE_CLIENTS_MS_MAX}`]);
});

it("a last task with host-mode ports is renewed only once", () => {
  const task = running("host", { isLast: true });
  task.at(0, "check");
  task.at(1_000, "renewed");
  task.at(1_000, "check");
  task.orderStop();
  assert.deepEqual(task.at(1_100, "check"), ["close ports"]);
});

it("an unhealthy task waits until it is hidden, and drains only for a moment", () => {
  const task = running("ingress", { status: { ...RUNNING, unhealthy: true } });
  assert.deepEqual(task.at(0, "check"), [`wait for hiding ${HIDING_MS_MAX}`]);
  assert.equal(task.isHiding(), true);
  assert.deepEqual([task.at(HIDING_MS_MAX, "hiding over"), task.isHiding()], [["continue"], false]);
  task.orderStop();
  assert.deepEqual(task.at(HIDING_MS_MAX, "check").at(-1), `drain ${UNHEALTHY_DRAIN_MS_MAX}`);
});
