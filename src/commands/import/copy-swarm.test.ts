import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import type { EngineClient } from "../../node/engine/docker/engine-client.ts";
import { copyPlan } from "./copy-plan.ts";
import { readExistingAfterLeave } from "./copy-swarm.ts";
import { decodeSnapshot } from "./swarm-snapshot.ts";

const OLD = { Id: "old", Name: "shared", Driver: "overlay" };
const EMPTY = { nodes: [], configs: [], secrets: [], services: [], tasks: [] };
const SWARM = decodeSnapshot({ ...EMPTY, clusterID: "c".repeat(25), networks: [OLD] });
const WAITING = "waiting until the Engine has removed the old Swarm's networks: shared";

/** Plans the copy of the network on a host that lists these networks at each time. */
async function planBeside(networksAt: (ms: number) => readonly object[]) {
  const clock = new FakeClock();
  const startMs = clock.monotonic();
  const elapsed = () => clock.monotonic() - startMs;
  const call = async (_method: string, path: string) =>
    path === "/networks" ? networksAt(elapsed()) : [];
  const lines: string[] = [];
  const print = (line: string) => void lines.push(line);
  const context = { clock, signal: new AbortController().signal, print };
  const reading = readExistingAfterLeave({ call } as unknown as EngineClient, SWARM, context);
  while ((await Promise.race([reading, turn("waits")])) === "waits") {
    assert.ok(elapsed() < 60_000, "the wait does not end");
    clock.advance(500);
  }
  const [row] = copyPlan(SWARM, await reading, { only: [], isHeld: false });
  return { action: row?.action, notes: row?.notes.join(), waitedMs: elapsed(), lines };
}

test("a copy waits until the Engine has removed the old Swarm's network", async () => {
  const { action, waitedMs, lines } = await planBeside((ms) => (ms < 2_000 ? [OLD] : []));
  assert.deepEqual([action, waitedMs, lines], ["make", 2_000, [WAITING]]);
});

test("an old network that stays is refused after 30 s, with the fix", async () => {
  const { action, notes, waitedMs } = await planBeside(() => [OLD]);
  assert.deepEqual([action, waitedMs], ["refuse", 30_000]);
  assert.match(notes ?? "", /^this host's Engine still has .* repeat the copy$/);
});

test("a repeated copy keeps its own network, and does not wait", async () => {
  const { action, waitedMs, lines } = await planBeside(() => [{ ...OLD, Id: "new" }]);
  assert.deepEqual([action, waitedMs, lines], ["keep", 0, []]);
});
