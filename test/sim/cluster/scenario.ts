/** A test with a written script in place of random rounds. All checks watch it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { failureText } from "./report.ts";
import { type Stage, simulate } from "./run.ts";
import type { Size } from "./setup.ts";

export function scenario(
  name: string,
  { isEncrypted, ...size }: Size & { readonly isEncrypted?: true },
  script: (stage: Stage) => Promise<void>,
): void {
  void test(name, async () => {
    const outcome = await simulate({ seed: 1, size, isEncrypted }, script);
    if (outcome.error !== undefined) assert.fail(failureText(outcome));
  });
}
