/** A cluster over IPv6 loses two of its three managers, and later all. Each test continues where the one before ended. */
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import type { Host } from "../../../src/lab/host.ts";
import { Lab } from "../../../src/lab/lab.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { allReachable, managerStatuses, managersAre } from "../../support/manager-status.ts";
import { configsAt, writeConfig } from "../../support/writers.ts";

const WEFT = join(REPOSITORY, "bin/weft");
const NO_LEADER = "The swarm does not have a leader";
const SLEEP = ["--stop-signal", "SIGKILL", "busybox", "sleep", "100000"];
const CONFIGS = 50;

describe("lost managers", { skip: (await labUnavailable()) ?? false }, () => {
  let lab: Lab;
  before(async () => {
    lab = await Lab.create({ hosts: 3, clients: 0, ipv6: true, images: ["busybox"] });
    await Promise.all(lab.hosts.map((host) => host.startDaemon()));
    const [first, ...others] = lab.hosts as [Host, Host, Host];
    await first.dockerOk(["swarm", "init", "--advertise-addr", first.ipv6]);
    const joining = ["swarm", "join", "--token", await tokenOf(first), first.ipv6];
    await Promise.all(others.map((host) => host.dockerOk(joining)));
    await allReachable(first);
    await first.dockerOk(["secret", "create", "password", "/etc/hostname"]);
    const web = ["--name", "web", "--replicas", "3", "--secret=password", ...SLEEP];
    await first.dockerOk(["service", "create", "-d", ...web]);
    for (let at = 0; at < CONFIGS; at++)
      assert.equal(await writeConfig(first, `c${at}`), undefined);
  });
  after(() => lab?.[Symbol.asyncDispose]());

  test("without most managers, reads are answered; --force-new-cluster keeps everything", async () => {
    const [survivor, ...others] = lab.hosts as [Host, Host, Host];
    const before = await configsAt(survivor);
    await Promise.all(others.map((host) => host.crash()));
    await until(async () => (await writeConfig(survivor, "lost"))?.includes(NO_LEADER) === true, {
      what: "writes to be refused",
    });
    assert.match(await survivor.dockerOk(["service", "ls"]), /web/);
    await managersAre(survivor, { n1: "Reachable", n2: "Unreachable", n3: "Unreachable" });
    assert.match(
      (await survivor.docker(["info"])).stderr,
      /WARNING: this manager reaches no leader/,
    );
    await survivor.dockerOk(["swarm", "init", "--force-new-cluster"]);
    await managersAre(survivor, { [survivor.name]: "Leader" });
    assert.equal(await writeConfig(survivor, "restored"), undefined);
    const names = await configsAt(survivor);
    assert.deepEqual(
      before.filter((name) => !names.includes(name)),
      [],
    );
    // One manager needs no etcd.
    const returned = async () => (await survivor.exec(["pidof", "etcd"])).code !== 0;
    await until(returned, { what: "the cluster's state to return to SQLite" });
    assert.deepEqual((await configsAt(survivor)).toSorted(), names.toSorted());
    assert.equal(await writeConfig(survivor, "in-sqlite"), undefined);
  });

  test("the lost managers return together as workers of the new cluster", async () => {
    const [survivor, ...others] = lab.hosts as [Host, Host, Host];
    await Promise.all(others.map((host) => host.restart()));
    for (const host of others) {
      const isWorker = async () => /worker nodes/i.test((await host.docker(["node", "ls"])).stderr);
      await until(isWorker, { what: `${host.name} to be a worker`, timeoutMs: 90_000 });
    }
    await managersAre(survivor, { [survivor.name]: "Leader" });
    await survivor.dockerOk(["node", "promote", ...others.map(({ name }) => name)]);
    await allReachable(survivor);
  });

  test("a lost manager that keeps the old cluster joins the new one after a reset", async () => {
    const [survivor, ...others] = lab.hosts as [Host, Host, Host];
    const managerToken = await tokenOf(survivor);
    const known = await managerStatuses(survivor);
    // At least one, so that this way is always tried.
    const kept = others.filter(({ name }, index) => index === 0 || known[name] !== "Reachable");
    for (const host of kept) {
      await survivor.docker(["node", "demote", host.name]);
      await host.stopDaemon();
      await host.execOk([WEFT, "reset", "--force"]);
      await host.startDaemon();
      await survivor.dockerOk(["node", "rm", "--force", host.name]);
      await host.dockerOk(["swarm", "join", "--token", managerToken, survivor.ipv6]);
    }
    await allReachable(survivor);
  });

  test("a backup of several managers continues the cluster on a new host", async (context) => {
    const [manager, host] = [lab.host(1), lab.host(2)];
    const expected = await configsAt(manager);
    // All hosts see this machine's /tmp.
    const file = `/tmp/weft-${lab.id}.backup`;
    context.after(() => rmSync(file, { force: true }));
    await manager.execOk([WEFT, "backup", file]);
    const checked = await host.execOk([WEFT, "backup", "--check", file]);
    assert.match(checked, new RegExp(` ${expected.length} configs, [^]* is complete\n$`));
    assert.match((await host.exec([WEFT, "restore", file])).stderr, /stop it first/);
    await host.docker(["swarm", "leave", "--force"]);
    await host.stopDaemon();
    await Promise.all([manager.crash(), lab.host(3).crash()]);
    await host.execOk([WEFT, "restore", file]);
    await host.startDaemon();
    await host.dockerOk(["swarm", "init", "--force-new-cluster", "--advertise-addr", host.ipv6]);
    assert.deepEqual((await configsAt(host)).toSorted(), expected.toSorted());
    assert.equal(await writeConfig(host, "after-restore"), undefined);
    assert.match(await host.dockerOk(["service", "ls"]), /web/);
  });
});

async function tokenOf(host: Host): Promise<string> {
  return (await host.dockerOk(["swarm", "join-token", "-q", "manager"])).trim();
}
