import assert from "node:assert/strict";
import { mkdtempSync, renameSync, rmSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { silentLogger } from "../../base/logger.ts";
import { systemRandom } from "../../base/random.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { newUnlockKey } from "../../manager/store/store-keys.ts";
import { FakeDatapath, FakeKeeper } from "../../node/agent/testing/fakes.ts";
import type { Datapath } from "../../node/datapath/datapath.ts";
import { FakeEngine } from "../../node/engine/testing/fake-engine.ts";
import { makeCluster } from "../../shared/cluster/testing/factories.ts";
import { WeftNode } from "../node.ts";
import { fakeHostParts } from "../testing/fake-host.ts";
import { WITHOUT_API } from "../testing/lone-parts.ts";
import { createCluster } from "./new-cluster.ts";
import { NodeEventHandler } from "./node-events.ts";
import { type NodeComponents, NodeLife } from "./node-life.ts";
import { NodeRunner } from "./node-runner.ts";
import { SavedStateFile } from "./saved-state.ts";

test("a manager whose port is in use when it is unlocked stays locked, and can be unlocked later", async (t) => {
  const { components, dataDir, port, unlockKey } = await storedManager(t, { isLocked: true });
  const life = new NodeLife(components, { ...WITHOUT_API, dataDir });
  t.after(() => life.stop());
  await life.start();
  const other = createServer().unref();
  await new Promise<void>((resolve) => other.listen(port, "127.0.0.1", resolve));
  await assert.rejects(life.unlock(unlockKey), /EADDRINUSE/);
  assert.equal(life.running?.isLocked, true);
  await new Promise((resolve) => other.close(resolve));
  await life.unlock(unlockKey);
  assert.equal(life.running?.manager?.isOpen, true);
});

test("a manager that cannot start again is started as soon as it can, and shows the reason until then", async (t) => {
  const { components, clock, dataDir } = await storedManager(t);
  const { runner, events } = await newRunner(t, components, dataDir);
  await runner.start();
  const certificates = join(dataDir, "certificates");
  renameSync(certificates, `${certificates}.away`);
  events.onStale();
  await runner.change(async () => {});
  const isOpen = () => runner.running?.manager?.isOpen === true;
  assert.equal(isOpen(), false);
  assert.match(runner.problem, /certificates .* are missing/);
  renameSync(`${certificates}.away`, certificates);
  clock.advance(10_000);
  await runner.change(async () => {});
  assert.equal(isOpen(), true);
  assert.equal(runner.problem, "");
});

test("a change that fails while the daemon stops starts nothing", async (t) => {
  const { components, dataDir } = await storedManager(t);
  let starts = 0;
  const ensureKeeper = async () => void (starts += 1);
  const { runner } = await newRunner(t, { ...components, ensureKeeper }, dataDir);
  await runner.start();
  const failing = runner.change(async () => {
    await runner.halt();
    throw new Error("no manager answers");
  });
  await Promise.all([assert.rejects(failing, /no manager answers/), runner.stop()]);
  assert.equal(starts, 1);
});

test("a manager that reports several times that its store is outdated is started again once", async (t) => {
  const { components, dataDir } = await storedManager(t);
  const { runner, events } = await newRunner(t, components, dataDir);
  await runner.start();
  const before = runner.running;
  events.onStale();
  const first = runner.change(async () => runner.running);
  events.onStale();
  const second = runner.change(async () => runner.running);
  assert.notEqual(await first, before);
  assert.equal(await second, await first);
});

test("a member stays one while its components restart, and requests wait for them", async (t) => {
  const { components, clock, dataDir, unlockKey } = await storedManager(t, { isLocked: true });
  const node = new WeftNode(components, { ...WITHOUT_API, dataDir });
  t.after(() => node.life.stop());
  await node.life.start();
  const { nodeID } = node.status();
  const unlocking = node.life.unlock(unlockKey);
  while (node.status().state === "locked") await setImmediate();
  assert.deepEqual([node.status().state, node.status().nodeID], ["pending", nodeID]);
  const waiting = node.life.settled().then(() => node.status().state);
  await unlocking;
  clock.advance(25);
  assert.equal(await waiting, "active");
});

test("a failed change of the role is repeated after a pause, and not with each session", async () => {
  const clock = new FakeClock();
  let attempts = 0;
  const runner = {
    change: async () => {
      attempts += 1;
      throw new Error("port 2377 is in use");
    },
  };
  const events = new NodeEventHandler(
    { clock, log: silentLogger },
    runner as unknown as NodeRunner,
  );
  for (let session = 0; session < 3; session++) {
    events.onRole("manager");
    await setImmediate();
    assert.equal(attempts, 1);
  }
  clock.advance(5_000);
  await setImmediate();
  assert.equal(attempts, 2);
});

async function newRunner(t: TestContext, components: NodeComponents, dataDir: string) {
  const made = Promise.withResolvers<NodeEventHandler>();
  const runner = new NodeRunner(components, { ...WITHOUT_API, dataDir }, (own) => {
    const events = new NodeEventHandler(components, own);
    made.resolve(events);
    return events;
  });
  t.after(() => runner.stop());
  return { runner, events: await made.promise };
}

/** A cluster's only manager, as its daemon has left it. Its Engine does not answer, so it has no session. */
async function storedManager(t: TestContext, { isLocked = false } = {}) {
  const dataDir = mkdtempSync(join(tmpdir(), "weft-life-"));
  t.after(() => rmSync(dataDir, { recursive: true }));
  const clock = new FakeClock(Date.now());
  const engine = new FakeEngine();
  engine.setAvailable(false);
  const components = {
    ...fakeHostParts(),
    clock,
    random: systemRandom,
    log: silentLogger,
    engine,
    keeper: new FakeKeeper(),
    datapath: new FakeDatapath() as unknown as Datapath,
  };
  const port = await freePort();
  const addr = `127.0.0.1:${port}`;
  const spec = { ...makeCluster().spec, encryptionConfig: { autoLockManagers: isLocked } };
  const { store, certificates } = await createCluster(components, {
    listenAddr: "",
    advertiseAddr: addr,
    dataPathAddr: "",
    dataPathPort: 4789,
    defaultAddrPool: [],
    subnetSize: 24,
    forceNewCluster: false,
    availability: "active",
    spec,
    dataDir,
    hostRoutes: [],
    hasIPv6: false,
    canEncrypt: false,
  });
  const unlockKey = newUnlockKey();
  if (isLocked) {
    store.keys?.change({ unlockKey });
    certificates.protect(store.keys?.nodeKey);
  }
  await store.close();
  const { nodeID } = certificates.identity;
  new SavedStateFile(dataDir).write({
    nodeID,
    role: "manager",
    managers: [addr],
    listenAddr: addr,
    advertiseAddr: addr,
  });
  return { components, clock, dataDir, port, unlockKey };
}

async function freePort(): Promise<number> {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const { port } = server.address() as AddressInfo;
  await new Promise((resolve) => server.close(resolve));
  return port;
}
