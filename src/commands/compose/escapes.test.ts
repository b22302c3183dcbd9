import assert from "node:assert/strict";
import { it } from "node:test";
import * as fc from "fast-check";
import { fillIn } from "../../shared/cluster/tasks/template.ts";
import { asVariable, formatStack, parseProject } from "./escapes.ts";

const TEXT = fc.string({ unit: fc.constantFrom(...'${}"\\- .a\n\u0085'.split("")), maxLength: 12 });

it("any text passes Compose, the CLI's variables and a task's templates", async () => {
  const property = fc.property(TEXT, (text) => {
    const printed = JSON.stringify({ [text]: text }).replaceAll("$", () => "$$");
    assert.deepEqual(parseProject(printed), { [text]: text });
    const file = formatStack({ [text]: asVariable(text) });
    assert.doesNotMatch(file, /\u0085/);
    const value = (JSON.parse(file) as Record<string, string>)[text] ?? "";
    assert.doesNotMatch(value.replaceAll("$$", ""), /\$|^$^(?<=x)/);
    assert.notEqual(value, "");
    assert.equal(fillIn(value.replaceAll("$$", "$"), { type: "none", fields: {} }), text);
  });
  await fc.assert(property, { numRuns: 500 });
});

it("output that is not escaped or not JSON is refused, and not quoted", () => {
  assert.throws(() => parseProject('{"a": "$b"}'), /does not escape \$/);
  assert.throws(() => parseProject("password: x"), {
    message: "Docker Compose has printed no project in JSON. Update it",
  });
});

it("a value that Compose could not decode is refused, and is not quoted", () => {
  for (const value of ["J\uFFFDrgen", "J\\ufffdrgen"]) {
    const printed = `{"services":{"db":{"environment":{"PASSWORD":"${value}"}}}}`;
    assert.throws(() => parseProject(printed), /^(?!.*rgen).*PASSWORD .* not UTF-8/);
  }
});
