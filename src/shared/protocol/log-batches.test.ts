import assert from "node:assert/strict";
import { it } from "node:test";
import type { TaskLogMessage } from "./assignment.ts";
import { logBatches } from "./log-batches.ts";

it("splits a merge of many logs, so that each part fits into a message", async () => {
  const line = { taskID: "t", nodeID: "n", stream: "stdout", data: Buffer.alloc(16_384) } as const;
  const lines: TaskLogMessage[] = Array.from({ length: 500 }, (_, at) => ({
    ...line,
    timestamp: `${at}`,
  }));
  async function* source() {
    yield lines;
  }
  const batches = await Array.fromAsync(logBatches(source()));
  assert.deepEqual(batches.flat(), lines);
  assert.ok(batches.every(({ length }) => length <= 8));
});
