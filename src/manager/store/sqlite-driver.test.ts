import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, open, readdir, readFile, rm, stat } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import type { ConfigID, SecretID } from "../../base/ids.ts";
import { silentLogger } from "../../base/logger.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { pacedClock } from "../../base/testing/paced-clock.ts";
import { makeNode, makeTask, makeVolume } from "../../shared/cluster/testing/factories.ts";
import { DriverStore } from "./driver-store.ts";
import { openStore, storeDirectory } from "./open-store.ts";
import { SqliteDriver, storeFile } from "./sqlite-driver.ts";
import { openStoreFile } from "./sqlite-file.ts";
import { storeContract } from "./testing/store-contract.ts";

async function withDirectory(run: (directory: string) => Promise<void>): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), "weft-store-"));
  try {
    await run(directory);
  } finally {
    await rm(directory, { recursive: true });
  }
}

storeContract("sqlite", (run) =>
  withDirectory(async (directory) => {
    const clock = new FakeClock();
    const openAgain = async () => {
      const driver = new SqliteDriver(directory);
      const components = { driver, clock, log: silentLogger };
      return new DriverStore(components, await driver.load(), await driver.readSecrets());
    };
    let store = await openAgain();
    await run({
      store,
      clock,
      reopen: async () => {
        await store.close();
        store = await openAgain();
        return store;
      },
    });
    await store.close();
  }),
);

test("objects of later kinds are where earlier versions do not look", () =>
  withDirectory(async (directory) => {
    const open = async () => {
      const driver = new SqliteDriver(directory);
      const components = { driver, clock: pacedClock, log: silentLogger };
      return new DriverStore(components, await driver.load(), await driver.readSecrets());
    };
    const store = await open();
    await store.update((tx) => {
      tx.put("node", makeNode({ id: "n1" }));
      tx.put("volume", makeVolume({ id: "v1" }));
    });
    await store.close();
    // As a version without that kind reads it.
    const database = new DatabaseSync(storeFile(directory));
    const rows = database.prepare("SELECT kind, id FROM objects").all();
    database.close();
    assert.deepEqual(
      rows.map((row) => ({ ...row })),
      [{ kind: "node", id: "n1" }],
    );
    const again = await open();
    assert.equal(again.view().get("volume", "v1")?.spec.name, "data");
    await again.update((tx) => tx.delete("volume", "v1"));
    await again.close();
    const last = await open();
    assert.deepEqual(last.view().list("volume"), []);
    await last.close();
  }));

test("a data directory can be opened only once at a time", () =>
  withDirectory(async (dataDir) => {
    const init = { dataDir, clock: pacedClock, log: silentLogger };
    const store = await openStore(init);
    await store.update((tx) => tx.put("node", makeNode({ id: "n1" })));
    await assert.rejects(openStore(init), { name: "ConflictError", message: /in use by another/ });
    await store.update((tx) => tx.put("node", makeNode({ id: "n2" })));
    await store.close();
    const again = await openStore(init);
    assert.equal(again.view().list("node").length, 2);
    await again.close();
  }));

test("only the owner can read the files", () =>
  withDirectory(async (dataDir) => {
    const store = await openStore({ dataDir, clock: pacedClock, log: silentLogger });
    await store.secrets.set("ca-key", "secret");
    const directory = storeDirectory(dataDir);
    assert.equal((await stat(directory)).mode & 0o777, 0o700);
    const files = await readdir(directory);
    assert.ok(files.length >= 2, files.join(" "));
    for (const file of files) {
      assert.equal((await stat(join(directory, file))).mode & 0o777, 0o600, file);
    }
    await store.close();
  }));

test("a store of a newer format is refused with the version that it needs, and not written to", () =>
  withDirectory(async (directory) => {
    await new SqliteDriver(directory).close();
    const path = storeFile(directory);
    const database = new DatabaseSync(path);
    database.exec(
      "UPDATE meta SET value = 99 WHERE name = 'schema'; UPDATE meta SET value = '9.9.0' WHERE name = 'needs'; PRAGMA journal_mode = DELETE",
    );
    database.close();
    const before = await readFile(path);
    assert.throws(() => new SqliteDriver(directory), {
      name: "NewerFormatError",
      message: /cluster\.sqlite has format 99, .*install Weft 9\.9\.0 or newer/,
    });
    assert.ok(before.equals(await readFile(path)));
  }));

test("a store of an older format is copied, then migrated", () =>
  withDirectory(async (directory) => {
    const driver = new SqliteDriver(directory);
    await driver.writeSecret("ca-key", "one");
    await driver.close();
    const path = storeFile(directory);
    const rename = "UPDATE secrets SET name = 'root-key'";
    openStoreFile(path, { current: 2, migrations: [rename] }).close();
    const names = (file: string) => {
      const database = new DatabaseSync(file, { readOnly: true });
      const rows = database.prepare("SELECT name FROM secrets").all();
      database.close();
      return rows.map((row) => row["name"]);
    };
    assert.deepEqual(names(path), ["root-key"]);
    assert.deepEqual(names(`${path}.format-1`), ["ca-key"]);
    assert.equal((await stat(`${path}.format-1`)).mode & 0o777, 0o600);
    assert.throws(() => new SqliteDriver(directory), /has format 2/);
  }));

test("a damaged object is named, with the file and the repair", () =>
  withDirectory(async (dataDir) => {
    const init = { dataDir, clock: pacedClock, log: silentLogger };
    const store = await openStore(init);
    await store.update((tx) => tx.put("node", makeNode({ id: "n1" })));
    await store.close();
    const database = new DatabaseSync(storeFile(storeDirectory(dataDir)));
    database.exec("UPDATE objects SET json = substr(json, 1, 40)");
    database.close();
    await assert.rejects(openStore(init), {
      name: "StoreDamagedError",
      message: /cluster\.sqlite is damaged: node n1 cannot be read\. .*'weft repair'/,
    });
  }));

