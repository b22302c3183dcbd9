/** On a slow manager, a pass has time for only one service. A service that keeps changing must not delay the others. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { silentLogger } from "../../base/logger.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { makeTask } from "../../shared/cluster/testing/factories.ts";
import type { Store } from "../store/store.ts";
import { createMemoryStore } from "../store/testing/memory-store.ts";
import { Orchestrator } from "./orchestrator.ts";
import { TaskReaper } from "./reapers/task-reaper.ts";

class SlowClock extends FakeClock {
  #readings = 0;
  override monotonic(): number {
    return 1_000 * this.#readings++;
  }
}

// The tasks have no service. So the orchestrator marks them for removal, and the reaper deletes the marked ones.
for (const [Loop, init] of [
  [Orchestrator, {}],
  [TaskReaper, { state: "shutdown", desiredState: "remove" }],
] as const) {
  test(`the ${Loop.name} takes services in the order in which they began to wait`, async () => {
    const store = createMemoryStore({ clock: new FakeClock() });
    const addTasks = (...serviceIDs: string[]) =>
      store.update((tx) => {
        for (const serviceID of serviceIDs) tx.put("task", makeTask({ serviceID, ...init }));
      });
    const handled: string[] = [];
    store.subscribe(({ changes }) => {
      for (const change of changes)
        if (change.kind === "task" && change.action !== "create")
          handled.push(change.object.serviceID);
    });
    const update: Store["update"] = async (change) => {
      const result = await store.update(change);
      if (handled.length < 5) await addTasks("busy");
      return result;
    };
    const loop = new Loop({
      clock: new SlowClock(),
      log: silentLogger,
      store: new Proxy(store, {
        get: (target, name) =>
          name === "update" ? update : Reflect.get(target, name).bind(target),
      }),
    });
    loop.start();
    await addTasks("busy", "quiet");
    for (let turn = 0; turn < 50; turn++) await setImmediate();
    await loop.stop();
    assert.deepEqual(handled.slice(0, 3), ["busy", "quiet", "busy"]);
  });
}
