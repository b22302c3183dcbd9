import assert from "node:assert/strict";
import { it } from "node:test";
import { withTurn } from "./stored-records.ts";
import { databaseOn, mountOf, nodeWith, storeWith, taskOf } from "./testing/stored-copies.ts";

it("a task gets the moves of its own volumes, also if it only reads them", () => {
  const [own, other] = ["data", "other"].map((volume) => ({ volume, continues: ["g"] }));
  assert.ok(own && other);
  const node = { ...nodeWith("n1"), movedCopies: [own, other] };
  for (const readOnly of [false, true]) {
    const service = databaseOn({ ...mountOf("data"), readOnly });
    const task = withTurn(storeWith([node], [service]), taskOf(service), node);
    assert.deepEqual([task.movedCopies, task.volumeTurn], [[own], readOnly ? undefined : 1]);
  }
});
