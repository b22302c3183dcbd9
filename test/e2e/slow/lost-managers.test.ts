/**
 * A cluster over IPv6 loses two of its three managers, and later all. Its operator follows the manual, while clients send
 * requests and commit rows to PostgreSQL on n3. Each test continues where the one before ended.
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { after, before, describe, test } from "node:test";
import { EXECUTABLE } from "../../../src/commands/cli/options/common-options.ts";
import type { Host } from "../../../src/lab/host.ts";
import { Lab } from "../../../src/lab/lab.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { Rows } from "../../soak/checks/rows.ts";
import { DATABASE_PORT, PASSWORD } from "../../soak/stacks/places.ts";
import { unharmed } from "../../support/load.ts";
import { allReachable, managersAre } from "../../support/manager-status.ts";
import { Guide } from "../../support/manual/guide.ts";
import { Swarm, weft } from "../../support/swarm.ts";
import { configsAt, writeConfig } from "../../support/writers.ts";
import { allRowsKept } from "../../support/written-database.ts";

const NO_LEADER = "The swarm does not have a leader";
const CONFIGS = 50;
/** Each of these services has one task, on the host in its name. */
const PORTS = { "web-n1": 8001, "web-n3": 8003 };
const SHOP = `
version: "3.8"
services:
  db:
    image: postgres
    environment: { POSTGRES_PASSWORD_FILE: /run/secrets/password }
    secrets: [password]
    ports: ["${DATABASE_PORT}:5432"]
    volumes: ["data:/var/lib/postgresql/data"]
volumes: { data: {} }
secrets: { password: { external: true } }
`;

