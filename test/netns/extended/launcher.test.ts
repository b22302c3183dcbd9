/** bin/weft chooses V8's flags by what the node has stored. A script in place of Node.js prints them. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { describe, it } from "node:test";
import { promisify } from "node:util";
import { whyNot } from "../datapath/lab.ts";

const LAUNCHER = join(import.meta.dirname, "../../../bin/weft");
const MB = 1_000_000;

/** `stored`: the sizes of files in the data directory. Only the launcher's own mount namespace has them there. */
async function tuningOf(command: string, stored: Record<string, number> = {}) {
  const root = mkdtempSync(join(tmpdir(), "weft-launcher-"));
  try {
    mkdirSync(join(root, "node_modules/koffi"), { recursive: true });
    mkdirSync(join(root, "lib"));
    cpSync(LAUNCHER, join(root, "bin/weft"));
    writeFileSync(join(root, "node"), '#!/bin/sh\necho "$@"\n', { mode: 0o755 });
    for (const [name, size] of Object.entries(stored)) {
      const file = join(root, "lib/weft", name);
      mkdirSync(dirname(file), { recursive: true });
      writeFileSync(file, Buffer.alloc(size));
    }
    const script = 'mount --bind "$0/lib" /var/lib && exec "$0/bin/weft" "$1"';
    const args = ["--mount", "sh", "-c", script, root, command];
    const { stdout } = await promisify(execFile)("unshare", args);
    return {
      saves: stdout.includes("--memory-saver-mode"),
      optimizesLate: stdout.includes("--invocation-count-for-maglev"),
      youngMB: Number(/--max-semi-space-size=(\d+)/.exec(stdout)?.[1]),
    };
  } finally {
    rmSync(root, { recursive: true });
  }
}

const CASES = [
  ["a new node", "daemon", {}, [true, true, 1]],
  ["a worker", "daemon", { "agent/memory.json": 20_000 }, [true, true, 1]],
  ["a worker with a large mesh", "daemon", { "agent/memory.json": MB }, [false, false, 1]],
  ["a small cluster's manager", "daemon", { "store/cluster.sqlite": MB }, [false, true, 1]],
  ["a large cluster's manager", "daemon", { "store/cluster.sqlite": 6 * MB }, [false, false, 8]],
  ["one of several managers", "daemon", { "store/engine.json": 100 }, [false, false, 8]],
  ["a manager's keeper", "keeper", { "store/engine.json": 100 }, [true, false, 1]],
  ["a command", "doctor", {}, [false, false, 1]],
] as const;

describe("the launcher tunes V8", { skip: whyNot() }, () => {
  for (const [who, command, stored, [saves, optimizesLate, youngMB]] of CASES) {
    it(`for ${who}`, async () => {
      assert.deepEqual(await tuningOf(command, stored), { saves, optimizesLate, youngMB });
    });
  }
});
