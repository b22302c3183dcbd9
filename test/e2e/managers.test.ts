/** A cluster with three managers, from the first one to the loss and the return of one. Each test continues where the one before ended. */
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { after, before, describe, test } from "node:test";
import { filesThatReveal } from "../../src/daemon/testing/readable-files.ts";
import type { Host } from "../../src/lab/host.ts";
import { Lab } from "../../src/lab/lab.ts";
import { labUnavailable } from "../../src/lab/requirements.ts";
import { until } from "../../src/lab/until.ts";
import { FAULTS } from "../chaos/faults.ts";
import { Rounds } from "../chaos/rounds.ts";
import { get } from "../support/get.ts";
import { allReachable, managerStatuses, managersAre } from "../support/manager-status.ts";
import { configsAt, Writer, writeConfig } from "../support/writers.ts";

/** A write that the lost leader has received waits 15 s for its answer. Other tests use the same processors. */
const GAP_MS_MAX = 30_000;
const SLOW_SYNC_MS = 2_000;
const WRITTEN_BEFORE = 10;
const WRITTEN_AFTER = 20;

describe("several managers", { skip: (await labUnavailable()) ?? false }, () => {
  let lab: Lab;
  /** Off between two of the tests. */
  let lost: Host;
  before(async () => {
    lab = await Lab.create({
      hosts: 3,
      clients: 0,
      images: ["busybox"],
      engines: "mixed",
      canSlowDisk: true,
    });
    await Promise.all(lab.hosts.map((host) => host.startDaemon()));
  });
  after(() => lab?.[Symbol.asyncDispose]());

  const token = async (host: Host) =>
    (await host.dockerOk(["swarm", "join-token", "-q", "manager"])).trim();

  test("a locked manager serves nothing of the cluster, while its published ports answer", async () => {
    const [n1, n2] = [lab.host(1), lab.host(2)];
    const shown = await n1.dockerOk(["swarm", "init", "--autolock", "--advertise-addr", n1.ip]);
    const key = keyIn(shown);
    assert.equal((await n1.dockerOk(["swarm", "unlock-key", "-q"])).trim(), key);
    await n1.dockerOk(["service", "create", "-d", "--name", "port", "-p", "8080:80", ...HTTPD]);
    const answers = async () =>
      (await n2.exec(["curl", "-sm20", `http://${n1.ip}:8080/`])).code === 0;
    await until(answers, { what: "the published port to answer" });
    await n1.restartDaemon();
    assert.equal(await stateOf(n1), "locked");
    assert.match((await n1.docker(["service", "ls"])).stderr, /Swarm is encrypted and needs to be/);
    assert.match((await n1.docker(["swarm", "leave"])).stderr, /Swarm is encrypted and locked\./);
    assert.ok(await answers());
    assert.match(await unlock(n1, `SWMKEY-1-${"A".repeat(43)}`), /invalid key provided/);
    assert.equal(await unlock(n1, key), "");
    assert.equal(await stateOf(n1), "active");
    assert.ok(await answers());
    await n1.dockerOk(["service", "rm", "port"]);
  });

  test("'docker swarm join' with the manager's token takes a cluster from one to three, both at once", async () => {
    const [n1, n2, n3] = [lab.host(1), lab.host(2), lab.host(3)];
    await n1.dockerOk(["secret", "create", "password", "-"], { stdin: SECRET });
    await n1.dockerOk(["service", "create", "-d", "--name", "web", "--secret=password", ...SLEEP]);
    const writer = new Writer(n1, "grow");
    const join = ["swarm", "join", "--token", await token(n1), n1.ip];
    await Promise.all([n2, n3].map((host) => host.dockerOk(join)));
    await writer.stop();
    assert.deepEqual(writer.refusals, []);
    await allReachable(n3);
    for (const host of lab.hosts) await hasAll(host, [writer]);
    await n3.dockerOk(["service", "update", "-d", "--replicas", "3", "web"]);
    const isScaled = async () => /web .*\/3/.test(await n2.dockerOk(["service", "ls"]));
    await until(isScaled, { what: "another manager to list the change" });
  });

  test("a manager that was locked while the unlock key changed needs the earlier one", async () => {
    const [n1, n2] = [lab.host(1), lab.host(2)];
    const earlier = (await n1.dockerOk(["swarm", "unlock-key", "-q"])).trim();
    await n2.restartDaemon();
    assert.equal(await stateOf(n2), "locked");
    await until(async () => (await managerStatuses(n1))["n2"] === "Unreachable", {
      what: "n2 to be unreachable",
    });
    const next = (await n1.dockerOk(["swarm", "unlock-key", "--rotate", "-q"])).trim();
    assert.notEqual(next, earlier);
    assert.match(await unlock(n2, next), /invalid key provided/);
    assert.equal(await unlock(n2, earlier), "");
    await allReachable(n1);
    for (const host of lab.hosts) assert.deepEqual(readableAt(host), [], host.name);
    // The hosts that return in the next tests need no key.
    assert.match(await n2.dockerOk(["swarm", "update", "--autolock=false"]), /Swarm updated/);
  });

  test("the leader's daemon is restarted, as in an upgrade: every write succeeds", async (context) => {
    const leader = await leaderOf(lab.host(1));
    const others = lab.hosts.filter((host) => host !== leader);
    const writers = others.map((host) => new Writer(host, `upgrade-${host.name}`));
    await written(writers, WRITTEN_BEFORE);
    for (const writer of writers) writer.restartGap();
    await leader.restartDaemon();
    await allReachable(leader);
    await Promise.all(writers.map((writer) => writer.stop()));
    const gaps = writers.map(({ longestGapMs }) => Math.round(longestGapMs));
    context.diagnostic(`writes were away for ${gaps.join(" and ")} ms`);
    assert.deepEqual(
      writers.flatMap(({ refusals }) => refusals),
      [],
    );
    for (const host of lab.hosts) await hasAll(host, writers);
  });

  test("with slow disks on all managers, a write is slow and succeeds", async () => {
    const [leader, names] = [
      await leaderOf(lab.host(1)),
      lab.hosts.map(({ name }) => `slow-${name}`),
    ];
    const follower = lab.hosts.find((host) => host !== leader) ?? assert.fail();
    for (const host of lab.hosts) host.slowDisk(SLOW_SYNC_MS);
    try {
      const create = (host: Host) =>
        host.dockerOk(["config", "create", `slow-${host.name}`, "-"], {
          stdin: "x",
          timeoutMs: 120_000,
        });
      await Promise.all(lab.hosts.map(create));
      // A client reads its own change, as `docker service create` does.
      await follower.dockerOk(["config", "inspect", `slow-${follower.name}`]);
    } finally {
      for (const host of lab.hosts) host.slowDisk(0);
    }
    for (const host of lab.hosts) await hasAll(host, [{ acknowledged: names }]);
  });

  test("faults of one manager lose no acknowledged write", async (context) => {
    const rounds = new Rounds(lab.hosts);
    for (const name of QUICK_FAULTS) {
      const fault = FAULTS.find((each) => each.name === name) ?? assert.fail(name);
      const gapMs = await rounds.run(fault, await leaderOf(lab.host(1)));
      context.diagnostic(`${name}: writes were away for ${gapMs} ms`);
    }
  });

  test("the leader's host is lost: the others continue, with every acknowledged write", async (context) => {
    lost = await leaderOf(lab.host(1));
    const others = lab.hosts.filter((host) => host !== lost);
    const writers = others.map((host) => new Writer(host, `crash-${host.name}`));
    await written(writers, WRITTEN_BEFORE);
    for (const writer of writers) writer.restartGap();
    await lost.crash();
    const sofar = Math.max(...writers.map(({ acknowledged }) => acknowledged.length));
    await written(writers, sofar + WRITTEN_AFTER);
    await Promise.all(writers.map((writer) => writer.stop()));
    const gaps = writers.map(({ longestGapMs }) => Math.round(longestGapMs));
    context.diagnostic(`writes were away for ${gaps.join(" and ")} ms`);
    assert.ok(Math.max(...gaps) < GAP_MS_MAX, `writes were away for ${gaps.join(" and ")} ms`);
    for (const host of others) await hasAll(host, writers);
    const [other = lost] = others;
    await until(async () => !(await runsOn(other, "web")).includes(lost.name), {
      what: "the lost host's tasks to run elsewhere",
    });
  });

  test("a manager that returns has what was written meanwhile", async () => {
    await lost.restart();
    await allReachable(lost);
    const areEqual = async () => {
      const [one = [], ...others] = await Promise.all(lab.hosts.map(configsAt));
      for (const names of others) assert.deepEqual(names.toSorted(), one.toSorted());
      return true;
    };
    await until(areEqual, { what: "the same configs at all managers" });
  });

  test("a manager that returns to an earlier copy of its store repairs itself", async () => {
    const [store, snapshot] = ["/var/lib/weft/store", "/var/lib/store-snapshot"];
    const whileStopped = async (...commands: readonly (readonly string[])[]) => {
      await lost.stopDaemon();
      for (const command of commands) await lost.execOk(command);
      await lost.startDaemon();
    };
    const write = (name: string) =>
      until(async () => (await writeConfig(lost, `${name}-${randomUUID()}`)) === undefined, {
        what: `a write ${name} the return`,
        timeoutMs: 90_000,
      });
    await whileStopped(["cp", "-a", store, snapshot]);
    await write("before");
    const known = await configsAt(lost);
    await whileStopped(["rm", "-r", store], ["mv", snapshot, store]);
    await write("after");
    await allReachable(lost);
    const names = new Set(await configsAt(lost));
    assert.deepEqual(
      known.filter((name) => !names.has(name)),
      [],
    );
  });

  test("a demoted leader is a worker, and one that leaves is counted no longer", async () => {
    const leader = await leaderOf(lab.host(1));
    const [next, last] = lab.hosts.filter((host) => host !== leader) as [Host, Host];
    await next.dockerOk(["node", "demote", leader.name]);
    await staysMemberUntil(leader, "worker");
    await last.dockerOk(["swarm", "leave", "--force"]);
    const isClean = () => readableAt(leader).join() === WORKER_KEY && readableAt(last).length === 0;
    await until(isClean, { what: "the former managers to have no secret" });
    await managersAre(next, { [next.name]: "Leader" });
    assert.equal(await writeConfig(next, "alone"), undefined);
    // Promoted again, and joined again, they are managers as before.
    await next.dockerOk(["node", "promote", leader.name]);
    await staysMemberUntil(leader, "manager");
    await until(async () => (await managerStatuses(next))[leader.name] === "Reachable", {
      what: "the promoted node to be a manager",
    });
  });

  async function leaderOf(host: Host): Promise<Host> {
    const find = async () => {
      const statuses = await managerStatuses(host);
      return lab.hosts.find(({ name }) => statuses[name] === "Leader");
    };
    return await until(find, { what: "a leader" });
  }
});

