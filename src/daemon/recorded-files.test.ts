import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { type TestContext, test } from "node:test";
import { createLogger, silentLogger } from "../base/logger.ts";
import { pacedClock } from "../base/testing/paced-clock.ts";
import { openClusterCA } from "../manager/ca/cluster-ca.ts";
import { planRollback } from "../manager/releases/stack-rollbacks.ts";
import { openStore } from "../manager/store/open-store.ts";
import type { Snapshot } from "../manager/store/store.ts";
import { AgentFiles } from "../node/agent/agent-files.ts";
import { readCopyFile, writeCopyFile } from "../node/agent/copy-file.ts";
import { FactTable } from "../node/agent/facts.ts";
import { GossipKeysFile } from "../node/agent/gossip/keys-file.ts";
import { ImageArchives } from "../node/agent/images/image-archives.ts";
import { ReleaseImages } from "../node/agent/images/release-images.ts";
import { SettingsMemo } from "../node/datapath/host/settings-memo.ts";
import { NameStore } from "../node/keeper/dns/name-store.ts";
import { StateFile } from "../node/keeper/state-file.ts";
import { certificatesDirectory } from "../shared/certificates/join.ts";
import { NodeCertificates } from "../shared/certificates/node-certificates.ts";
import { decodePack } from "../shared/cluster/tasks/packs.ts";
import { encodeRecord } from "../shared/cluster/volumes/record-format.ts";
import { releaseAnswers } from "./api/weft/stacks/release-list.ts";
import { SavedStateFile } from "./life/saved-state.ts";
import { restoreBackup } from "./recovery/restore.ts";

/** One directory for each commit that wrote other formats (docs/internals/hacking.md). */
const RECORDED = new URL("recorded/", import.meta.url).pathname;

const ONE_OF_EACH = ["backend", "ingress", "password", "settings", "web"];
const WITH_ROUTE_AND_VOLUME = {
  names: [...ONE_OF_EACH, "db", "inner", "outer", "wiki", "writers"],
  tasks: 4,
  ports: [8080, 8081, 8081],
};
const WITH_PROJECT = {
  ...WITH_ROUTE_AND_VOLUME,
  names: [
    ...WITH_ROUTE_AND_VOLUME.names,
    "notes_default",
    "notes_site",
    "notes_pages-c52b72.0",
    "notes_pages-c52b72.0~2c9fkkpj1dxadzuoig0c7sq90",
    ...[1, 2, 3].map((number) => `~acme~release~notes~${number}`),
  ],
};
const CONTENTS = {
  "39ba123": { names: ONE_OF_EACH, tasks: 2, ports: [8080] },
  "6144e7a": { names: ONE_OF_EACH, tasks: 2, ports: [8080] },
  "2c57c053": { names: ONE_OF_EACH, tasks: 2, ports: [8080] },
  "035c9e99": WITH_ROUTE_AND_VOLUME,
  b64dbb66: WITH_ROUTE_AND_VOLUME,
  "36c1e93e": WITH_ROUTE_AND_VOLUME,
  c69c986a: WITH_ROUTE_AND_VOLUME,
  db3dace3: WITH_ROUTE_AND_VOLUME,
  "57d5442f": WITH_PROJECT,
};

