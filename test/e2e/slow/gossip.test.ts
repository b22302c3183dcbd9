/** Gossip between real nodes. While every manager is away, nodes that die still disappear from the mesh. */
import assert from "node:assert/strict";
import { cp, readFile, rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import type { GossipAnswer, GossipMemberAnswer } from "../../../src/daemon/api/weft/mesh/gossip.ts";
import type { MeshAnswer } from "../../../src/daemon/api/weft/mesh/mesh-answer.ts";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import type { Host } from "../../../src/lab/host.ts";
import { Lab } from "../../../src/lab/lab.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { unixHttp } from "../../../src/lab/unix-http.ts";
import { until } from "../../../src/lab/until.ts";
import { offloadCommand } from "../../support/link-offload.ts";
import { assertReaches } from "../../support/probing.ts";
import { type RunningTask, Swarm, weft } from "../../support/swarm.ts";

const skip = (await labUnavailable()) ?? false;

/**
 * It takes some seconds on an idle machine. The limit is higher so that a busy one does not fail the test. The
 * time is reported.
 */
const FORGOTTEN_MS_MAX = 60_000;
/** From a few seconds to half a minute, because some problems are checked rarely. */
const NAMED_MS_MAX = 120_000;
const SKEWED_CLOCK = new URL("../../support/skewed-clock.ts", import.meta.url).pathname;
const AHEAD = { NODE_OPTIONS: `--import=${SKEWED_CLOCK}`, WEFT_TEST_SKEW_MS: "98000" };
const WEFT = join(REPOSITORY, "bin/weft");

describe("gossip between nodes", { skip }, () => {
  let swarm: Swarm;
  /** A problem disappears when its cause is gone. The next test need not wait for that. */
  let healed: Promise<unknown> = Promise.resolve();
  before(async () => {
    swarm = new Swarm(await Lab.create({ images: ["nginx", "busybox"] }));
    const [spoiling, ailing] = [swarm.host(2), swarm.host(3)];
    // For the first test. A new node checks all its tunnels, and later one in ten seconds.
    await fault(ailing, "prerouting priority -400", "udp dport { 4789, 7946 } drop");
    const spoilt = "udp dport 4789 @th,312,8 17 @th,448,16 != 0 @th,448,16 set 0xdead";
    await fault(spoiling, "output priority 0", spoilt);
    await Promise.all([
      ...[swarm.manager, spoiling].map((host) => host.startDaemon()),
      ailing.startDaemon({ env: AHEAD }),
    ]);
    await swarm.form();
    // Only checksums that the kernel calculates can be damaged, and the lab's links calculate none.
    await until(async () => (await setOffload(spoiling, false)) === 0, { what: "n2's tunnel" });
    await swarm.create("web", "-p", "8080:80", "--mode", "global", "nginx");
  });
  after(() => swarm?.[Symbol.asyncDispose]());

  test("closed ports, damaged checksums and a wrong clock are reported for the right nodes, which stay up", async () => {
    const [spoiling, ailing] = [swarm.host(2), swarm.host(3)];
    const gossip = /7946\/udp is closed between it and n1, n2/;
    // The others receive its packets through the tunnel, but it does not receive theirs.
    const tunnel = /4789\/udp is closed from n1, n2 to it, and open the other way/;
    const clock = /its clock is 100 s ahead of the manager's/;
    // n3 cannot check the checksums of packets that it does not receive.
    const checksums = /^what it sends to n1 by the tunnel arrives with wrong checksums/;
    const areNamed = async () => {
      const all = await Promise.all(["n1", "n2", "n3"].map(messageOf));
      const [ofWell = "", ofSpoiling = "", ofAiling = ""] = all;
      const isAllNamed = [gossip, tunnel, clock].every((problem) => problem.test(ofAiling));
      if (ofWell === "" && isAllNamed && checksums.test(ofSpoiling)) return true;
      throw new Error(JSON.stringify(all));
    };
    await until(areNamed, { what: "all of it to be named", timeoutMs: NAMED_MS_MAX });
    const format = ["--format", "{{.Status.Message}}"];
    assert.match(await swarm.docker("node", "inspect", ...format, "n3"), gossip);
    assert.equal(await swarm.readyNodes(), 3);
    assert.equal(timesLogged("its clock is 100 s ahead"), 1);
    const [ofAiling, ofSpoiling, ofManager] = await Promise.all([
      ailing.exec([WEFT, "doctor"], { env: AHEAD }),
      weft(spoiling, "doctor"),
      weft(swarm.manager, "doctor"),
    ]);
    assert.match(ofAiling.stdout, /gossip 192\.168\.99\.\d+ +7946\/udp is closed/);
    assert.match(ofAiling.stdout, /its clock is -9\d s off this host's/);
    assert.match(ofSpoiling.stdout, /tunnel to 192\.168\.99\.100 .*wrong checksums/);
    assert.match(ofManager.stdout, clock);
  });

  test("an MTU black hole and a different key are reported, and removed when they are over", async () => {
    const [strange, host] = [swarm.host(2), swarm.host(3)];
    const file = strange.path("/run/weft/gossip-keys.json");
    await strange.stopDaemon();
    await endFault(strange);
    await setOffload(strange, true);
    const kept = JSON.parse(await readFile(file, "utf8")) as object;
    const wrong = { ...kept, keys: [Buffer.alloc(16, 7).toString("base64")] };
    await writeFile(file, JSON.stringify(wrong));
    // While it reaches no manager, it gets no other key.
    await fault(strange, "output priority 0", "tcp dport 2377 drop");
    await strange.startDaemon();
    // Then n1 is the only peer of n3, and their problem is reported once.
    const isGone = async () => stateAsSeen(await gossipOf(host), "n2") === "dead";
    await until(isGone, { what: "n2 to be dead to n3", timeoutMs: NAMED_MS_MAX });
    await endFault(host);
    await fault(host, "prerouting priority -400", "udp dport 4789 meta length > 1400 drop");

    const hole = "an MTU black hole between it and n1: only small packets pass through the tunnel";
    // n3 may not have received enough packets from n2.
    const key = /its gossip and that of n1(, n3)? are sealed with different keys/;
    await Promise.all([isNamed("n3", hole), isNamed("n2", key), isNamedNoMore("n3", "is closed")]);
    const [ofHost, ofManager] = await Promise.all(
      [host, swarm.manager].map((on) => weft(on, "doctor")),
    );
    assert.match(ofHost?.stdout ?? "", /MTU black hole/);
    const sealed = `gossip ${strange.ip} +its gossip is encrypted with a key`;
    assert.match(ofManager?.stdout ?? "", new RegExp(sealed));
    const [sealing = ""] = key.exec(await messageOf("n2")) ?? [];
    for (const problem of [hole, sealing]) assert.equal(timesLogged(problem), 1, problem);

    await Promise.all([host, strange].map(endFault));
    await host.stopDaemon();
    await host.startDaemon();
    await Promise.all([isNamedNoMore("n3", "its clock"), isNamedNoMore("n2", "different keys")]);
    for (const each of swarm.hosts) await seesAllAlive(each);
    await swarm.answering(8080);
    later(isNamedNoMore("n3", hole));
  });

  test("all nodes take a new key, and none is declared dead", async () => {
    const shown = await weft(swarm.host(2), "gossip", "--format", "json");
    assert.equal(shown.code, 0, shown.stderr);
    const [before = ""] = (JSON.parse(shown.stdout) as GossipAnswer).Keys;
    const { code, stdout } = await weft(swarm.manager, "gossip", "rotate-key");
    assert.equal(code, 0, stdout);
    for (const host of swarm.hosts) {
      const keys = await until(
        async () => {
          const { Keys } = await gossipOf(host);
          return Keys.length === 2 && Keys;
        },
        { what: `the new key on ${host.name}` },
      );
      assert.equal(keys[0], before, "it only decrypts for a minute");
    }
    const refused = await weft(swarm.manager, "gossip", "rotate-key");
    assert.match(refused.stderr, /spreads already/);
    assert.match((await weft(swarm.host(3), "gossip", "rotate-key")).stderr, /not a swarm manager/);
    for (const host of swarm.hosts) await seesAllAlive(host);
    await healed;
  });

  test("duplicate addresses and duplicate certificates are reported", async () => {
    const [host, other] = [swarm.host(2), swarm.host(3)];
    const [own, others] = [host.path("/var/lib/weft"), other.path("/var/lib/weft")];
    // By its ID, because the other host will report another name.
    const { ID } = await swarm.node("n3");
    const isReportedByDoctor = async (problem: string) =>
      (await weft(swarm.manager, "doctor")).stdout.includes(problem);

    const file = join(own, "node.json");
    const state = await readFile(file, "utf8");
    await host.stopDaemon();
    const advertised = { ...(JSON.parse(state) as object), advertiseAddr: `${other.ip}:2377` };
    await writeFile(file, JSON.stringify(advertised));
    await host.startDaemon();
    const ofOther = `its address ${other.ip} is n3's too`;
    await isNamed("n2", ofOther);
    await isNamed("n3", `its address ${other.ip} is n2's too`);
    assert.ok(await isReportedByDoctor(ofOther));
    assert.equal(timesLogged(ofOther), 1);

    await host.stopDaemon();
    await writeFile(file, state);
    for (const name of ["node.json", "certificates"]) {
      await rename(join(own, name), join(own, `own-${name}`));
      await cp(join(others, name), join(own, name), { recursive: true });
    }
    await host.startDaemon();
    const [first, second] = [host.ip, other.ip].toSorted();
    const twice = `two hosts go by its certificate: ${first} and ${second}`;
    await isNamed(ID, twice);
    assert.equal(timesLogged(twice), 1);
    assert.ok(await isReportedByDoctor(twice));

    await host.stopDaemon();
    for (const name of ["node.json", "certificates"]) {
      await rm(join(own, name), { recursive: true });
      await rename(join(own, `own-${name}`), join(own, name));
    }
    await host.startDaemon();
    await swarm.allReady();
    await Promise.all(["n2", "n3"].map((name) => isNamedNoMore(name, "its address")));
    for (const each of swarm.hosts) await seesAllAlive(each);
  });

  test("a broken path to the leader leaves a database to the nodes that reach it", async () => {
    const [leader, entry, home] = [swarm.manager, swarm.host(2), swarm.host(3)];
    const pinned = ["--constraint=node.hostname==n3", "--mount=src=db,dst=/data"];
    await swarm.create("db", "-p", "8091:80", ...pinned, "nginx");
    await swarm.answering(8091);
    await fault(leader, "prerouting priority -400", `ip saddr ${home.ip} drop`);
    try {
      // A successor appears after 30 s, which is longer than a dead node stays in the mesh.
      await until(async () => (await swarm.tasks("db")).length > 1, {
        what: "the end of the task's wait",
        timeoutMs: NAMED_MS_MAX,
      });
      await entry.execOk(["curl", "-sSfm", "30", `${entry.ip}:8091`]);
      const { stdout } = await weft(leader, "why");
      assert.match(stdout, /node n3\s+Problem: .*the path between it and the leader n1 is broken/);
      assert.doesNotMatch(stdout, /node rm|Start n3/);
    } finally {
      await endFault(leader);
    }
    await swarm.allReady();
    await swarm.remove("db");
    await swarm.converged("web");
  });

  test("a host that is cut off is down, keeps serving what it reaches, and ends replaced tasks when it returns", async (t) => {
    const name = "hosted";
    // With the heartbeat alone it would be ready for more than two minutes.
    await swarm.docker("swarm", "update", "--dispatcher-heartbeat", "300s");
    const publish = ["--publish", "mode=host,published=8090,target=80"];
    const [task] = await swarm.create(
      ...[name, ...publish, "--constraint", "node.hostname!=n1", "--replicas", "1", "nginx"],
    );
    assert.ok(task);
    const { host } = task;
    const local = (await swarm.running("web")).filter((each) => each.host === host);
    const cutAt = performance.now();
    await host.cut();
    await until(async () => (await swarm.readyNodes()) === 2, { what: "the gossip's verdict" });
    // The long period would also delay the replacement.
    await swarm.docker("swarm", "update", "--dispatcher-heartbeat", "5s");
    const isElsewhere = async () =>
      (await swarm.running(name)).some((other) => other.host !== host && other.id !== task.id);
    await until(isElsewhere, { what: "a successor on the other worker" });
    t.diagnostic(`replaced after ${Math.round(performance.now() - cutAt)} ms`);
    const own = { address: "127.0.0.1", port: 8080 };
    await until(() => assertReaches(host, own, local), { what: "it to use only its own task" });
    await host.reconnect();
    const restoredAt = performance.now();
    await until(async () => (await swarm.readyNodes()) === 3, {
      what: "all nodes ready",
    });
    t.diagnostic(`ready again after ${Math.round(performance.now() - restoredAt)} ms`);
    const list = ["ps", "-q", "--filter", `label=com.docker.swarm.service.name=${name}`];
    const isOnce = async () => {
      const lists = await Promise.all(swarm.hosts.map((each) => each.engineOk(list)));
      return lists.join("").trim().split("\n").length === 1;
    };
    await until(isOnce, { what: "one container of it on all hosts" });
    t.diagnostic(`surplus gone after ${Math.round(performance.now() - restoredAt)} ms`);
    await swarm.remove(name);
    await swarm.converged("web");
    await swarm.answering(8080);
  });

  test("with every manager away, all nodes learn of ready tasks, ended tasks and crashed hosts", async (t) => {
    const serve =
      'trap "exit 0" TERM; mkdir /www; echo late > /www/index.html; httpd -f -p 80 -h /www & wait';
    await swarm.docker(
      ...["service", "create", "--detach", "--name", "late", "-p", "8081:80", "--no-resolve-image"],
      ...["--constraint", "node.hostname==n3", "--health-cmd", "test -e /well"],
      ...["--health-interval", "1s", "--health-start-period", "300s"],
      ...["busybox", "sh", "-c", serve],
    );
    const list = ["ps", "-q", "--filter", "label=com.docker.swarm.service.name=late"];
    const container = await until(async () => (await swarm.host(3).engineOk(list)).trim(), {
      what: "the container of late to be started",
    });
    const allKnow = async () => {
      const { Revision, Nodes, Services } = (await swarm.api("/weft/mesh")) as MeshAnswer;
      const [port] = Services.find(({ Name }) => Name === "late")?.Ports ?? [];
      const isStarting = port?.Endpoints[0]?.Wanted === "starting";
      return isStarting && Nodes.every((node) => node.Revision === Revision);
    };
    await until(allKnow, { what: "all nodes to use the new task" });
    await swarm.refusing(8081);
    const [n1, n2, n3] = [await taskOn(1), await taskOn(2), await taskOn(3)];

    await swarm.manager.killDaemon("SIGKILL");
    await swarm.host(3).engineOk(["exec", container, "touch", "/well"]);
    await swarm.answering(8081, [swarm.host(2), swarm.host(3)]);

    await swarm.host(2).engineOk(["rm", "-f", n2.containerID]);
    const took = await answeredOnlyBy([n1, n3], { via: 3 });
    t.diagnostic(`a task that ended is forgotten on n3 after ${took} ms`);

    await swarm.host(3).crash();
    // The task of n1, where only the daemon is dead.
    const crashTook = await answeredOnlyBy([n1], { via: 2 });
    t.diagnostic(`a host that crashed is forgotten on n2 after ${crashTook} ms`);
    await swarm.refusing(8081, [swarm.host(2)]);

    await swarm.manager.startDaemon();
  });

  test("a removed node is excluded from gossip at once, and knows no key in use", async (t) => {
    // n3 crashed in the previous test. All nodes have the same keys.
    const known = new Set((await gossipOf(swarm.host(2))).Keys);
    const removedAt = performance.now();
    await swarm.docker("node", "rm", "--force", "n3");
    const isShutOut = async () => {
      const rings = await Promise.all([1, 2].map((number) => gossipOf(swarm.host(number))));
      return rings.every(({ Keys }) => Keys.length === 1 && !known.has(Keys[0] ?? ""));
    };
    await until(isShutOut, { what: "a key that n3 does not know" });
    t.diagnostic(`shut out after ${Math.round(performance.now() - removedAt)} ms`);
    const isAlone = async () => {
      const { Members } = await gossipOf(swarm.host(2));
      const alive = Members.filter(({ State }) => State === "alive");
      return alive.length === 2 && alive.every(({ Hostname }) => Hostname !== "n3");
    };
    await until(isAlone, { what: "n3 to be removed from the members" });
    assert.equal(await swarm.readyNodes(), 2);
  });

  /** Waits until these tasks answer all of many requests through one host. Returns the time it took. */
  async function answeredOnlyBy(
    tasks: readonly RunningTask[],
    { via }: { via: number },
  ): Promise<number> {
    const startedAt = performance.now();
    const target = { address: swarm.host(via).ip, port: 8080 };
    // A connection to a dead endpoint is answered late by another one, so the end of all requests counts.
    await until(() => assertReaches(swarm.client(), target, tasks), {
      what: `a burst through n${via} answered by ${tasks.length} tasks`,
      timeoutMs: FORGOTTEN_MS_MAX,
    });
    return Math.round(performance.now() - startedAt);
  }

  async function taskOn(number: number): Promise<RunningTask> {
    const task = (await swarm.running("web")).find(({ host }) => host === swarm.host(number));
    assert.ok(task);
    return task;
  }

  /** The gossip state of a host. Without the CLI, because it is read often. */
  async function gossipOf(host: Host): Promise<GossipAnswer> {
    const { status, body } = await unixHttp(host.weftSocket, { path: "/weft/gossip" });
    assert.equal(status, 200, body);
    return JSON.parse(body) as GossipAnswer;
  }

  async function isNamed(node: string, problem: string | RegExp): Promise<void> {
    const isIn = (text: string) =>
      typeof problem === "string" ? text.includes(problem) : problem.test(text);
    await until(async () => isIn(await messageOf(node)), {
      what: `${node} to have the problem: ${problem}`,
      timeoutMs: NAMED_MS_MAX,
    });
  }

  async function isNamedNoMore(node: string, problem: string): Promise<void> {
    await until(async () => !(await messageOf(node)).includes(problem), {
      what: `${node} to lose the problem: ${problem}`,
      timeoutMs: NAMED_MS_MAX,
    });
  }

  /** The next test waits for this while it does something else. */
  function later(...healing: readonly Promise<void>[]): void {
    healed = Promise.all(healing);
    healed.catch(() => {}); // The error is reported where this is awaited.
  }

  /** Number of lines with this problem in the log of the manager's current daemon. */
  function timesLogged(problem: string): number {
    const lines = swarm.manager.daemonLog().split("\n");
    return lines.filter(
      (line) => line.includes("a node has network problems") && line.includes(problem),
    ).length;
  }

  async function messageOf(name: string): Promise<string> {
    return (await swarm.node(name)).Status.Message ?? "";
  }

  /** Waits until the host sees all members alive and has all their announcements. */
  async function seesAllAlive(host: Host): Promise<void> {
    const isWell = ({ State, Lag = 0 }: GossipMemberAnswer) => State === "alive" && Lag === 0;
    await until(
      async () => {
        const { Members } = await gossipOf(host);
        return Members.length === swarm.hosts.length && Members.every(isWell);
      },
      { what: `${host.name} to see all alive` },
    );
  }
});

/** Drops or changes matching packets until `endFault`. */
async function fault(host: Host, hook: string, rule: string): Promise<void> {
  const chain = `chain c { type filter hook ${hook}; ${rule}; }`;
  await host.execOk(["nft", "-f", "-"], { stdin: `table inet fault { ${chain}; }` });
}

async function endFault(host: Host): Promise<void> {
  await host.execOk(["nft", "delete", "table", "inet", "fault"]);
}

function stateAsSeen({ Members }: GossipAnswer, hostname: string): string | undefined {
  return Members.find(({ Hostname }) => Hostname === hostname)?.State;
}

/** Returns 0 if the tunnel exists. */
async function setOffload(host: Host, on: boolean): Promise<number | null> {
  return (await host.exec(offloadCommand("weft0", "tx", on))).code;
}
