/** A reporter for `node --test`, which fails the run after a forbidden skip. test/run.ts does that for its own suites. */
import type { TestEvent } from "node:test/reporters";
import { isForbiddenSkip, skipReasonOf } from "./allowed-skips.ts";

// biome-ignore lint/style/noDefaultExport: Node.js loads a reporter this way
export default async function* reportSkips(events: AsyncIterable<TestEvent>) {
  for await (const { type, data } of events) {
    if (type !== "test:pass" && type !== "test:fail") continue;
    const reason = skipReasonOf(data);
    if (reason === undefined || !isForbiddenSkip(reason)) continue;
    process.exitCode = 1;
    yield `✖ ${data.name}: this run allows no such skip: ${reason}\n`;
  }
}
