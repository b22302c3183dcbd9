import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import * as fs from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { pipeline } from "node:stream/promises";
import { test } from "node:test";
import { promisify } from "node:util";
import { type Clock } from "../../base/clock.ts";
import type { ConfigID } from "../../base/ids.ts";
import { silentLogger } from "../../base/logger.ts";
import { pacedClock } from "../../base/testing/paced-clock.ts";
import { missingEtcd } from "../../manager/etcd/testing/with-etcd.ts";
import { openStore, storeDirectory } from "../../manager/store/open-store.ts";
import { StoreKeys } from "../../manager/store/store-keys.ts";
import { certificatesDirectory } from "../../shared/certificates/join.ts";
import { NodeCertificates } from "../../shared/certificates/node-certificates.ts";
import type { BackupRequest } from "../api/request/backend.ts";
import type { SavedState } from "../life/saved-state.ts";
import { type LoopbackManager, LoopbackManagers } from "../testing/loopback-managers.ts";
import { sendBackup } from "./backup.ts";
import { CONTENT } from "./backup-archive.ts";
import { type CheckedBackup, unpackChecked } from "./backup-check.ts";
import { backupDirectory } from "./backup-directory.ts";
import { MANIFEST, writeManifest } from "./backup-manifest.ts";
import { restoreBackup } from "./restore.ts";

const components = { clock: pacedClock, log: silentLogger };
const execute = promisify(execFile);

test("a backup of a cluster with autolock needs the unlock key, and has everything", async () => {
  await using managers = new LoopbackManagers();
  const manager = await managers.init(true);
  await addConfigs(managers, 1);
  const dataDir = join(managers.directory, "restored");
  const backup = await restoreBackup({ dataDir, file: await backUp(manager), ...components });
  assert.deepEqual([backup.isLocked, backup.counts["config"]], [true, 1]);
  await assert.rejects(openStore({ dataDir, ...components }), { name: "SwarmLockedError" });
  const keys = StoreKeys.load(storeDirectory(dataDir), manager.role.keys.shared.unlockKey);
  const again = await openStore({ dataDir, ...components, keys });
  assert.equal(again.view().list("config").length, 1);
  assert.ok(again.secrets.get("ca-key"));
  await again.close();
  const material = NodeCertificates.load(certificatesDirectory(dataDir), keys.nodeKey)?.material;
  assert.deepEqual(material, manager.certificates.material);
});

for (const store of ["SQLite", "etcd"]) {
  const skip = store === "etcd" && missingEtcd();
  test(`after a rotation in ${store}, an old backup's keys open that backup, and no later one`, {
    skip,
  }, async () => {
    await using managers = new LoopbackManagers();
    const first = await managers.init(true);
    const manager = store === "etcd" ? await managers.join() : first;
    await addConfigs(managers, 1);
    const restored = async (name: string) => {
      const dataDir = join(managers.directory, name);
      await restoreBackup({ dataDir, file: await backUp(manager), ...components });
      return {
        dataDir,
        keys: StoreKeys.load(storeDirectory(dataDir), manager.role.keys.shared.unlockKey),
      };
    };
    const old = await restored("old");
    await managers.setAutolock(true, { rotates: true });
    const later = await restored("later");
    const countConfigs = async (backup: typeof old) => {
      const opened = await openStore({ ...backup, ...components });
      const { length } = opened.view().list("config");
      await opened.close();
      return length;
    };
    const privateKey = ({ dataDir, keys }: typeof old) =>
      NodeCertificates.load(certificatesDirectory(dataDir), keys.nodeKey)?.material.key;
    for (const backup of [old, later]) {
      assert.equal(await countConfigs(backup), 1);
      assert.equal(privateKey(backup), manager.certificates.material.key);
    }
    await assert.rejects(countConfigs({ ...later, keys: old.keys }), /damaged|does not have/);
    assert.throws(() => privateKey({ ...later, keys: old.keys }), /cannot be decrypted/);
  });
}

