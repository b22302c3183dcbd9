import { spawn } from "node:child_process";
import { once } from "node:events";
import { test } from "node:test";
import { lockNetworkNamespace } from "./lock.ts";

test("a name taken by a user without rights is no lock", {
  skip: process.getuid?.() === 0 ? false : "only root can be another user",
}, async () => {
  const name = `weft-test-nobody-${process.pid}`;
  // The process gives up root after its start, because the other user may be unable to read this Node.js.
  const script = `process.setuid(65534); net.createServer().listen("\\0${name}", () => console.log("taken"))`;
  const taker = spawn(process.execPath, ["-e", script], { stdio: ["ignore", "pipe", "inherit"] });
  try {
    await once(taker.stdout, "data");
    const lock = await lockNetworkNamespace(name, "taken");
    lock.release();
  } finally {
    taker.kill("SIGKILL");
  }
});
