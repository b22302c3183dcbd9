/** Loaded into the daemon and the keeper. Answers with their heap after a collection. TypeScript would add 20 MB to each. */
import { createServer } from "node:http";
import { getHeapSpaceStatistics, queryObjects } from "node:v8";
import { isMainThread } from "node:worker_threads";

/** V8 keeps machine code in the first kind of space, and bytecode and the code's tables in the second. */
const OF_CODE = /^(code|trusted)_/;

const program = process.argv[2];
if (isMainThread && ["daemon", "keeper"].includes(program)) {
  const server = createServer((_request, response) => {
    // This begins with V8's most thorough collection, which also discards compiled code.
    const objects = queryObjects(Object, { format: "count" });
    // The second collection waits until the first one has freed its buffers.
    globalThis.gc();
    globalThis.gc();
    const { heapUsed, external } = process.memoryUsage();
    const code = getHeapSpaceStatistics()
      .filter(({ space_name }) => OF_CODE.test(space_name))
      .reduce((sum, { space_used_size }) => sum + space_used_size, 0);
    const data = heapUsed + external - code;
    response.end(JSON.stringify({ pid: process.pid, objects, data, code }));
  });
  server.listen(`/run/heap-${program}.sock`).unref();
}