test("a page of zeros is reported with the file and the repair", () =>
  withDirectory(async (dataDir) => {
    const init = { dataDir, clock: pacedClock, log: silentLogger };
    const store = await openStore(init);
    const nodes = Array.from({ length: 200 }, (_, at) => makeNode({ id: `n${at}` }));
    await store.update((tx) => nodes.forEach((node) => tx.put("node", node)));
    await store.close();
    const path = storeFile(storeDirectory(dataDir));
    const file = await open(path, "r+");
    await file.write(Buffer.alloc(8_192), 0, 8_192, 4_096 * 12);
    await file.close();
    await assert.rejects(openStore(init), {
      name: "StoreDamagedError",
      message: /cluster\.sqlite is damaged: .*'weft repair'/,
    });
  }));

test("the file has no history, and shrinks if an earlier version left one", () =>
  withDirectory(async (dataDir) => {
    const init = { dataDir, clock: pacedClock, log: silentLogger };
    const path = storeFile(storeDirectory(dataDir));
    let store = await openStore(init);
    const serviceAnnotations = { name: "web", labels: { text: "x".repeat(4_000) } };
    for (let round = 0; round < 30; round++) {
      await store.update((tx) => {
        for (let at = 0; at < 100; at++) {
          const task = makeTask({ id: `t${at}`, serviceID: "s1", slot: round });
          tx.put("task", { ...task, serviceAnnotations });
        }
      });
    }
    await store.close();
    const { size } = await stat(path);
    assert.ok(size < 2_000_000, `${size} bytes for 0.4 MB of objects`);
    const database = new DatabaseSync(path);
    database.exec(
      "CREATE TABLE changes (old TEXT); WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 2000) INSERT INTO changes SELECT hex(zeroblob(2000)) FROM n",
    );
    database.close();
    assert.ok((await stat(path)).size > 8_000_000);
    store = await openStore(init);
    assert.equal(store.view().list("task").length, 100);
    await store.close();
    assert.ok((await stat(path)).size < 2_000_000);
  }));

const ROUNDS = 8;
const CHILD = fileURLToPath(new URL("./testing/durability-child.ts", import.meta.url));

test("kill -9 at any moment loses no acknowledged write", () =>
  withDirectory(async (dataDir) => {
    const acknowledged: string[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      const args = [CHILD, dataDir, String(1_000_000 * round)];
      const child = spawn(process.execPath, args, { stdio: ["ignore", "pipe", "inherit"] });
      const killAfter = 1 + Math.floor(Math.random() * 400);
      let output = "";
      child.stdout.setEncoding("utf8").on("data", (text: string) => {
        output += text;
        if (output.split("\n").length > killAfter) child.kill("SIGKILL");
      });
      await once(child, "close");
      // An incomplete line was not acknowledged.
      acknowledged.push(...output.split("\n").slice(0, -1));
      const store = await openStore({ dataDir, clock: pacedClock, log: silentLogger });
      const stored = new Set(
        store
          .view()
          .list("node")
          .map(({ id }) => id as string),
      );
      const lost = acknowledged.filter((id) => !stored.has(id));
      assert.deepEqual(lost, [], `round ${round}, killed after ${killAfter} acknowledgements`);
      assert.ok(store.view().revision >= acknowledged.length);
      await store.close();
    }
    assert.ok(acknowledged.length >= ROUNDS);
  }));

test("replaced configs use no space on the disk", () =>
  withDirectory(async (dataDir) => {
    const store = await openStore({ dataDir, clock: pacedClock, log: silentLogger });
    const data = "x".repeat(500_000);
    for (let version = 0; version < 40; version++) {
      const id = `c${version}` as ConfigID;
      const spec = { name: `nginx.conf-${version}`, labels: {}, data };
      await store.update((tx) => tx.put("config", { id, spec }));
      if (version > 0) await store.update((tx) => tx.delete("config", `c${version - 1}`));
    }
    await store.close();
    const { size } = await stat(join(storeDirectory(dataDir), "cluster.sqlite"));
    assert.ok(size < 5 * data.length, `${size} bytes`);
  }));

test("a changed and removed secret is in no file, and its events are still available", () =>
  withDirectory(async (directory) => {
    const driver = new SqliteDriver(directory);
    const components = { driver, clock: new FakeClock(), log: silentLogger };
    const store = new DriverStore(components, await driver.load(), await driver.readSecrets());
    const data = Buffer.from("what nobody is to read again ".repeat(400)).toString("base64");
    const secret = (labels: Record<string, string>) => ({
      id: "s1" as SecretID,
      spec: { name: "password", labels, data },
    });
    await store.update((tx) => tx.put("node", makeNode({ id: "n1" })));
    await store.update((tx) => tx.put("secret", secret({})));
    const texts = async () => {
      const files = await readdir(directory);
      return await Promise.all(files.map((file) => readFile(join(directory, file), "latin1")));
    };
    assert.ok((await texts()).some((text) => text.includes(data.slice(400, 440))));
    await store.update((tx) => tx.put("secret", secret({ a: "b" })));
    assert.equal(store.view().get("secret", "s1")?.spec.data, data);
    await store.update((tx) => tx.delete("secret", "s1"));
    for (const text of await texts()) assert.ok(!text.includes(data.slice(400, 440)));
    await store.close();
  }));
