/**
 * The main job on a cluster whose hosts have different releases of Debian, and with them different Docker Engines,
 * nftables and iptables.
 */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import type { StatsAnswer } from "../../../src/daemon/api/weft/reports/stats-answer.ts";
import { Lab } from "../../../src/lab/lab.ts";
import { releaseUnavailable } from "../../../src/lab/releases.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { unharmed } from "../../support/load.ts";
import { assertReaches, type Probe, probe } from "../../support/probing.ts";
import { drawsToReach } from "../../support/random-spread.ts";
import { type RunningTask, Swarm, weft } from "../../support/swarm.ts";
import { assertSameTraces, type Traces, tracesOf } from "../../support/traces.ts";

const RELEASES = ["trixie", "bookworm"] as const;
const WEB_PORT = 8080;
const DNS_PORT = 5300;
/** The Engine's, in every container. */
const RESOLVER = "127.0.0.11";
const PROBES_EACH = drawsToReach(RELEASES.length);

const reasons = [await labUnavailable(), ...(await Promise.all(RELEASES.map(releaseUnavailable)))];
const skip = reasons.find((reason) => reason !== undefined) ?? false;

describe("a cluster of Debian 12 and Debian 13", { skip }, () => {
  let swarm: Swarm;
  let clean: readonly Traces[];

  before(async () => {
    const images = ["nginx", "busybox", "dns-cache"] as const;
    const lab = await Lab.create({ hosts: 2, releases: RELEASES, images });
    swarm = new Swarm(lab);
    // The Engine adds rules of its own with its first container.
    await Promise.all(lab.hosts.map((host) => host.engineOk(["run", "--rm", "busybox", "true"])));
    clean = await Promise.all(lab.hosts.map((host) => tracesOf(host)));
    await Promise.all(lab.hosts.map((host) => host.startDaemon()));
    await swarm.form();
  });
  after(() => swarm?.[Symbol.asyncDispose]());

  test("has two versions of the Docker Engine", async () => {
    const version = ["version", "--format", "{{.Server.Version}}"];
    const [one, two] = await Promise.all(swarm.hosts.map((host) => host.engineOk(version)));
    assert.notEqual(one, two);
  });

  test("every node forwards a published TCP and UDP port to all tasks, which see the client's address", async () => {
    await Promise.all([
      swarm.create("web", "--mode", "global", "-p", `${WEB_PORT}:80`, "nginx"),
      swarm.create("dns", "--mode", "global", "-p", `${DNS_PORT}:53/udp`, "dns-cache"),
    ]);
    const tasks = await swarm.forwarding("web");
    await swarm.answering(WEB_PORT);
    for (const { ip: address } of swarm.hosts) {
      const web = await assertReaches(swarm.client(), { address, port: WEB_PORT }, tasks);
      assert.deepEqual(new Set(web.map(({ client }) => client)), new Set([swarm.client().ip]));
      await answered({ kind: "dns", address, port: DNS_PORT });
    }
  });

  test("an update replaces the tasks, and no request fails", async () => {
    const before = await swarm.running("web");
    const urls = swarm.hosts.map(({ ip }) => `http://${ip}:${WEB_PORT}/`);
    await unharmed([swarm.client()], urls, async () => {
      await swarm.docker("service", "update", "--quiet", "--env-add", "A=1", "web");
      await swarm.converged("web");
    });
    const ids = before.map(({ id }) => id);
    assert.ok((await swarm.running("web")).every(({ id }) => !ids.includes(id)));
  });

  test("a task finds a service on the other host by its name", async () => {
    const on = (host: string) => ["--network", "inner", "--constraint", `node.hostname==${host}`];
    await swarm.docker("network", "create", "--driver", "overlay", "inner");
    const sleep = ["--stop-signal", "SIGKILL", "busybox", "sleep", "100000"];
    const [[one], [two]] = await Promise.all([
      swarm.create("one", ...on("n1"), ...sleep),
      swarm.create("two", ...on("n2"), ...sleep),
    ]);
    assert.ok(one && two);
    for (const [task, name] of [
      [one, "two"],
      [two, "one"],
    ] as const) {
      const address = await until(() => resolved(task, name), { what: `the address of ${name}` });
      await task.host.engineOk(["exec", task.containerID, "ping", "-c", "1", "-W", "20", address]);
    }
  });

  test("the manager runs a command in a task on the other host's older Engine, and measures the task", async () => {
    const [task] = await swarm.running("two");
    assert.ok(task);
    const exec = ["exec", "-i", "two", "sh", "-c", "cat - /etc/hostname; exit 7"];
    const { code, stdout } = await swarm.manager.docker(exec, { stdin: "in " });
    assert.deepEqual([code, stdout], [7, `in ${task.containerID.slice(0, 12)}\n`]);
    const isMeasured = async () => {
      const { Tasks } = (await swarm.api("/weft/stats")) as StatsAnswer;
      return Tasks.some(({ ID, MemoryBytes = 0 }) => ID === task.id && MemoryBytes > 0);
    };
    await until(isMeasured, { what: "the task's memory" });
  });

  test("all ports are answered while every daemon is killed, and the nodes return", async () => {
    await Promise.all(swarm.hosts.map((host) => host.killDaemon("SIGKILL")));
    for (const { ip: address } of swarm.hosts) {
      await answered({ kind: "http", address, port: WEB_PORT });
      await answered({ kind: "dns", address, port: DNS_PORT });
    }
    await Promise.all(swarm.hosts.map((host) => host.startDaemon()));
    await swarm.allReady();
  });

  test("a reset removes every trace of Weft", async () => {
    await swarm.clear();
    await swarm.removeNetwork("inner");
    for (const [index, host] of swarm.hosts.entries()) {
      await host.stopDaemon();
      const { code, stderr } = await weft(host, "reset", "--force");
      assert.equal(code, 0, stderr);
      // The Engine made this bridge for the tasks' way out, and keeps it.
      await host.engineOk(["network", "rm", "docker_gwbridge"]);
      assertSameTraces(host, clean[index] ?? {}, await tracesOf(host));
    }
  });

  /** Sends the same probe many times from the LAN's client. Every one must be answered. */
  async function answered(init: Probe) {
    const probes = Array.from({ length: PROBES_EACH }, () => init);
    const results = await probe(swarm.client(), probes);
    const failures = results.filter(({ error }) => error !== undefined);
    assert.deepEqual(failures, []);
    return results;
  }
});

/** The address that a service's name has in a task. */
async function resolved({ host, containerID }: RunningTask, name: string): Promise<string> {
  const answer = await host.engineOk(["exec", containerID, "nslookup", name, RESOLVER]);
  const address = /^Address[^:]*: (10\.[\d.]+)$/m.exec(answer)?.[1];
  assert.ok(address, answer);
  return address;
}
