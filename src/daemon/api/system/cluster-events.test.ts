import assert from "node:assert/strict";
import { test } from "node:test";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { createMemoryStore } from "../../../manager/store/testing/memory-store.ts";
import { makeService } from "../../../shared/cluster/testing/factories.ts";
import type { ManagerBackend } from "../request/backend.ts";
import { ClusterEvents } from "./cluster-events.ts";

test("a removal event has the time of the removal", async () => {
  const clock = new FakeClock();
  const store = createMemoryStore({ clock });
  const events = new ClusterEvents({ manager: () => ({ store }) as ManagerBackend }, clock);
  events.follow();
  const startMs = clock.now();
  await store.update((tx) => tx.put("service", makeService({ id: "s" })));
  clock.advance(60_000);
  await store.update((tx) => tx.delete("service", "s"));
  assert.deepEqual(
    events.remembered().map(({ Action, timeNano }) => [Action, timeNano / 1e6 - startMs]),
    [
      ["create", 0],
      ["remove", 60_000],
    ],
  );
  events.stop();
  await store.close();
});

test("an event names the state of an update only if there is one", async () => {
  const clock = new FakeClock();
  const store = createMemoryStore({ clock });
  const events = new ClusterEvents({ manager: () => ({ store }) as ManagerBackend }, clock);
  events.follow();
  const service = makeService({ id: "s", name: "web" });
  const updateStatus = { state: "completed", startedAt: "", message: "" } as const;
  for (const each of [service, { ...service, updateStatus }, service]) {
    await store.update((tx) => tx.put("service", each));
  }
  assert.deepEqual(
    events.remembered().map(({ Actor }) => Actor.Attributes),
    [{ name: "web" }, { name: "web", "updatestate.new": "completed" }, { name: "web" }],
  );
  events.stop();
  await store.close();
});
