import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import os from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { silentLogger } from "../base/logger.ts";
import { systemRandom } from "../base/random.ts";
import { FakeClock } from "../base/testing/fake-clock.ts";
import { pacedClock } from "../base/testing/paced-clock.ts";
import { makeLink } from "../kernel/routes/testing/host-objects.ts";
import { thisHost } from "../kernel/routes/this-host.ts";
import type { InitRequest, JoinRequest } from "./api/request/backend.ts";
import type { NodeComponents } from "./life/node-life.ts";
import { type SavedState, SavedStateFile } from "./life/saved-state.ts";
import { WeftNode } from "./node.ts";
import { WITHOUT_API } from "./testing/lone-parts.ts";
import { LoopbackCluster } from "./testing/loopback-cluster.ts";

test("a node of an earlier version notes at its start which interface its address is of", async (t) => {
  const dataDir = mkdtempSync(join(os.tmpdir(), "weft-node-"));
  t.after(() => rmSync(dataDir, { recursive: true }));
  const file = new SavedStateFile(dataDir);
  const state: SavedState = {
    nodeID: "n",
    role: "worker",
    managers: ["192.168.99.100:2377"],
    listenAddr: "0.0.0.0:2377",
    advertiseAddr: "192.168.99.7:2377",
  };
  file.write({ ...state, dataPathAddr: "192.168.99.7" });
  const node = new WeftNode({ log: silentLogger } as NodeComponents, { ...WITHOUT_API, dataDir });
  for (const address of ["192.168.99.7", "192.168.99.8"]) {
    moveTo(t, address);
    await assert.rejects(node.life.start(), /its certificates .* are missing/);
    // Its tunnels ended there as well, and go where it goes.
    assert.deepEqual(file.read(), { ...state, advertiseInterface: "eth1" });
  }
});

test("a node with a store of a later version is refused, and nothing is written", async (t) => {
  const dataDir = mkdtempSync(join(os.tmpdir(), "weft-node-"));
  t.after(() => rmSync(dataDir, { recursive: true }));
  const file = new SavedStateFile(dataDir);
  const state: SavedState = {
    nodeID: "n",
    role: "manager",
    managers: ["127.0.0.1:2377"],
    listenAddr: "0.0.0.0:2377",
    advertiseAddr: "192.168.99.7:2377",
  };
  file.write(state);
  mkdirSync(join(dataDir, "store"));
  const engine = { format: 2, needs: "0.9.0", engine: "etcd", managers: {} };
  writeFileSync(join(dataDir, "store", "engine.json"), JSON.stringify(engine));
  moveTo(t, "192.168.99.7");
  const node = new WeftNode({ log: silentLogger } as NodeComponents, { ...WITHOUT_API, dataDir });
  await assert.rejects(node.life.start(), /engine\.json has format 2, .*install Weft 0\.9\.0/);
  // A start adds the interface of the address.
  assert.deepEqual(file.read(), state);
  assert.deepEqual(readdirSync(dataDir).toSorted(), ["node.json", "store"]);
});

test("a copy of a manager that runs does not start beside it, and replaces it only on request", async (t) => {
  await using cluster = await LoopbackCluster.start();
  const dataDir = join(cluster.directory, "manager");
  const advertiseAddr = cluster.addr;
  const { nodeID } = cluster.certificates.identity;
  new SavedStateFile(dataDir).write({
    nodeID,
    role: "manager",
    managers: ["127.0.0.1:2377"],
    listenAddr: "0.0.0.0:2377",
    advertiseAddr,
  });
  moveTo(t, "192.0.2.7");
  const components = { clock: pacedClock, random: systemRandom, log: silentLogger };
  const node = new WeftNode(components as NodeComponents, { ...WITHOUT_API, dataDir });
  const isCopy = new RegExp(
    `is a copy of the manager's at ${advertiseAddr}.* delete .*/store/is-copy`,
  );
  await assert.rejects(node.life.start(), isCopy);
  await cluster.stopManager();
  await assert.rejects(node.life.start(), isCopy);
  rmSync(join(dataDir, "store/is-copy"));
  // It has no cluster in its store, which is as far as it comes here.
  await assert.rejects(node.life.start(), /the store in .* has no cluster: run .weft repair/);
});

test("a member that could not continue does not join another cluster, because it would lose its own", async (t) => {
  const dataDir = mkdtempSync(join(os.tmpdir(), "weft-node-"));
  t.after(() => rmSync(dataDir, { recursive: true }));
  new SavedStateFile(dataDir).write({
    nodeID: "n",
    role: "manager",
    managers: ["127.0.0.1:2377"],
    listenAddr: "0.0.0.0:2377",
    advertiseAddr: "192.0.2.7:2377",
  });
  const checkHost = () => Promise.reject(new Error("it goes on"));
  const components = { clock: new FakeClock(), log: silentLogger, checkHost };
  const node = new WeftNode(components as unknown as NodeComponents, { ...WITHOUT_API, dataDir });
  const nowhere = { listenAddr: "", advertiseAddr: "", dataPathAddr: "", availability: "active" };
  const request = { ...nowhere, forceNewCluster: false } as InitRequest;
  await assert.rejects(node.life.init(request), /could not continue/);
  await assert.rejects(node.life.join(nowhere as JoinRequest), /could not continue/);
  await assert.rejects(node.life.leave(true), /could not continue/);
});

/** This host has this address and no other. */
function moveTo(t: TestContext, address: string): void {
  t.mock.method(thisHost, "links", () => [makeLink("eth1", `${address}/24`)]);
}
