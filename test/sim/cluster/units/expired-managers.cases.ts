import assert from "node:assert/strict";
import { join } from "node:path";
import { systemClock } from "../../../../src/base/clock.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { systemRandom } from "../../../../src/base/random.ts";
import { createCluster } from "../../../../src/daemon/life/new-cluster.ts";
import { callAnyManager } from "../../../../src/daemon/manager/manager-calls.ts";
import { type ManagerInit, ManagerRole } from "../../../../src/daemon/manager/manager-role.ts";
import { fakeHostParts } from "../../../../src/daemon/testing/fake-host.ts";
import { LONE_MANAGER } from "../../../../src/daemon/testing/lone-parts.ts";
import { until } from "../../../../src/lab/until.ts";
import { openClusterCA, theCluster } from "../../../../src/manager/ca/cluster-ca.ts";
import { verifyRequest } from "../../../../src/manager/ca/root-ca.ts";
import { StoreBackendFile } from "../../../../src/manager/etcd/store-backend-file.ts";
import { withDirectory } from "../../../../src/manager/etcd/testing/with-etcd.ts";
import { storeDirectory } from "../../../../src/manager/store/open-store.ts";
import { StoreKeys } from "../../../../src/manager/store/store-keys.ts";
import { newKeyAndRequest } from "../../../../src/shared/certificates/certificate-request.ts";
import { joinCluster } from "../../../../src/shared/certificates/join.ts";
import { makeCluster } from "../../../../src/shared/cluster/testing/factories.ts";
import { test } from "../etcd/simulated.ts";
import { readdirSync } from "../platform/fs.ts";

const components = { clock: systemClock, random: systemRandom, log: silentLogger };
const DAY_MS = 86_400_000;

test("managers that were off beyond their certificates' end renew them, and have a leader again", () =>
  withDirectory(async (directory) => {
    const running: ManagerRole[] = [];
    const start = async (init: Omit<ManagerInit, keyof typeof LONE_MANAGER>) => {
      const manager = new ManagerRole(
        { ...fakeHostParts(), ...components },
        { ...LONE_MANAGER, ...init },
      );
      running.push(manager);
      await manager.start();
      return manager;
    };
    const stopAll = () => Promise.all(running.splice(0).map((manager) => manager.stop()));
    try {
      const { inits, signer } = await twoManagers(directory, start);
      await stopAll();
      for (const { certificates } of inits) {
        const { key, request } = newKeyAndRequest();
        const dates = { validityMs: 90 * DAY_MS, now: Date.now() - 100 * DAY_MS };
        const { identity } = certificates;
        await certificates.renew(
          key,
          await signer.issue({ request: await verifyRequest(request), identity, ...dates }),
        );
      }
      for (const init of inits) {
        await start(init);
        assert.ok(init.certificates.validity.notAfter > Date.now(), "it needs no other manager");
        assert.ok(!readdirSync(storeDirectory(init.dataDir)).includes("etcd-copy"));
      }
      await until(() => running.some(({ backend }) => backend?.mayWrite), { what: "a leader" });
      await until(() => running.every(({ isOpen }) => isOpen), { what: "both stores" });
      for (const { certificates, listenAddr } of inits) {
        assert.deepEqual(await callAnyManager([listenAddr], certificates, "follows", {}), {
          follows: true,
        });
      }
    } finally {
      await stopAll();
    }
  }));

/** Resolves when both have a vote. */
async function twoManagers(
  directory: string,
  start: (init: Omit<ManagerInit, keyof typeof LONE_MANAGER>) => Promise<ManagerRole>,
) {
  const placeOf = (name: string, port: number) => ({
    dataDir: join(directory, name),
    etcdRunDir: join(directory, `${name}-run`),
    listenAddr: `127.0.0.1:${port}`,
  });
  const a = placeOf("a", 2377);
  const { store, certificates } = await createCluster(components, {
    listenAddr: "",
    advertiseAddr: a.listenAddr,
    dataPathAddr: "",
    dataPathPort: 4789,
    defaultAddrPool: [],
    subnetSize: 24,
    forceNewCluster: false,
    availability: "active",
    spec: makeCluster().spec,
    dataDir: a.dataDir,
    hostRoutes: [],
    hasIPv6: false,
    canEncrypt: false,
  });
  await start({ ...a, certificates, store });
  const b = placeOf("b", 2378);
  const joined = await joinCluster({
    remoteAddrs: [a.listenAddr],
    token: theCluster(store.view()).joinTokens.manager,
    availability: "active",
    advertiseAddr: "",
    dataDir: b.dataDir,
    clock: systemClock,
  });
  const { nodeID } = joined.identity;
  const admission = { nodeID, addr: b.listenAddr };
  const answer = await callAnyManager([a.listenAddr], joined, "admit", admission);
  new StoreBackendFile(storeDirectory(b.dataDir)).write(answer.managers);
  const keys = new StoreKeys(storeDirectory(b.dataDir));
  keys.accept(answer.keys);
  const second = await start({ ...b, certificates: joined, keys, joining: answer.members });
  const statusOf = () => second.store.view().get("node", nodeID)?.managerStatus;
  await until(() => statusOf()?.reachability === "reachable", { what: "the second manager" });
  const inits = [
    { ...a, certificates },
    { ...b, certificates: joined },
  ];
  return { inits, signer: openClusterCA(store) };
}
