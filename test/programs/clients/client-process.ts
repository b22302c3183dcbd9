/** `client-process.ts PROGRAM` uses and checks a program until it is killed. It prints each result as a line of JSON. */
import assert from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";
import { messageOf } from "../../../src/base/errors.ts";
import type { Condition } from "../program.ts";
import { PROGRAMS } from "../stacks/all-programs.ts";

type Result =
  | { readonly kind: "served" }
  | { readonly kind: "checked"; readonly condition: Condition }
  | { readonly kind: "not served" | "check failed"; readonly error: string };

export type Sample = Result & { readonly atMs: number };

const USE_INTERVAL_MS = 500;
const CHECK_INTERVAL_MS = 1_000;

const program = PROGRAMS.find(({ name }) => name === process.argv[2]);
assert(program !== undefined);
const { use, check } = program.client();
let requests = 0;
await Promise.all([
  repeat(USE_INTERVAL_MS, "not served", async () => {
    await use(String(++requests));
    return { kind: "served" };
  }),
  repeat(CHECK_INTERVAL_MS, "check failed", async () => ({
    kind: "checked",
    condition: await check(),
  })),
]);

async function repeat(
  intervalMs: number,
  failure: "not served" | "check failed",
  attempt: () => Promise<Result>,
): Promise<never> {
  for (;;) {
    const result = await attempt().catch((error) => ({ kind: failure, error: messageOf(error) }));
    console.log(JSON.stringify({ atMs: Date.now(), ...result } satisfies Sample));
    await pause(intervalMs);
  }
}
