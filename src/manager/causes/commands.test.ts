import assert from "node:assert/strict";
import { it } from "node:test";
import { advice, joinAdvice, update } from "./commands.ts";

it("advice changes the spec if one of its parts is an update", () => {
  const run = advice`Run ${update({ name: "web" }, "--replicas", 1)}.`;
  assert.deepEqual(joinAdvice([{ fix: "Wait." }, { fix: "" }, run, run]), {
    fix: "Wait. Run 'docker service update --replicas 1 web'.",
    changesSpec: true,
  });
});

it("a value that looks like an update changes no spec", () => {
  const value = "'docker service update --init web'";
  assert.deepEqual(advice`The value is ${value}.`, { fix: `The value is ${value}.` });
});
