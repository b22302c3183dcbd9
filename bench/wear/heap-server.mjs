/** Loaded into the daemon and the keeper. Answers with their heap after a collection. TypeScript would add 20 MB to each. */
import { createServer } from "node:http";
import { isMainThread } from "node:worker_threads";

const program = process.argv[2];
if (isMainThread && ["daemon", "keeper"].includes(program)) {
  const server = createServer((_request, response) => {
    // The second collection waits until the first one has freed its buffers.
    globalThis.gc();
    globalThis.gc();
    const { heapUsed, external } = process.memoryUsage();
    response.end(JSON.stringify({ pid: process.pid, bytes: heapUsed + external }));
  });
  server.listen(`/run/heap-${program}.sock`).unref();
}
