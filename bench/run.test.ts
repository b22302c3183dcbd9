import assert from "node:assert/strict";
import { test } from "node:test";
import { parseOptions } from "./options.ts";
import { runParts } from "./run.ts";

test("each result is saved before the next part starts, and a failed part loses no other", async () => {
  const events: unknown[] = [];
  const part = (name: string) => async () => {
    events.push(name);
    if (name === "https") throw new Error("h2load is missing");
    return name.length;
  };
  const names = ["paths", "scale", "https", "idle"];
  const run = await runParts(
    Object.fromEntries(names.map((name) => [name, part(name)])) as never,
    parseOptions(["--only", "idle", "--only", "https", "--only", "scale"]),
    { part() {}, step() {}, end() {} },
    (result) => events.push(result),
  );
  assert.deepEqual(events, ["scale", { scale: 5 }, "https", "idle", { idle: 4 }]);
  assert.deepEqual(run, {
    results: { scale: 5, idle: 4 },
    errors: ["the part https failed: h2load is missing"],
  });
});
