import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { createLogger } from "../../base/logger.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import type { Service, Task } from "../../shared/cluster/objects.ts";
import {
  makeNetwork,
  makeNode,
  makeService,
  makeTask,
} from "../../shared/cluster/testing/factories.ts";
import type { Store } from "../store/store.ts";
import { createMemoryStore } from "../store/testing/memory-store.ts";
import { startControlLoops } from "./control-loops.ts";

/** An object as another version or a damaged store could have left it. */
const damaged = (object: object): Service & Task => ({ ...object }) as unknown as Service & Task;

test("a service that cannot be planned is named, and the others get their tasks", async (t) => {
  const { store, logged } = running(t);
  const broken = makeService({ id: "broken", name: "broken" });
  await store.update((tx) => {
    tx.put("service", damaged({ ...broken, spec: { ...broken.spec, mode: undefined } }));
    for (const name of ["web", "db"]) tx.put("service", makeService({ id: name, name }));
  });
  await until(() => placed(store).length === 2);
  assert.match(store.view().get("service", "broken")?.problem ?? "", /^the service cannot be plan/);
  assert.equal(logged.filter((line) => /cannot plan a service.*broken/.test(line)).length, 1);
  // After the repair, the service is planned like any other.
  await store.update((tx) => tx.put("service", { ...broken, problem: "old" }));
  await until(() => placed(store).length === 3);
  assert.equal(store.view().get("service", "broken")?.problem, undefined);
});

test("a task that cannot be scheduled has the reason, and the others get a node", async (t) => {
  const { store, logged } = running(t);
  await store.update((tx) => {
    const sound = makeTask({ id: "sound", serviceID: "s", state: "pending" });
    const spec = { ...sound.spec, placement: { constraints: 7 } };
    tx.put("service", makeService({ id: "s", replicas: 2 }));
    tx.put("task", damaged({ ...sound, id: "odd", slot: 2, spec }));
    tx.put("task", sound);
  });
  await until(() => store.view().get("task", "sound")?.status.state === "assigned");
  await until(() => logged.some((line) => /cannot schedule a task.*odd/.test(line)));
  assert.match(store.view().get("task", "odd")?.status.err ?? "", /^cannot be scheduled: /);
});

test("an object that the allocator cannot read is named, and new tasks get their addresses", async (t) => {
  const { store, logged } = running(t);
  await store.update((tx) => {
    const odd = makeTask({ id: "odd", serviceID: "gone", desiredState: "shutdown" });
    tx.put("task", damaged({ ...odd, networksAttachments: undefined }));
    tx.put("service", makeService({ id: "web", ports: [PORT] }));
  });
  await until(() => placed(store).length === 1);
  assert.equal(placed(store)[0]?.networksAttachments[0]?.addresses.length, 1);
  assert.ok(logged.some((line) => /cannot allocate.*task odd: cannot be read/.test(line)));
});

test("thousands of tasks are created, allocated and placed in bounded transactions", async (t) => {
  const { store } = running(t);
  let largest = 0;
  store.subscribe(({ changes }) => {
    largest = Math.max(largest, changes.filter(({ kind }) => kind === "task").length);
  });
  await store.update((tx) => tx.put("service", makeService({ id: "web", replicas: 3_500 })));
  await until(() => placed(store).length === 3_500);
  assert.ok(largest <= 1_000, `${largest} tasks in one transaction`);
  await store.update((tx) => tx.delete("service", "web"));
  await until(() => placed(store).every(({ desiredState }) => desiredState === "remove"));
  const ids = placed(store).map(({ id }) => id);
  for (const part of [ids.slice(0, 1_000), ids.slice(1_000, 2_000), ids.slice(2_000)]) {
    largest = 0;
    await store.update((tx) => {
      for (const id of part) {
        const task = tx.get("task", id);
        if (task !== undefined)
          tx.put("task", { ...task, status: { ...task.status, state: "shutdown" } });
      }
    });
  }
  largest = 0;
  await until(() => store.view().list("task").length === 0);
  assert.ok(largest <= 1_000, `${largest} tasks in one transaction`);
});

const PORT = {
  protocol: "tcp",
  targetPort: 80,
  publishedPort: 8080,
  publishMode: "ingress",
} as const;

function running(t: TestContext) {
  const store = createMemoryStore();
  const logged: string[] = [];
  const log = createLogger({ write: (line) => void logged.push(line) });
  const clock = new FakeClock();
  void store.update((tx) => {
    tx.put("network", makeNetwork());
    for (const id of ["n1", "n2"]) tx.put("node", makeNode({ id }));
  });
  const loops = startControlLoops({ store, clock, log, hostRoutes: () => [] });
  t.after(() => loops.stop());
  return { store, logged };
}

function placed(store: Store): readonly Task[] {
  return store
    .view()
    .list("task")
    .filter(({ status }) => status.state === "assigned");
}

async function until(isSo: () => boolean): Promise<void> {
  for (let turn = 0; turn < 5_000 && !isSo(); turn++) await setImmediate();
  assert.ok(isSo());
}
