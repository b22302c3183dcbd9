/** The control loops of this version and of the previous release continue each other's updates. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { startControlLoops } from "../../../src/manager/orchestrator/control-loops.ts";
import { EarlierVersion, PREVIOUS_RELEASE } from "../../support/earlier-version.ts";
import { play } from "../explorer/play.ts";
import { SHAPES } from "../explorer/shapes.ts";

const skip = (await EarlierVersion.unavailable(PREVIOUS_RELEASE)) ?? false;

test("an update continues when the leader's release changes at any second", { skip }, async () => {
  await using earlier = await EarlierVersion.extract(PREVIOUS_RELEASE);
  const old = await import(earlier.pathOf("src/manager/orchestrator/control-loops.ts"));
  const both = [startControlLoops, old.startControlLoops];
  for (const leaders of [both, both.toReversed()])
    for (const name of ["piled", "startFirst", "pause", "global", "canary"])
      for (const deploy of ["good", "sick"] as const)
        for (let second = 1; second <= 16; second++) {
          const faults = await play(SHAPES[name] ?? assert.fail(), [deploy, second, "leader"], {
            leaders,
          });
          assert.deepEqual(
            faults,
            [],
            `${name} ${deploy} ${second}, ${leaders === both ? "down" : "up"}grade`,
          );
        }
});
