import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { FINDING_LIMITS } from "../../../../shared/cluster/objects.ts";
import { lastLines, oneLine } from "./program-output.ts";

test("the last five lines that are not empty are kept, without colours and control characters", () => {
  const output = `0\n1\n\n2\r\n\u001b[31m3\u001b[0m\n\tto 4\u0000\n${"x".repeat(999)}\n \n`;
  assert.deepEqual(lastLines(output, []), ["1", "2", "3", " to 4", `${"x".repeat(199)}…`]);
});

test("a check's output becomes one line, and a long one keeps its end", () => {
  assert.equal(oneLine("  a\r\n\n  b\n", []), "a b");
  assert.equal(oneLine(`${"x".repeat(999)} refused\n`, []), `…${"x".repeat(291)} refused`);
});

const masks = [
  ["a short secret", "pin 1234, not 123", "1234\n", "pin ***, not 123"],
  [
    "a part of a file",
    "bad key s3cr3t-value!",
    '{"user":"a","key":"s3cr3t-value"}',
    "bad key ***!",
  ],
  ["several lines", "read AAAA\nBBBB\nCC.", "AAAA\nBBBB\nCC\n", "read ***."],
  ["a secret in two colours", "hun\u001b[1mter2", "hunter2", "***"],
  ["nothing for an empty secret", "text", " \n", "text"],
] as const;
for (const [name, output, secret, shown] of masks) {
  test(`the mask covers ${name}`, () => {
    assert.deepEqual([oneLine(output, [secret]), ...lastLines(output, [secret])], [shown, shown]);
  });
}

test("any output becomes short valid text without the secret, wherever it is cut", async () => {
  const around = fc.string({ unit: "binary", maxLength: 400, size: "max" });
  await fc.assert(
    fc.property(around, fc.stringMatching(/^[a-z]{12,40}$/), around, (before, secret, after) => {
      const output = `${before} ${secret} ${after}`;
      for (const text of [oneLine(output, [secret]), ...lastLines(output, [secret])]) {
        assert.ok(text.isWellFormed() && text.length <= FINDING_LIMITS.outputLength);
        assert.doesNotMatch(text, /\p{Cc}/u);
        assert.ok(!text.includes(secret.slice(0, 8)) && !text.includes(secret.slice(-8)));
      }
    }),
  );
});
