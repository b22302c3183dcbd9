/** Finds out whether an Engine has waited for Weft's plugin, independent of the machine's load. */
import assert from "node:assert/strict";
import type { Host } from "../../src/lab/host.ts";

/** An Engine repeats a call to a missing plugin for 15 s, and logs each attempt. A call to a silent one times out. */
const WAITED =
  /^.*(Unable to (connect to|locate) plugin|(Plugin|Driver)\.\w+.*(deadline exceeded|Timeout)).*$/gm;

/** Fails if the Engine waits for a plugin during `work`. */
export async function withoutPluginWaits(host: Host, work: () => Promise<unknown>): Promise<void> {
  const before = host.engineLog().length;
  await work();
  assert.deepEqual(host.engineLog().slice(before).match(WAITED) ?? [], []);
}
