import assert from "node:assert/strict";
import { test } from "node:test";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import type { Mesh, MeshEndpoint, MeshService } from "../../../shared/mesh/mesh.ts";
import { AWAITED_MS_MAX } from "../../../shared/mesh/stop-limits.ts";
import {
  makeIngress,
  makeMeshEndpoint,
  makeMeshService,
  makeOverlay,
} from "../../../shared/mesh/testing/mesh-parts.ts";
import { AwaitedServices } from "./awaited-services.ts";
import { correctedMesh, type EndpointOverride } from "./corrected-mesh.ts";

type States = readonly MeshEndpoint["state"][];

/** One service, in the mesh and in a network. */
function mesh(...states: States): Mesh {
  const endpoints = states.map((state, at) => makeMeshEndpoint({ taskID: `t${at}`, state }));
  const services = [makeMeshService({ endpoints })];
  const networks = [makeIngress({ services }), makeOverlay({ services })];
  return { revision: 1, nodes: [], networks };
}

/** A task of it was ended from outside, and the next one is to begin at once. */
function interrupted(...states: States): Mesh {
  const { networks, ...rest } = mesh(...states);
  const marked = (service: MeshService) => ({ ...service, interrupted: true as const });
  return {
    ...rest,
    networks: networks.map((one) => ({ ...one, services: one.services.map(marked) })),
  };
}

function awaiting({ isNewDaemon = false } = {}) {
  const clock = new FakeClock();
  let changes = 0;
  const services = new AwaitedServices(clock, () => changes++);
  /** Whether it is awaited: in the mesh, and in its network. */
  const isAwaited = (assigned: Mesh, words: Readonly<Record<string, "ready" | "gone">> = {}) => {
    const announced = new Map<string, EndpointOverride>(
      Object.entries(words).map(([taskID, state]) => [taskID, { state }]),
    );
    const marked = services.mark(correctedMesh(assigned, announced), assigned, announced);
    const found = marked.networks.map(({ services: [service] }) => service?.awaited);
    assert.equal(found[0], found[1]);
    return found[0] === true;
  };
  if (!isNewDaemon) isAwaited(mesh());
  return { clock, services, isAwaited, changes: () => changes };
}

test("a service is awaited from when its last task makes room until the next one serves", () => {
  const { clock, isAwaited } = awaiting();
  assert.equal(isAwaited(mesh("live", "starting")), false);
  assert.equal(isAwaited(mesh("draining", "starting")), true);
  assert.equal(isAwaited(mesh("starting")), true, "the old one is gone");
  assert.equal(isAwaited(mesh("starting"), { t0: "ready" }), false);
  assert.deepEqual(clock.pending(), []);
});

test("a service is awaited if its last task ended with its Engine, according to the managers", () => {
  const { isAwaited } = awaiting();
  assert.equal(isAwaited(mesh("live")), false);
  assert.equal(isAwaited(interrupted("live")), false);
  assert.equal(isAwaited(interrupted()), true, "nobody knows yet where the next one will be");
  assert.equal(isAwaited(interrupted("starting")), true);
  assert.equal(isAwaited(interrupted("starting"), { t0: "ready" }), false);
  assert.equal(isAwaited(mesh("live")), false);
});

test("the first task, a replacement after a failure, and tasks that will not come are not awaited", () => {
  const { clock, isAwaited } = awaiting();
  assert.equal(isAwaited(mesh("starting")), false);
  assert.equal(isAwaited(mesh("draining")), false);
  assert.deepEqual(clock.pending(), []);
});

test("clients keep waiting when the daemon restarts between the last task and the next one", () => {
  const { isAwaited } = awaiting({ isNewDaemon: true });
  assert.equal(isAwaited(mesh("starting")), true);
  assert.equal(isAwaited(mesh("starting")), true);
  assert.equal(isAwaited(mesh("live")), false);
  assert.equal(isAwaited(mesh("starting")), false, "a replacement after a failure");
});

test("after a task's announced end, clients wait for the managers' decision, and only briefly without one", () => {
  const { clock, isAwaited } = awaiting();
  assert.equal(isAwaited(mesh("live"), { t0: "gone" }), true);
  assert.equal(isAwaited(mesh("starting")), false, "the task has failed");
  assert.equal(isAwaited(mesh("live"), { t0: "gone" }), true);
  clock.advance(10_000);
  assert.equal(isAwaited(mesh("live"), { t0: "gone" }), false);
});

for (const before of [["draining"], []] as const) {
  test(`clients keep waiting if a second update ends the successor of a ${before[0] ?? "removed"} task, and the gossip says so first`, () => {
    const { clock, isAwaited } = awaiting();
    const ended = { [`t${before.length}`]: "gone" } as const;
    assert.equal(isAwaited(mesh("draining", "starting")), true);
    clock.advance(AWAITED_MS_MAX - 1);
    assert.equal(isAwaited(mesh(...before, "starting"), ended), true);
    assert.equal(isAwaited(mesh(...before, "starting", "starting"), ended), true);
    clock.advance(1);
    assert.equal(isAwaited(mesh(...before, "starting"), ended), false, "the first limit holds");
  });
}

test("beside a draining task, clients wait after the end of a successor that only the gossip has shown as ready", () => {
  const { isAwaited } = awaiting();
  assert.equal(isAwaited(mesh("draining", "starting"), { t1: "ready" }), false);
  assert.equal(isAwaited(mesh("draining", "starting"), { t1: "gone" }), true);
  assert.equal(isAwaited(mesh("draining")), false, "no task follows");
});

test("the announced end of a first task makes no client wait", () => {
  assert.equal(awaiting().isAwaited(mesh("starting"), { t0: "gone" }), false);
});

test("waiting is limited in time", () => {
  const { clock, isAwaited, changes } = awaiting();
  const assigned = mesh("draining", "starting");
  assert.equal(isAwaited(assigned), true);
  clock.advance(AWAITED_MS_MAX - 1);
  assert.equal(isAwaited(mesh("starting")), true);
  clock.advance(1);
  assert.equal(changes(), 1);
  assert.equal(isAwaited(mesh("starting")), false);
  assert.equal(isAwaited(mesh("draining", "starting")), false, "it is the same succession");
  assert.equal(isAwaited(mesh("live")), false);
  assert.equal(isAwaited(assigned), true, "the next one");
});

test("a network of which nothing has changed comes out as the very same", () => {
  const { services } = awaiting();
  const assigned = mesh("draining", "starting");
  const marked = () =>
    services.mark(correctedMesh(assigned, new Map()), assigned, new Map()).networks[0];
  assert.equal(marked(), marked());
});
