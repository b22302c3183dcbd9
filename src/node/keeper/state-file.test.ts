import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { silentLogger as log } from "../../base/logger.ts";
import { countWrites } from "../../base/testing/count-writes.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import type { EndpointRecord, KeeperState } from "./keeper-state.ts";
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
  return { directory, path, states, set };
}

test("a new endpoint is written without the others, and survives a crash", async (t) => {
  const { directory, path, states, set } = await busyKeeper(t);
  const count = await countWrites(t, directory);
  await set({ endpoints: endpointsUpTo(101) });
  assert.ok(count.bytes > 0 && count.bytes < 500, `${count.bytes} bytes`);
  assert.deepEqual(await new StateFile(path, log).load(), states.current);
});
