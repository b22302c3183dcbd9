import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { SecretID } from "../../base/ids.ts";
import { until } from "../../lab/until.ts";
import { etcdDirectory } from "../../manager/etcd/store-backend-file.ts";
import { missingEtcd } from "../../manager/etcd/testing/with-etcd.ts";
import { storeDirectory } from "../../manager/store/open-store.ts";
import { LoopbackManagers } from "../testing/loopback-managers.ts";
import { filesThatReveal } from "../testing/readable-files.ts";

const SECRET = "the-password-of-the-database";
const needsEtcd = { skip: missingEtcd() };

test("autolock leaves nothing readable on the only manager, or in its earlier stores", async () => {
  await using managers = new LoopbackManagers();
  const first = await managers.init();
  // Rows of many sizes, so that SQLite moves them between pages.
  for (let count = 0; count < 200; count++) await addSecret(managers, count);
  const earlier = ["copies/2026-01-02T00:00:00.000Z", "copies/unfinished", "damaged-2026"];
  for (const name of [...earlier, "repaired"]) {
    await first.role.store.copyTo(join(storeDirectory(first.dataDir), name));
  }
  const before = filesThatReveal(first.dataDir, [SECRET]);
  assert.equal(before.filter((path) => path.includes("cluster.sqlite")).length, 5, before.join());
  await managers.setAutolock(true);
  await nothingIsReadable(managers);
  await managers.setAutolock(false);
  assert.ok(filesThatReveal(first.dataDir, [SECRET]).includes("store/cluster.sqlite"));
  await managers.setAutolock(true);
  await nothingIsReadable(managers);
  assert.equal(first.role.store.view().list("secret").length, 200);
});

test("a second manager of a locked cluster has nothing readable", needsEtcd, async () => {
  await using managers = new LoopbackManagers();
  await managers.init(true);
  await addSecret(managers);
  await managers.join();
  await nothingIsReadable(managers);
});

test("autolock after the second manager leaves nothing readable", needsEtcd, async () => {
  await using managers = new LoopbackManagers();
  const first = await managers.init();
  await addSecret(managers);
  // The lock's periodic check comes while etcd starts.
  const joining = managers.join();
  const etcd = etcdDirectory(storeDirectory(first.dataDir));
  await until(() => existsSync(etcd), { what: "the move to etcd", intervalMs: 1 });
  await first.role.backend?.applyAutolock(false);
  await joining;
  assert.deepEqual(filesThatReveal(etcd, [SECRET]), []);
  const earlierKeys = [...first.role.keys.shared.keys];
  await managers.setAutolock(true);
  await nothingIsReadable(managers, earlierKeys);
  await managers.setAutolock(false);
  earlierKeys.push(...first.role.keys.shared.keys);
  await addSecret(managers, 1);
  await managers.setAutolock(true);
  await nothingIsReadable(managers, earlierKeys);
});

async function addSecret(managers: LoopbackManagers, count = 0): Promise<void> {
  const data = Buffer.from(SECRET.repeat(1 + ((count * 7) % 40))).toString("base64");
  const id = `s${count}` as SecretID;
  await managers.update((tx) => tx.put("secret", { id, spec: { name: id, labels: {}, data } }));
}

/** `earlierKeys` open the earlier values in etcd's log. */
async function nothingIsReadable(
  { directory, all }: LoopbackManagers,
  earlierKeys: readonly string[] = [],
): Promise<void> {
  const keys = all.flatMap(({ role }) => [...role.keys.shared.keys, role.keys.shared.unlockKey]);
  const isClean = () => {
    assert.deepEqual(filesThatReveal(directory, [SECRET, ...new Set(keys), ...earlierKeys]), []);
    return true;
  };
  await until(isClean, { what: "the managers' files to be clean" });
}
