/** Loaded into the daemon and the keeper. Answers with their heap after a collection. TypeScript would add 20 MB to each. */
import { createServer } from "node:http";
import { getHeapCodeStatistics } from "node:v8";
import { isMainThread } from "node:worker_threads";

const program = process.argv[2];
if (isMainThread && ["daemon", "keeper"].includes(program)) {
  const server = createServer((_request, response) => {
    // The second collection waits until the first one has freed its buffers.
    globalThis.gc();
    globalThis.gc();
    const { heapUsed, external } = process.memoryUsage();
    // V8 compiles a function again when it has run often. So rare work adds code for hours, up to the program's size.
    const sizes = getHeapCodeStatistics();
    const code = sizes.code_and_metadata_size + sizes.bytecode_and_metadata_size;
    response.end(JSON.stringify({ pid: process.pid, data: heapUsed + external - code, code }));
  });
  server.listen(`/run/heap-${program}.sock`).unref();
}