test("backups at the same time are whole, also while autolock is turned on", async () => {
  await using managers = new LoopbackManagers();
  const manager = await managers.init();
  await addConfigs(managers, 600);
  const making = [backUp(manager), backUp(manager)];
  const locking = managers.setAutolock(true);
  making.push(backUp(manager));
  await locking;
  for (const [index, file] of (await Promise.all(making)).entries()) {
    const dataDir = join(managers.directory, `restored-${index}`);
    await restoreBackup({ dataDir, file, ...components });
    const keys = StoreKeys.load(storeDirectory(dataDir), manager.role.keys.shared.unlockKey);
    const store = await openStore({ dataDir, ...components, keys });
    assert.equal(store.view().list("config").length, 600);
    await store.close();
  }
  assert.deepEqual(fs.readdirSync(backupDirectory(manager.dataDir)), []);
});

test("a backup fails if tar or its receiver fails, and leaves nothing behind", async () => {
  await using managers = new LoopbackManagers();
  const manager = await managers.init();
  await addConfigs(managers, 200);
  const parent = backupDirectory(manager.dataDir);
  const sendTo =
    (path: string): BackupRequest["send"] =>
    (archive) =>
      pipeline(archive, fs.createWriteStream(path));
  await assert.rejects(backUp(manager, { send: sendTo("/dev/full") }), /the disk is full/);
  // tar writes a valid archive of the other files, and ends with an error.
  const withoutFile: BackupRequest["send"] = (archive, isCurrent) => {
    fs.rmSync(join(parent, fs.readdirSync(parent).join(), "node.json"));
    return sendTo("/dev/null")(archive, isCurrent);
  };
  await assert.rejects(backUp(manager, { send: withoutFile }), /cannot be packed: tar: node\.json/);
  assert.deepEqual(fs.readdirSync(parent), []);
});

test("a damaged backup is refused with the cause, and the host stays as it was", async () => {
  await using managers = new LoopbackManagers();
  const manager = await managers.init();
  await addConfigs(managers, 20);
  const whole = await backUp(manager);
  const dataDir = join(managers.directory, "restored");
  const refused = async (file: string, cause: RegExp) => {
    await assert.rejects(restoreBackup({ dataDir, file, ...components }), cause);
    assert.deepEqual(fs.readdirSync(dataDir), ["daemon.lock"]);
  };
  const bytes = fs.readFileSync(whole);
  for (const length of [0, 1, bytes.length >> 1, bytes.length - 4]) {
    fs.writeFileSync(`${whole}.cut`, bytes.subarray(0, length));
    await refused(`${whole}.cut`, length === 0 ? /the file is empty/ : /is no backup .* damaged/);
  }
  const loseConfig = (directory: string) => {
    using database = new DatabaseSync(join(directory, "store/cluster.sqlite"));
    database.exec("DELETE FROM objects WHERE id = 'c7'");
  };
  await refused(await edited(whole, loseConfig), /cluster\.sqlite does not match its checksum/);
  const miscount = async (directory: string) => {
    const manifest = JSON.parse(fs.readFileSync(join(directory, MANIFEST), "utf8"));
    loseConfig(directory);
    await writeManifest(directory, manifest);
  };
  await refused(await edited(whole, miscount), /it has 19 of 20 objects of the kind config/);
  const cutManifest = (directory: string) => fs.truncateSync(join(directory, MANIFEST), 20);
  await refused(await edited(whole, cutManifest), /store\/backup\.json is not a JSON object/);
  const key = "certificates/swarm-node.key";
  const remove = (directory: string, ...names: readonly string[]) => {
    for (const name of names) fs.rmSync(join(directory, name));
  };
  await refused(await edited(whole, (at) => remove(at, key)), /swarm-node\.key is missing/);
  const link = (directory: string) => fs.symlinkSync("../node.json", join(directory, "store/link"));
  await refused(await edited(whole, link), /store\/link is not a regular file/);
  // Backups of 0.2.0 have no manifest.
  await refused(await edited(whole, (at) => remove(at, MANIFEST, key)), /no certificate/);
  const withoutStore = (at: string) => remove(at, MANIFEST, "store/cluster.sqlite");
  await refused(await edited(whole, withoutStore), /its store has no cluster/);
  const file = await edited(whole, (at) => remove(at, MANIFEST));
  const { manifest, counts } = await restoreBackup({ dataDir, file, ...components });
  assert.deepEqual([manifest.counts, counts["config"]], [undefined, 20]);
});

