/** The leader's loop, with a repository that only records its calls. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { silentLogger } from "../../base/logger.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { snapshotCauses } from "../causes/snapshot-causes.ts";
import {
  putRestores,
  putSnapshotSettings,
  type Restore,
  restoresIn,
} from "../store/records/snapshot-records.ts";
import { createMemoryStore } from "../store/testing/memory-store.ts";
import { type Repository, RepositoryError, RepositoryLockedError } from "./repository.ts";
import { Snapshots } from "./snapshots.ts";

const HOUR_MS = 3_600_000;

async function leader(schedule: string, restores: readonly Restore[] = []) {
  const clock = new FakeClock();
  const store = createMemoryStore({ clock });
  const calls: string[] = [];
  const failures = new Map<string, Error>();
  const call = (name: string) => async () => {
    calls.push(name);
    const failure = failures.get(name);
    if (failure !== undefined) throw failure;
  };
  const repository: Repository = {
    prepare: async () => false,
    list: async () => [],
    unlock: async () => {
      if (failures.get("save") instanceof RepositoryLockedError) failures.delete("save");
    },
    upload: () => ({ save: call("save"), [Symbol.asyncDispose]: async () => {} }),
    read: call("read"),
    expire: call("expire"),
    check: call("check"),
  };
  await store.update((tx) => {
    const access = { repository: "/backups", password: "a", variables: {} };
    putSnapshotSettings(tx, { ...access, schedule, sinceMs: clock.now(), requests: 1 });
    putRestores(tx, restores);
  });
  const snapshots = new Snapshots({
    store,
    clock,
    log: silentLogger,
    openRepository: () => repository,
    reachFiles: () => assert.fail("no node has files"),
    backUpState: (send) => send(ReadableStream.from([])),
    mayBeOld: restores.length > 0,
  });
  snapshots.start();
  return {
    store,
    failures,
    /** The calls within so many hours. */
    async callsIn(hours: number): Promise<string> {
      for (let hour = 0; hour <= hours; hour++) {
        if (hour > 0) clock.advance(HOUR_MS);
        for (let turn = 0; turn < 10; turn++) await setImmediate();
      }
      return calls.splice(0).join(" ");
    },
    problems: () => snapshotCauses(store.view(), clock.now()).map(({ problem }) => problem),
    [Symbol.asyncDispose]: () => snapshots.stop(),
  };
}

test("the repository is checked each week, also between rare snapshots", async () => {
  await using loop = await leader("0 0 29 2 *");
  assert.equal(await loop.callsIn(0), "save check expire");
  assert.equal(await loop.callsIn(7 * 24), "check expire");
});

test("nothing expires after a failed snapshot or check, and both are problems until they pass", async () => {
  await using loop = await leader("@daily");
  loop.failures.set("save", new RepositoryError("refused"));
  assert.equal(await loop.callsIn(0), "save");
  assert.deepEqual(loop.problems(), ["the last snapshot has failed: refused"]);
  loop.failures.clear();
  loop.failures.set("check", new RepositoryError("damaged"));
  assert.equal(await loop.callsIn(1), "save check");
  assert.match(loop.problems().join(), /^the check .* damaged$/);
  loop.failures.clear();
  assert.equal(await loop.callsIn(24), "save check expire");
  assert.deepEqual(loop.problems(), []);
});

test("another restic's lock delays the expiry, and is no problem", async () => {
  await using loop = await leader("@daily");
  loop.failures.set("expire", new RepositoryLockedError("locked"));
  assert.equal(await loop.callsIn(0), "save check expire");
  assert.deepEqual(loop.problems(), []);
});

test("a dead leader's lock does not fail a snapshot", async () => {
  await using loop = await leader("@daily");
  loop.failures.set("save", new RepositoryLockedError("locked"));
  assert.equal(await loop.callsIn(0), "save save check expire");
  assert.deepEqual(loop.problems(), []);
});

test("a restore from a backup of the store does not continue", async () => {
  const lists = { copies: [], spared: [], written: [], savedAs: [] };
  const state = { kind: "running", step: "writing" } as const;
  await using loop = await leader("@daily", [
    { id: "a", name: "db", snapshotID: "b", ...lists, state },
  ]);
  await loop.callsIn(0);
  const [restore] = restoresIn(loop.store.view());
  assert.deepEqual([restore?.state.kind, restore?.isDoubted], ["failed", true]);
});
