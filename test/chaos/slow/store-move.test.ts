/** A process is killed while the store moves between SQLite and etcd. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { systemClock } from "../../../src/base/clock.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import { systemRandom } from "../../../src/base/random.ts";
import { createCluster } from "../../../src/daemon/life/new-cluster.ts";
import { missingEtcd, withDirectory } from "../../../src/manager/etcd/testing/with-etcd.ts";
import { makeCluster } from "../../../src/shared/cluster/testing/factories.ts";

const MOVER = fileURLToPath(new URL("../../../src/daemon/testing/store-mover.ts", import.meta.url));

test(
  "kill -9 at each step of a move between SQLite and etcd loses no acknowledged write",
  { skip: missingEtcd() },
  () =>
    withDirectory(async (directory) => {
      const dataDir = join(directory, "data");
      const runDir = join(directory, "run");
      mkdirSync(runDir);
      await newCluster(dataDir);
      // Each process continues with what the one before has left.
      const engines: string[] = [];
      const acknowledged: string[] = [];
      for (const step of [
        ...["all is copied", "the move is recorded"],
        ...["all is copied", "the move is recorded"],
        ...["the move is complete", "the move is complete", "the move is complete"],
      ]) {
        const lines = await killed(dataDir, runDir, step);
        const after = (word: string) =>
          lines.flatMap((line) =>
            line.startsWith(`${word} `) ? [line.slice(word.length + 1)] : [],
          );
        const present = after("has");
        assert.equal(new Set(present).size, present.length);
        const missing = acknowledged.filter((id) => !present.includes(id));
        assert.deepEqual(missing, [], `missing in ${after("engine").join()} before: ${step}`);
        acknowledged.push(...after("wrote"));
        engines.push(...after("engine"));
      }
      const [sqlite, etcd] = ["sqlite", "etcd"];
      assert.deepEqual(engines, [sqlite, sqlite, etcd, etcd, sqlite, etcd, sqlite]);
    }),
);

async function newCluster(dataDir: string): Promise<void> {
  const components = { clock: systemClock, random: systemRandom, log: silentLogger };
  const { store } = await createCluster(components, {
    listenAddr: "",
    advertiseAddr: "192.0.2.7:2377",
    dataPathAddr: "",
    dataPathPort: 4789,
    defaultAddrPool: [],
    subnetSize: 24,
    forceNewCluster: false,
    availability: "active",
    spec: makeCluster().spec,
    dataDir,
    hostRoutes: [],
    hasIPv6: false,
    canEncrypt: false,
  });
  await store.close();
}

/** The output of a process that was killed at this step. */
async function killed(dataDir: string, runDir: string, step: string): Promise<string[]> {
  const child = spawn(process.execPath, [MOVER, dataDir, runDir, step], {
    stdio: ["ignore", "pipe", "inherit"],
    timeout: 60_000,
  });
  let output = "";
  child.stdout.setEncoding("utf8").on("data", (text: string) => (output += text));
  // After "close", all output has arrived.
  const [, signal] = await once(child, "close");
  assert.equal(signal, "SIGKILL", step);
  return output.split("\n");
}
