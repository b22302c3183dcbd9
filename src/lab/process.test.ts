import assert from "node:assert/strict";
import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { Service } from "./process.ts";

test("a service that runs other programs first is the child that it has when it is ready", async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "weft-process-"));
  const script = 'sleep 0.2; sleep 60 & echo "$! is ready"; wait';
  const options = { logFile: join(directory.path, "log"), forks: true, ready: /is ready/ };
  const service = await Service.start(["sh", "-c", script], options);
  assert.equal(`${service.pid} is ready\n`, service.output());
  await service.end("SIGKILL");
});
