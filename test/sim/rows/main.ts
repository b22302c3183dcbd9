/**
 * Plays seeds and reduces each failure, or replays given steps with the log lines of all daemons.
 *
 *     node test/sim/rows/main.ts 17 [--seeds 50] [--unreduced]
 *     node test/sim/rows/main.ts 17 stay replicated deploy drain:n2 scale-2 scale-1
 */
import "../cluster/platform/install.ts";
import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import { messageOf } from "../../../src/base/errors.ts";
import { replayLine } from "../../runs/replay-line.ts";
import { type Entry, entryText } from "../cluster/world/history.ts";

const { values, positionals } = parseArgs({
  options: { seeds: { type: "string", default: "1" }, unreduced: { type: "boolean" } },
  allowPositionals: true,
});
const [first, count, given] = [Number(positionals[0]), Number(values.seeds), positionals.slice(1)];
assert.ok(Number.isInteger(first) && count >= 1, "usage: SEED [--seeds N] [POLICY MODE STEP…]");

// The product has to load after the platform.
const { play, reduced } = await import("./play.ts");

const isReplay = given.length > 0;
const print = (entry: Entry) => console.log(entryText(entry));

for (let seed = first; seed < first + count; seed++) {
  const played = await play(seed, given, isReplay ? print : undefined);
  if (played.error === undefined) {
    console.log(`seed ${seed} passes with ${played.counts.get("rows") ?? 0} rows`);
    continue;
  }
  process.exitCode = 1;
  console.log(`seed ${seed} fails with ${messageOf(played.error)}`);
  const { words } = isReplay || values.unreduced ? played : await reduced(played);
  console.log(replayLine(["rows", seed, ...words]));
}
