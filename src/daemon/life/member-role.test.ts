import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import type { Timer } from "../../base/clock.ts";
import { type ClusterID, type NodeID, newID } from "../../base/ids.ts";
import { silentLogger } from "../../base/logger.ts";
import { systemRandom } from "../../base/random.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import {
  createClusterCA,
  createManagerCertificates,
  nodeValidityMs,
} from "../../manager/ca/cluster-ca.ts";
import { createMemoryStore } from "../../manager/store/testing/memory-store.ts";
import { FakeDatapath, FakeKeeper } from "../../node/agent/testing/fakes.ts";
import type { Datapath } from "../../node/datapath/datapath.ts";
import { FakeEngine } from "../../node/engine/testing/fake-engine.ts";
import { makeCluster } from "../../shared/cluster/testing/factories.ts";
import { fakeHostParts } from "../testing/fake-host.ts";
import { MemberRole } from "./member-role.ts";

/** The timer of a part that stops before the agent. */
const STUCK = "tunnel-watch";

class StuckClock extends FakeClock {
  override timer(name: string, delayMs: number, callback: () => void): Timer {
    const timer = super.timer(name, delayMs, callback);
    const cancel = () => {
      throw new Error("cannot stop");
    };
    return name === STUCK ? { cancel } : timer;
  }
}

test("a member whose first part cannot stop stops the others, and reports the failure", async () => {
  const dataDir = mkdtempSync(join(tmpdir(), "weft-member-"));
  const clock = new StuckClock(Date.now());
  const { rootCA } = await createClusterCA(createMemoryStore(), clock);
  const certificates = await createManagerCertificates({
    rootCA,
    clock,
    nodeID: newID<NodeID>(),
    clusterID: newID<ClusterID>(),
    directory: join(dataDir, "certificates"),
    validityMs: nodeValidityMs(makeCluster()),
  });
  const member = new MemberRole(
    {
      ...fakeHostParts(),
      clock,
      random: systemRandom,
      log: silentLogger,
      engine: new FakeEngine(),
      keeper: new FakeKeeper(),
      datapath: new FakeDatapath() as unknown as Datapath,
    },
    {
      dataDir,
      certificates,
      managers: [],
      publishDefault: [],
      isLocked: true,
      advertiseAddr: () => "",
      onManagers: () => {},
      addressProblem: () => "",
      serveTask: () => {},
      serveFiles: () => {},
      onRemoved: () => {},
      onRole: () => {},
      onMembership: () => {},
    },
  );
  await member.start();
  assert.ok(clock.pending().length > 1, clock.pending().join());
  await assert.rejects(member.stop(), { message: "cannot stop" });
  assert.deepEqual(clock.pending(), [STUCK]);
  rmSync(dataDir, { recursive: true, force: true });
});