/** `make search` runs all of them. */
const QUICK_FAULTS = ["etcd is killed", "no packet comes from the host"];
const SECRET = "the-password-of-the-database";
const WORKER_KEY = "certificates/swarm-node.key";
const SLEEP = ["--stop-signal", "SIGKILL", "busybox", "sleep", "100000"];

const HTTPD = ["--stop-signal", "SIGKILL", "busybox", "httpd", "-f"];

/** The files that have the secret or a private key. */
function readableAt(host: Host): string[] {
  return filesThatReveal(host.path("/var/lib/weft"), [SECRET]);
}

function keyIn(text: string): string {
  return /SWMKEY-1-\S+/.exec(text)?.[0] ?? assert.fail(text);
}

async function stateOf(host: Host): Promise<string> {
  return (await host.dockerOk(["info", "--format", "{{.Swarm.LocalNodeState}}"])).trim();
}

async function staysMemberUntil(host: Host, role: "manager" | "worker"): Promise<void> {
  const states = new Set<string>();
  const hasRole = async () => {
    const swarm = (await get(host.weftSocket, "/weft/node")) as Readonly<Record<string, unknown>>;
    states.add(String(swarm["LocalNodeState"]));
    return (
      swarm["LocalNodeState"] === "active" && swarm["ControlAvailable"] === (role === "manager")
    );
  };
  await until(hasRole, { what: `${host.name} to be a ${role}` });
  assert.ok(!states.has("inactive"), `${host.name} was no member for a moment`);
}

/** The error; empty where the manager is unlocked. */
async function unlock(host: Host, key: string): Promise<string> {
  return (await host.docker(["swarm", "unlock"], { stdin: `${key}\n` })).stderr;
}

async function written(writers: readonly Writer[], count: number): Promise<void> {
  await until(() => writers.every(({ acknowledged }) => acknowledged.length >= count), {
    what: `${count} writes through each manager`,
  });
}

/** No acknowledged write is missing, and none is there twice. A follower lists a write a moment after its answer. */
async function hasAll(host: Host, writers: readonly Pick<Writer, "acknowledged">[]): Promise<void> {
  const acknowledged = new Set(writers.flatMap((writer) => writer.acknowledged));
  const whole = async () => {
    const names = await configsAt(host);
    assert.deepEqual([...acknowledged.difference(new Set(names))], []);
    return names;
  };
  const names = await until(whole, { what: `${host.name} to list every acknowledged write` });
  assert.equal(new Set(names).size, names.length);
}

/** The hosts that are to run the service's tasks. */
async function runsOn(host: Host, service: string): Promise<string> {
  const filter = ["--filter", "desired-state=running", "--format", "{{.Node}}"];
  return await host.dockerOk(["service", "ps", ...filter, service]);
}