describe("lost managers", { skip: (await labUnavailable()) ?? false }, () => {
  let lab: Lab;
  let rows: Rows;
  let backups: Guide;
  let managers: Guide;
  let directory: string;
  let savedConfigs: readonly string[];

  before(async () => {
    // All hosts see this machine's /tmp.
    directory = mkdtempSync("/tmp/weft-backups-");
    lab = await Lab.create({ hosts: 3, clients: 1, ipv6: true, images: ["nginx", "postgres"] });
    await Promise.all(lab.hosts.map((host) => host.startDaemon()));
    const swarm = new Swarm(lab);
    const [first, ...others] = lab.hosts as [Host, Host, Host];
    await first.dockerOk(["swarm", "init", "--advertise-addr", first.ipv6]);
    const joining = ["swarm", "join", "--token", await tokenOf(first), first.ipv6];
    await Promise.all(others.map((host) => host.dockerOk(joining)));
    await allReachable(first);
    await first.dockerOk(["secret", "create", "password", "-"], { stdin: PASSWORD });
    for (const [name, port] of Object.entries(PORTS))
      await swarm.create(
        name,
        `--publish=${port}:80`,
        `--constraint=node.hostname==${name.slice(-2)}`,
        "nginx",
      );
    for (let at = 0; at < CONFIGS; at++)
      assert.equal(await writeConfig(first, `c${at}`), undefined);
    savedConfigs = await configsAt(first);

    managers = new Guide("operate/managers.md", lab, { replace: { "/root": directory } });
    backups = new Guide("operate/backups.md", lab, {
      operator: "n1",
      machines: { n4: "n2" },
      replace: {
        "/root/": "",
        "cluster.backup": `${directory}/cluster.backup`,
        "192.168.99.103": lab.host(2).ipv6,
      },
    });
    await backups.run("Back up the cluster");

    // The database is newer than the backup, and no constraint names its node.
    for (const name of ["n1", "n2"])
      await swarm.docker("node", "update", "--availability=pause", name);
    await first.dockerOk(["stack", "deploy", "-c", "-", "shop"], { stdin: SHOP });
    rows = await Rows.start(lab);
    await allRowsKept(rows);
    for (const name of ["n1", "n2"])
      await swarm.docker("node", "update", "--availability=active", name);
  });
  after(async () => {
    await lab?.[Symbol.asyncDispose]();
    rmSync(directory, { recursive: true, force: true });
  });

  async function underRequests(
    service: keyof typeof PORTS,
    entry: Host,
    action: () => Promise<void>,
  ) {
    const url = `http://${entry.ip}:${PORTS[service]}/`;
    const answers = async () => (await lab.client().exec(["curl", "-fsm5", url])).code === 0;
    await until(answers, { what: `${service} to answer`, timeoutMs: 120_000 });
    await unharmed([lab.client()], [url], action, { pauseMs: 100, keepsConnections: false });
  }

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
    await underRequests("web-n1", survivor, () => managers.run("When most managers are lost"));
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
    for (const host of others) await untilWorker(host);
    await managersAre(survivor, { [survivor.name]: "Leader" });
    await allRowsKept(rows);
  });

  test("one lost manager is promoted again, and the other joins after a reset", async () => {
    const [survivor, host] = [lab.host(1), lab.host(2)];
    await underRequests("web-n1", survivor, async () => {
      await host.stopDaemon();
      assert.equal((await weft(host, "reset", "--force")).code, 0);
      await host.startDaemon();
      await managers.run("Replace the lost managers");
      await host.dockerOk(["swarm", "join", "--token", await tokenOf(survivor), survivor.ipv6]);
      await survivor.dockerOk(["node", "promote", "n3"]);
      await allReachable(survivor);
    });
    await allRowsKept(rows);
  });

  test("a backup of several managers continues on a new host, and a newer database keeps its rows", async () => {
    const [manager, host, worker] = lab.hosts as [Host, Host, Host];
    const file = `${directory}/cluster.backup`;
    const checked = (await weft(host, "backup", "--check", file)).stdout;
    assert.match(checked, new RegExp(` ${CONFIGS} configs, [^]* is complete\n$`));
    assert.match((await weft(host, "restore", file)).stderr, /stop it first/);
    await manager.dockerOk(["node", "demote", worker.name]);
    await untilWorker(worker);
    await host.dockerOk(["swarm", "leave", "--force"]);
    await underRequests("web-n3", worker, () =>
      backups.run("Stop the old cluster", "Start the new manager"),
    );
    assert.deepEqual((await configsAt(host)).toSorted(), savedConfigs.toSorted());
    backups.write("shop.yaml", SHOP);
    await backups.run("Deploy the changes");
    const tasks = () =>
      host.dockerOk(["service", "ps", "--format={{.Node}} {{.CurrentState}}", "shop_db"]);
    await until(async () => (await tasks()).includes("Running"), {
      what: "the database",
      timeoutMs: 240_000,
    });
    assert.match(await tasks(), /^n3 Running.*\n$/);
    await allRowsKept(rows);
  });

  test("the removal of a manager with a database and a service's only task loses no row and no request", async () => {
    const manager = lab.host(2);
    await manager.dockerOk(["node", "promote", "n3"]);
    await managersAre(manager, { n2: "Leader", n3: "Reachable" });
    assert.match((await manager.exec([EXECUTABLE, "why"])).stdout, /two managers, n2 and n3/);
    await manager.dockerOk(["service", "update", "--constraint-rm=node.hostname==n3", "web-n3"]);
    assert.match(
      await lab.host(3).dockerOk(["node", "ps", "--filter=desired-state=running"]),
      /web-n3/,
    );
    const guide = new Guide("operate/hosts.md#remove-a-host", lab, {
      operator: "n1",
      machines: { n1: "n2" },
      repeat: /^docker info/,
    });
    await underRequests("web-n3", manager, () => guide.finish());
    await allRowsKept(rows);
  });
});

async function untilWorker(host: Host): Promise<void> {
  const isWorker = async () => /worker nodes/i.test((await host.docker(["node", "ls"])).stderr);
  await until(isWorker, { what: `${host.name} to be a worker`, timeoutMs: 90_000 });
}

async function tokenOf(host: Host): Promise<string> {
  return (await host.dockerOk(["swarm", "join-token", "-q", "manager"])).trim();
}