for (const [commit, expected] of Object.entries(CONTENTS)) {
  test(`a manager's files of ${commit} are read whole`, async (t) => {
    const dataDir = copied(t, commit);
    const logged: string[] = [];
    const log = createLogger({ level: "warn", write: (line) => void logged.push(line) });

    const node = new SavedStateFile(dataDir).read();
    assert.equal(node?.role, "manager");
    const { nodeID } = node;
    const certificates = NodeCertificates.load(certificatesDirectory(dataDir));
    assert.equal(certificates?.identity.nodeID, nodeID);

    const store = await openStore({ dataDir, clock: pacedClock, log });
    const view = store.view();
    assert.deepEqual(namesIn(view).sort(), expected.names.toSorted());
    const running = view.list("task").filter(({ status }) => status.state === "running");
    assert.equal(running.length, expected.tasks);
    assert.equal(view.list("node").length, 2);
    assert.ok(openClusterCA(store).certificate.includes("BEGIN CERTIFICATE"));
    await store.close();

    const files = new AgentFiles({
      nodeID,
      log,
      path: join(dataDir, "agent/memory.json"),
      runDir: join(dataDir, "run"),
      facts: new FactTable(),
    });
    const known = await files.read();
    assert.equal(known?.tasks.length, view.tasksOfNode(nodeID).length);
    assert.ok((known.mesh?.networks[0]?.services.length ?? 0) > 0);

    const keeper = await new StateFile(join(dataDir, "keeper/state.json"), log).load();
    assert.deepEqual(
      keeper.ports.map(({ protocol, port }) => `${port}/${protocol}`),
      expected.ports.map((port) => `${port}/tcp`),
    );
    assert.ok(keeper.endpoints.size > 0 && keeper.networks.size > 0);
    const keeperNames = new NameStore({ clock: pacedClock, log }, join(dataDir, "keeper/names"));
    await keeperNames.load();
    assert.ok(keeperNames.get("outside") !== undefined);

    const keys = new GossipKeysFile({ nodeID, path: join(dataDir, "gossip-keys.json"), log });
    assert.equal((await keys.read()).length, 1);
    const settings = await new SettingsMemo(join(dataDir, "datapath.json")).found();
    assert.ok(settings.size > 0);
    assert.deepEqual(logged, []);
  });
}

// Version 0.1.0 makes no backups.
for (const commit of Object.keys(CONTENTS).slice(1)) {
  test(`a backup of ${commit} is restored whole`, async (t) => {
    const dataDir = mkdtempSync(join(tmpdir(), "weft-restored-"));
    t.after(() => rmSync(dataDir, { recursive: true }));
    const init = { dataDir, clock: pacedClock, log: silentLogger };
    const file = join(RECORDED, "backups", `${commit}.backup`);
    const { manifest, madeAt } = await restoreBackup({ ...init, file });
    assert.equal(manifest.counts === undefined, commit === "6144e7a");
    assert.ok(madeAt > Date.UTC(2026, 0));

    const store = await openStore(init);
    const view = store.view();
    assert.ok(openClusterCA(store).certificate.includes("BEGIN CERTIFICATE"));
    await store.close();
    for (const name of ONE_OF_EACH) assert.ok(namesIn(view).includes(name), name);
    const [web] = view.list("service").filter(({ spec }) => spec.name === "web");
    assert.equal(web?.endpoint?.ports[0]?.publishedPort, 8080);
    assert.equal(view.list("task").filter(({ serviceID }) => serviceID === web.id).length, 2);
  });
}

test("the store of 0.4.0 gives its protected route, shared port and volume claim", async (t) => {
  const store = await openStore({
    dataDir: copied(t, "035c9e99"),
    clock: pacedClock,
    log: silentLogger,
  });
  const view = store.view();
  await store.close();
  const service = (name: string) => view.list("service").find(({ spec }) => spec.name === name);
  assert.equal(service("wiki")?.spec.labels["weft.http.admin.auth"], "writers");
  assert.equal(service("outer")?.endpoint?.ports[0]?.sharer, 1);
  const claims = view.list("node").flatMap(({ volumeClaims = [] }) => volumeClaims);
  assert.deepEqual(
    claims.map(({ volume }) => volume),
    ["data"],
  );
});

test("the store of 0.5.0 gives its volume policy, and the first use of a copy", async (t) => {
  const store = await openStore({
    dataDir: copied(t, "b64dbb66"),
    clock: pacedClock,
    log: silentLogger,
  });
  const view = store.view();
  await store.close();
  assert.equal(view.list("cluster")[0]?.volumePolicy, "stay");
  const [claim] = view.list("node").flatMap(({ volumeClaims = [] }) => volumeClaims);
  assert.deepEqual([claim?.volume, claim?.service], ["data", "db"]);
  assert.match(claim?.firstUse ?? "", /^2027-/);
});

