import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { linkSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { libc } from "../../../kernel/system/libc.ts";
import { SOCK_STREAM } from "../../../kernel/system/sockets.ts";
import { ask } from "../testing/fake-engine-api.ts";

const AF_UNIX = 1;
/** A process that listens like a daemon and answers with its own number. */
const DAEMON = `
  import { createServer } from "node:http";
  import { silentLogger } from "${import.meta.resolve("../../../base/logger.ts")}";
  import { listenUnix } from "${import.meta.resolve("./listeners.ts")}";
  const server = createServer((_, response) => response.end(process.env.NUMBER));
  await listenUnix(server, process.env.LISTEN_FDNAMES, silentLogger);
  process.once("SIGTERM", () => server.close());
  console.log("up");
`;

test("a container that has mounted systemd's socket reaches the restarted daemon", async (context) => {
  const directory = mkdtempSync(join(tmpdir(), "weft-listen-"));
  const path = join(directory, "weft.sock");
  const address = Buffer.from(`\0\0${path}\0`);
  new Uint16Array(address.buffer, address.byteOffset, 1)[0] = AF_UNIX;
  const socket = libc().socket(AF_UNIX, SOCK_STREAM, 0);
  context.after(() => {
    libc().close(socket);
    rmSync(directory, { recursive: true });
  });
  assert.equal(libc().bind(socket, address), 0);
  // A mount is another name of the same file too.
  linkSync(path, join(directory, "mounted.sock"));
  for (const NUMBER of ["1", "2"]) {
    const argv = ["-c", 'LISTEN_PID=$$ exec "$0" --input-type=module -e "$1"', process.execPath];
    const daemon = spawn("sh", [...argv, DAEMON], {
      env: { ...process.env, NUMBER, LISTEN_FDNAMES: path },
      stdio: ["ignore", "pipe", "inherit", socket],
    });
    context.after(() => daemon.kill("SIGKILL"));
    await once(daemon.stdout as NonNullable<typeof daemon.stdout>, "data");
    for (const name of ["weft.sock", "mounted.sock"]) {
      assert.equal((await ask(`unix://${directory}/${name}`, "/")).text, NUMBER);
    }
    daemon.kill();
    await once(daemon, "exit");
  }
});
