import assert from "node:assert/strict";
import { test } from "node:test";
import { World } from "../world/world.ts";

test("no world begins without the simulated platform", () => {
  assert.throws(() => new World(1), /without the simulated platform.*units\.test\.ts/);
});
