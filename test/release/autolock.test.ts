/** Three managers of 0.2.0 have secrets in plain text in spite of autolock, and are upgraded with a reboot. */
import assert from "node:assert/strict";
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { filesThatReveal } from "../../src/daemon/testing/readable-files.ts";
import { DEBIAN_CLI } from "../../src/lab/docker-clis.ts";
import type { Host } from "../../src/lab/host.ts";
import { Lab } from "../../src/lab/lab.ts";
import { labUnavailable } from "../../src/lab/requirements.ts";
import { until } from "../../src/lab/until.ts";
import { findEtcd } from "../../src/manager/etcd/etcd-program.ts";
import { EarlierVersion, SECOND_RELEASE } from "../support/earlier-version.ts";
import { allReachable } from "../support/manager-status.ts";
import { configsAt, Writer } from "../support/writers.ts";

const skip =
  (await labUnavailable()) ?? (await EarlierVersion.unavailable(SECOND_RELEASE)) ?? false;
const SECRET = "the-password-of-the-database";
const DATA_DIR = "/var/lib/weft";
const WRITE_PAUSE_MS = 100;

test("an upgrade removes readable secrets, also if it is interrupted", { skip }, async (t) => {
  await using earlier = await EarlierVersion.extract(SECOND_RELEASE);
  await using lab = await Lab.create({ hosts: 3, clients: 0, images: [] });
  const [n1, n2, n3] = [lab.host(1), lab.host(2), lab.host(3)];
  // Version 0.2.0 copies the store in plain text if etcd takes a second to start.
  const slowEtcd = join(earlier.program, "../etcd");
  writeFileSync(slowEtcd, `#!/bin/sh\nsleep 2\nexec ${findEtcd()} "$@"\n`, { mode: 0o755 });
  const options = { program: earlier.program, flags: ["--etcd", slowEtcd] };
  await Promise.all(lab.hosts.map((host) => host.startDaemon(options)));
  await n1.dockerOk(["swarm", "init", "--advertise-addr", n1.ip]);
  await n1.dockerOk(["secret", "create", "password", "-"], { stdin: SECRET });
  // A backup that a crash has interrupted.
  cpSync(n1.path(`${DATA_DIR}/store`), n1.path(`${DATA_DIR}/backup.new`), { recursive: true });
  const token = (await n1.dockerOk(["swarm", "join-token", "-q", "manager"])).trim();
  for (const host of [n2, n3]) await host.dockerOk(["swarm", "join", "--token", token, n1.ip]);
  await allReachable(n1);
  await n1.dockerOk(["swarm", "update", "--autolock=true"], { cli: DEBIAN_CLI });
  const key = await n1.dockerOk(["swarm", "unlock-key", "-q"]);
  for (const host of lab.hosts) assert.match(readable(host).join(), /etcd\/member\/wal/);

  const start = async (host: Host) => {
    await host.startDaemon();
    await host.dockerOk(["swarm", "unlock"], { stdin: key });
  };
  const upgrade = async (host: Host) => {
    await host.stopDaemon();
    await host.crash();
    await host.restart({ daemon: false });
    await start(host);
  };
  // The others have 0.2.0 while this manager cleans its files, and is killed.
  const writer = new Writer(n3, "meanwhile", WRITE_PAUSE_MS);
  t.after(() => writer.stop());
  await upgrade(n2);
  await until(() => n2.daemonLog().includes("are written anew"), { what: "n2 to begin" });
  await n2.killDaemon("SIGKILL");
  assert.notDeepEqual(readable(n2), []);
  await start(n2);
  await isClean(n2);
  await writer.stop();
  t.diagnostic(`writes waited for ${Math.round(writer.longestGapMs)} ms at most`);
  assert.deepEqual(writer.refusals, []);

  for (const host of [n1, n3]) {
    await allReachable(n2);
    await upgrade(host);
  }
  for (const host of lab.hosts) await isClean(host);
  // Each etcd starts with the files that are left.
  for (const host of lab.hosts) await host.killDaemon("SIGKILL");
  await Promise.all(lab.hosts.map(start));
  await allReachable(n1);
  for (const host of lab.hosts) {
    assert.deepEqual((await configsAt(host)).toSorted(), writer.acknowledged.toSorted());
    assert.match(await host.dockerOk(["secret", "ls"]), /password/);
    assert.deepEqual(readable(host), []);
  }
});

function readable(host: Host): string[] {
  return filesThatReveal(host.path(DATA_DIR), [SECRET]);
}

async function isClean(host: Host): Promise<void> {
  const isSo = () => {
    assert.deepEqual(readable(host), []);
    return true;
  };
  const what = `the files of ${host.name} to be clean`;
  await until(isSo, { what, timeoutMs: 300_000, intervalMs: 3_000 });
}
