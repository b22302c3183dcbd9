import assert from "node:assert/strict";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import type { ConfigID } from "../../base/ids.ts";
import { silentLogger } from "../../base/logger.ts";
import { systemRandom } from "../../base/random.ts";
import { pacedClock } from "../../base/testing/paced-clock.ts";
import { openStore, storeDirectory } from "../../manager/store/open-store.ts";
import { certificatesDirectory } from "../../shared/certificates/join.ts";
import { NodeCertificates } from "../../shared/certificates/node-certificates.ts";
import { makeCluster } from "../../shared/cluster/testing/factories.ts";
import type { InitRequest, JoinRequest } from "../api/request/backend.ts";
import { WeftNode } from "../node.ts";
import { WITHOUT_API } from "../testing/lone-parts.ts";
import { createCluster, type NewClusterRequest } from "./new-cluster.ts";
import type { NodeComponents } from "./node-life.ts";
import { rebuildSavedState } from "./stored-cluster.ts";

const components = { clock: pacedClock, random: systemRandom, log: silentLogger };

const REQUEST: InitRequest = {
  listenAddr: "",
  advertiseAddr: "192.0.2.7:2377",
  dataPathAddr: "",
  dataPathPort: 4789,
  defaultAddrPool: [],
  subnetSize: 24,
  forceNewCluster: false,
  availability: "active",
  spec: makeCluster().spec,
};

test("swarm init and join refuse a data directory with a cluster but no node.json, and keep the cluster", async (t) => {
  const { dataDir, configs } = await dataDirWithCluster(t);
  const checkHost = async () => {};
  const node = new WeftNode({ ...components, checkHost } as unknown as NodeComponents, {
    ...WITHOUT_API,
    dataDir,
  });
  const refusal = { name: "ConflictError", message: /node\.json is missing.*force-new-cluster/ };
  await assert.rejects(node.life.init(REQUEST), refusal);
  const { listenAddr, advertiseAddr, dataPathAddr, availability } = REQUEST;
  const join: JoinRequest = {
    listenAddr,
    advertiseAddr,
    dataPathAddr,
    availability,
    joinToken: "",
    remoteAddrs: ["127.0.0.1:1"],
  };
  await assert.rejects(node.life.join(join), refusal);
  assert.deepEqual(await configs(), ["kept"]);
});

test("no caller creates a cluster over another one", async (t) => {
  const { dataDir, configs } = await dataDirWithCluster(t);
  await assert.rejects(createCluster(components, requestFor(dataDir)), { name: "ConflictError" });
  assert.deepEqual(await configs(), ["kept"]);
});

test("an interrupted swarm init leaves an empty store, which the next one uses", async (t) => {
  const dataDir = temporaryDirectory(t);
  await (await openStore({ dataDir, ...components })).close();
  const { store } = await createCluster(components, requestFor(dataDir));
  assert.equal(store.view().list("cluster").length, 1);
  await store.close();
});

test("node.json is rebuilt from the certificate and the store", async (t) => {
  const { dataDir, nodeID } = await dataDirWithCluster(t);
  assert.deepEqual(await rebuildSavedState({ dataDir, ...components }), {
    nodeID,
    role: "manager",
    managers: ["127.0.0.1:2377"],
    listenAddr: "0.0.0.0:2377",
    advertiseAddr: "192.0.2.7:2377",
  });
});

test("the only manager gets a certificate from the store's CA when its own is missing", async (t) => {
  const { dataDir, nodeID } = await dataDirWithCluster(t);
  rmSync(certificatesDirectory(dataDir), { recursive: true });
  assert.equal((await rebuildSavedState({ dataDir, ...components }))?.nodeID, nodeID);
  const { identity } = NodeCertificates.load(certificatesDirectory(dataDir)) ?? {};
  assert.equal(identity?.nodeID, nodeID);
  assert.equal(identity?.role, "manager");
});

test("a certificate of another cluster is named, and nothing is rebuilt", async (t) => {
  const [one, other] = [await dataDirWithCluster(t), await dataDirWithCluster(t)];
  const directory = certificatesDirectory(one.dataDir);
  const foreign = NodeCertificates.load(certificatesDirectory(other.dataDir));
  assert.ok(foreign !== undefined);
  await NodeCertificates.create(directory, foreign.material);
  await assert.rejects(rebuildSavedState({ dataDir: one.dataDir, ...components }), {
    message: /is not of a manager of the cluster in .*restore both from the same backup/,
  });
  assert.deepEqual(await one.configs(), ["kept"]);
});

test("a damaged node.json is reported with the data that each repair deletes", async (t) => {
  const { dataDir } = await dataDirWithCluster(t);
  writeFileSync(join(dataDir, "node.json"), "{");
  const node = new WeftNode(components as NodeComponents, { ...WITHOUT_API, dataDir });
  await assert.rejects(node.life.start(), {
    message: /node\.json is damaged.*force-new-cluster.*weft reset --force.*deletes/,
  });
  assert.ok(existsSync(storeDirectory(dataDir)));
});

/** A manager's files, without node.json. Its cluster has one config, "kept". */
async function dataDirWithCluster(t: TestContext) {
  const dataDir = temporaryDirectory(t);
  const { store, certificates } = await createCluster(components, requestFor(dataDir));
  const spec = { name: "kept", labels: {}, data: "" };
  await store.update((tx) => tx.put("config", { id: "c1" as ConfigID, spec }));
  await store.close();
  const configs = async () => {
    const opened = await openStore({ dataDir, ...components });
    const found = opened.view().list("config");
    await opened.close();
    return found.map((config) => config.spec.name);
  };
  return { dataDir, configs, nodeID: certificates.identity.nodeID };
}

function requestFor(dataDir: string): NewClusterRequest {
  return { ...REQUEST, dataDir, hostRoutes: [], hasIPv6: false, canEncrypt: false };
}

function temporaryDirectory(t: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), "weft-stored-cluster-"));
  t.after(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}