test("a restore reports the time of the backup before it changes the host", async () => {
  await using managers = new LoopbackManagers();
  const madeAt = Date.UTC(2026, 2, 1);
  const file = await backUp(await managers.init(), {}, { ...pacedClock, now: () => madeAt });
  // Backups of 0.2.0 have no manifest.
  const earlier = await edited(file, (directory) => {
    fs.rmSync(join(directory, MANIFEST));
    fs.utimesSync(join(directory, "node.json"), new Date(madeAt), new Date(madeAt));
  });
  for (const each of [file, earlier]) {
    const dataDir = `${each}-restored`;
    const restored = () => CONTENT.filter((name) => fs.existsSync(join(dataDir, name)));
    const reports: unknown[] = [];
    const onChecked = (backup: CheckedBackup) => void reports.push([backup.madeAt, restored()]);
    await restoreBackup({ dataDir, file: each, ...components, onChecked });
    assert.deepEqual([reports, restored()], [[[madeAt, []]], CONTENT]);
  }
});

test("without a quorum, a backup is made only on request", { skip: missingEtcd() }, async () => {
  await using managers = new LoopbackManagers();
  await managers.init(true);
  await managers.join();
  const leader = await managers.leader();
  const [follower = leader] = managers.all.filter((each) => each !== leader);
  const content = async (file: string) => {
    const { manifest, counts } = await unpackChecked(file, fs.mkdtempSync(`${file}-`));
    return { isCurrent: manifest.isCurrent, configs: counts["config"] };
  };
  await addConfigs(managers, 3);
  assert.deepEqual(await content(await backUp(follower)), { isCurrent: true, configs: 3 });
  await leader.role.stop();
  // The time limit is over after the first attempt.
  let now = 0;
  const clock = { ...pacedClock, monotonic: () => (now += 6_000) };
  const savesOnRequest = async (manager: LoopbackManager) => {
    await assert.rejects(backUp(manager, {}, clock), /--allow-outdated/);
    const file = await backUp(manager, { allowsOutdated: true }, clock);
    assert.deepEqual(await content(file), { isCurrent: false, configs: 3 });
    assert.deepEqual(fs.readdirSync(backupDirectory(manager.dataDir)), []);
  };
  await savesOnRequest(follower);
  await follower.role.stop();
  const restarted = await managers.restart(follower);
  await savesOnRequest(restarted);
  assert.equal(restarted.role.isOpen, false);
});

async function addConfigs(managers: LoopbackManagers, count: number): Promise<void> {
  await managers.update((tx) => {
    for (let index = 0; index < count; index++) {
      const spec = { name: `c${index}`, labels: {}, data: randomBytes(1500).toString("base64") };
      tx.put("config", { id: spec.name as ConfigID, spec });
    }
  });
}

/** Resolves with the path of a new backup. */
async function backUp(
  { role, dataDir, addr, certificates }: LoopbackManager,
  request: Partial<BackupRequest> = {},
  clock: Clock = pacedClock,
): Promise<string> {
  const file = `${dataDir}-${randomBytes(6).toString("hex")}.backup`;
  const state: SavedState = {
    nodeID: certificates.identity.nodeID,
    role: "manager",
    managers: [addr],
    listenAddr: addr,
    advertiseAddr: addr,
  };
  const send: BackupRequest["send"] = (archive) => pipeline(archive, fs.createWriteStream(file));
  await sendBackup(
    { dataDir, manager: role, state, clock },
    { allowsOutdated: false, send, ...request },
  );
  return file;
}

/** Resolves with the path of a valid archive that has the backup's files after `edit`. */
async function edited(file: string, edit: (directory: string) => unknown): Promise<string> {
  const directory = fs.mkdtempSync(`${file}-`);
  await execute("tar", ["-C", directory, "-xf", file]);
  await edit(directory);
  await execute("tar", ["-C", directory, "-czf", `${directory}.backup`, ...CONTENT]);
  return `${directory}.backup`;
}