test("the releases of 0.9.0 are listed, and a rollback finds its build and its pack", async (t) => {
  const dataDir = copied(t, "57d5442f");
  const store = await openStore({ dataDir, clock: pacedClock, log: silentLogger });
  const releases = releaseAnswers(store.view(), "notes");
  await store.update((tx) => {
    planRollback(tx, {
      stack: "notes",
      number: 1,
      isForced: false,
      user: "ada",
      now: "2027-02-01T00:00:00Z",
    });
  });
  const view = store.view();
  await store.close();
  assert.deepEqual(
    releases.map(({ Number, Result }) => `${Number} ${Result}`),
    ["3 failed", "2 good", "1 good"],
  );
  const site = view.list("service").find(({ spec }) => spec.name === "notes_site") ?? assert.fail();
  const { containerSpec, pinnedImage = assert.fail("no pin") } = site.spec.taskTemplate;
  const { configs = [] } = containerSpec;
  const parts = configs.map(({ configID }) => view.get("config", configID) ?? assert.fail());
  const pack = decodePack(Buffer.concat(parts.map(({ spec }) => Buffer.from(spec.data, "base64"))));
  assert.deepEqual(
    pack.flatMap((entry) =>
      entry.kind === "file" ? `${entry.path}: ${Buffer.from(entry.data).toString()}` : [],
    ),
    ["index.html: first page\n"],
  );
  const archive =
    new ImageArchives(join(dataDir, "agent/images")).read(pinnedImage.id) ??
    assert.fail("no archive");
  const input = await buffer(archive.chunks);
  const member = (name: string) => execFileSync("tar", ["-xO", name], { input });
  const [{ Layers }] = JSON.parse(member("manifest.json").toString());
  const layer = member(Layers[0]);
  assert.equal(execFileSync("tar", ["-xzO", "note"], { input: layer }).toString(), "first note\n");
});

test("a node removes the builds that 0.9.0 has noted, once no release needs them", async (t) => {
  const removed: string[] = [];
  const images = new ReleaseImages({
    store: { builds: async () => [], remove: async (name) => void removed.push(name) },
    path: join(copied(t, "57d5442f"), "agent/release-images.json"),
    clock: pacedClock,
    log: silentLogger,
  });
  images.follow({ ofReleases: [], needed: [] });
  await images.idle();
  images.stop();
  assert.deepEqual(removed, [
    "weft.invalid/notes/site:20270109-36488a6d",
    "weft.invalid/notes/site:20270109-e8f002f9",
  ]);
});

test("a worker's records of 0.7.0 are read whole", (t) => {
  const path = join(copied(t, "c69c986a"), "volumes.json");
  const recorded = JSON.parse(readFileSync(path, "utf8"));
  const file = readCopyFile(path);
  assert.ok(file);
  assert.deepEqual(file.records.map(encodeRecord), recorded.copies);
  assert.equal(file.records[0]?.writers[0]?.service, "db");
});

for (const commit of ["db3dace3", "57d5442f"]) {
  test(`a worker's records of ${commit} are read whole, and written unchanged`, async (t) => {
    const path = join(copied(t, commit), "volumes.json");
    const stored = () => JSON.parse(readFileSync(path, "utf8"));
    const recorded = stored();
    const file = readCopyFile(path) ?? assert.fail();
    assert.deepEqual(
      file.records.map(({ volume, writers }) => `${volume} ${writers[0]?.service}`),
      ["/var/lib/files db", "data db"],
    );
    await writeCopyFile(path, file);
    assert.deepEqual(stored(), recorded);
  });
}

function namesIn(view: Snapshot): string[] {
  return (["service", "secret", "config", "network"] as const).flatMap((kind) =>
    view.list(kind).map(({ spec }) => spec.name),
  );
}

function copied(t: TestContext, commit: string): string {
  const directory = mkdtempSync(join(tmpdir(), "weft-recorded-"));
  t.after(() => rmSync(directory, { recursive: true }));
  cpSync(join(RECORDED, commit), directory, { recursive: true });
  return directory;
}
