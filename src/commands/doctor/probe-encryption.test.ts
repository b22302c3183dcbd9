import assert from "node:assert/strict";
import { test } from "node:test";
import { readExposure } from "./probe-encryption.ts";

test("the doctor takes the warning about public addresses, and no steps without it", async () => {
  const read = (answer: object) => readExposure(async () => answer);
  assert.deepEqual(await read({ Setting: { Warning: "n2 is public", Steps: "do this" } }), {
    problem: "n2 is public",
    fix: "do this",
  });
  assert.equal(await read({ Setting: { Steps: "do this" } }), undefined);
  assert.equal(await read({ Generation: 0 }), undefined, "an answer without the setting");
});
