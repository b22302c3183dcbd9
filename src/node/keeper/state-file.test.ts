import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { silentLogger as log } from "../../base/logger.ts";
import { countWrites } from "../../base/testing/count-writes.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { decodeState, type EndpointRecord, type KeeperState } from "./keeper-state.ts";
import { StateFile } from "./state-file.ts";
import { StateKeeper } from "./state-keeper.ts";

function endpointsUpTo(length: number): KeeperState["endpoints"] {
  const rest = { networkID: "n1", link: "wv1", state: "created", gateway: false } as const;
  return new Map<string, EndpointRecord>(
    Array.from({ length }, (_, at) => [
      `e${at}`,
      { ...rest, endpointID: `e${at}`, address: `10.0.1.${at}` },
    ]),
  );
}

/** A keeper that has saved 100 endpoints. */
async function busyKeeper(t: TestContext) {
  const directory = mkdtempSync(join(tmpdir(), "weft-keeper-"));
  t.after(() => rmSync(directory, { recursive: true }));
  const path = join(directory, "state.json");
  const file = new StateFile(path, log);
  const states = new StateKeeper({ file, log, clock: new FakeClock(), onChange: () => {} });
  const set = (change: Partial<KeeperState>) =>
    states.change(async (state) => ({ state: { ...state, ...change }, value: undefined }));
  await set({ endpoints: endpointsUpTo(100) });
  const withoutJournal = () => decodeState(readFileSync(path, "utf8"), path, assert.ifError);
  return { directory, path, states, set, withoutJournal };
}

test("a new endpoint is written without the others, and survives a crash", async (t) => {
  const { directory, path, states, set } = await busyKeeper(t);
  const count = await countWrites(t, directory);
  await set({ endpoints: endpointsUpTo(101) });
  assert.ok(count.bytes > 0 && count.bytes < 500, `${count.bytes} bytes`);
  assert.deepEqual(await new StateFile(path, log).load(), states.current);
});

test("a keeper of 0.5.0 finds all endpoints at a handover", async (t) => {
  const { states, set, withoutJournal } = await busyKeeper(t);
  await set({ endpoints: endpointsUpTo(101) });
  await states.handOver(async () => assert.deepEqual(withoutJournal(), states.current));
});

test("a keeper of 0.5.0 finds all endpoints after a stop", async (t) => {
  const { states, set, withoutJournal } = await busyKeeper(t);
  await set({ endpoints: endpointsUpTo(101) });
  await states.stop();
  assert.deepEqual(withoutJournal(), states.current);
});

test("a keeper of 0.5.0 finds all networks after a power failure", async (t) => {
  const { set, withoutJournal } = await busyKeeper(t);
  const networks = new Map([["n1", { networkID: "n1", vni: 4_097 }]]);
  await set({ networks });
  assert.deepEqual(withoutJournal().networks, networks);
});
