/**
 * Hosts that crash, alone or all at once, and a host whose Engine does not return. The tests share a cluster.
 * After each of them all hosts are up again, and the service's only task has moved to the other worker.
 */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import type { Host } from "../../../src/lab/host.ts";
import { Lab } from "../../../src/lab/lab.ts";
import { startLoad } from "../../../src/lab/load.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { unixHttp } from "../../../src/lab/unix-http.ts";
import { until } from "../../../src/lab/until.ts";
import { probe } from "../../support/probing.ts";
import { drawsToReach } from "../../support/random-spread.ts";
import { namesAreAnswered } from "../../support/serving.ts";
import { type RunningTask, Swarm } from "../../support/swarm.ts";

/** For a busy machine. The benchmark measures the real times. */
const NOTICED_MS = 30_000;
const ELSEWHERE_MS = 60_000;
/** The daemon waits a second for its Engine. The rest is for a busy machine. */
const RESTARTED_MS = 45_000;
/** Enough connections that both workers' tasks get some. */
const LAST_CLIENTS = drawsToReach(2);
/** A download of some five seconds. */
const SLOWLY = ["-r", "0-299999", "-o", "/dev/null"];
/** The environment of a daemon under systemd, with a `systemctl` of the test. */
const BY_SYSTEMD = {
  PATH: "/opt:/usr/sbin:/usr/bin:/sbin:/bin",
  NOTIFY_SOCKET: "/run/nobody",
};
const WEB = 8080;
const ONLY = 8090;

describe("hosts that fail", { skip: (await labUnavailable()) ?? false }, () => {
  let swarm: Swarm;
  before(async () => {
    swarm = new Swarm(await Lab.create({ images: ["nginx", "dns-cache"] }));
    await Promise.all(swarm.hosts.map((host) => host.startDaemon({ env: BY_SYSTEMD })));
    await swarm.form();
    const onWorkers = ["--constraint", "node.role==worker"];
    await Promise.all([
      swarm.create("web", "-p", `${WEB}:80`, "--mode", "global", ...onWorkers, "nginx"),
      swarm.create("only", "-p", `${ONLY}:80`, ...onWorkers, "nginx"),
      swarm.create("dns", "-p", "53:53", "-p", "53:53/udp", "dns-cache"),
    ]);
    await swarm.answering(WEB);
    await swarm.answering(ONLY);
  });
  after(() => swarm?.[Symbol.asyncDispose]());

  test("a daemon exits at once although a task takes long to stop, and no other task moves", async () => {
    const host = await hostOfOnly();
    // The worker process ends with this signal, but the container does not.
    const slow = ["--stop-signal", "SIGWINCH", "--stop-grace-period", "60s"];
    const where = ["--constraint", `node.hostname==${host.name}`];
    const [task] = await swarm.create("slow", ...where, ...slow, "nginx");
    assert.ok(task);
    const before = await taskIDs();
    await swarm.docker("service", "rm", "slow");
    const isStopping = async () =>
      (await host.engine(["logs", task.containerID])).stderr.includes("SIGWINCH");
    await until(isStopping, { what: "slow to get its stop signal" });
    const from = performance.now();
    await host.restartDaemon();
    assert.ok(performance.now() - from < RESTARTED_MS);
    await swarm.allReady();
    assert.deepEqual(await taskIDs(), before);
    await host.engineOk(["kill", task.containerID]);
  });

  test("new clients are served while a host shuts down, although its tasks are busy or are the only ones", async () => {
    const host = await hostOfOnly();
    // At a shutdown systemd stops the daemon first, then the Engine, which ends the tasks.
    const systemctl =
      "printf '#!/bin/sh\\necho stopping\\n' > /opt/systemctl; chmod +x /opt/systemctl";
    await host.execOk(["sh", "-c", systemctl]);
    const entry = swarm.manager.ip;
    const slow = Array(LAST_CLIENTS).fill([...SLOWLY, `http://${entry}:${WEB}/slow`]);
    const last = swarm.client().exec(["curl", "-sZ", "--parallel-immediate", ...slow.flat()]);
    const load = await startLoad(swarm.client(), {
      urls: [WEB, ONLY].map((port) => `http://${entry}:${port}/`),
      keepAlive: false,
      connections: 4,
      pauseMs: 50,
      timeoutMs: 60_000,
    });
    await load.more(50);
    await host.stopDaemon();
    await host.stopEngine();
    await load.stop();
    await onlyIsElsewhere(host);
    await host.startEngine();
    await host.startDaemon();
    await isBack(host);
    const failed = load.incidents().filter(({ error }) => error !== undefined);
    assert.deepEqual(failed, []);
    assert.equal((await last).code, 0);
  });

  test("a host whose Engine stays away is down, its tasks run elsewhere, and it still answers published ports", async () => {
    const host = await hostOfOnly();
    await host.killEngine();
    const isDown = async () => {
      const { State, Message } = (await swarm.node(host.name)).Status;
      return State === "down" && /container runtime is away/.test(Message ?? "");
    };
    const what = `${host.name} to be down for want of an Engine`;
    await until(isDown, { what });
    await onlyIsElsewhere(host);
    await Promise.all([swarm.answering(WEB), swarm.answering(ONLY)]);
    await host.startEngine();
    await isBack(host);
  });

  test("the tasks of a crashed worker run elsewhere; when it returns without its Engine, it forwards only for the mesh", async (t) => {
    const host = await hostOfOnly();
    const alive = swarm.hosts.filter((other) => other !== host);
    const crashedAt = performance.now();
    const since = () => Math.round(performance.now() - crashedAt);
    await host.crash();
    const isNoticed = async () => (await swarm.node(host.name)).Status.State !== "ready";
    await until(isNoticed, { what: `the failure of ${host.name}` });
    const noticed = since();
    const probes = alive.flatMap(({ ip }) =>
      Array.from({ length: 10 }, () => ({ kind: "http" as const, address: ip, port: WEB })),
    );
    const areAlive = async () => {
      const live = (await swarm.running("web"))
        .filter((task) => task.host !== host)
        .map(({ containerID }) => containerID.slice(0, 12));
      const results = await probe(swarm.client(), probes);
      return results.every(({ task }) => live.includes(task));
    };
    await until(areAlive, { what: "only living tasks to get requests" });
    const forgotten = since();
    await onlyIsElsewhere(host);
    const elsewhere = since();
    t.diagnostic(`noticed after ${noticed} ms, forgotten ${forgotten}, elsewhere ${elsewhere}`);
    assert.ok(noticed <= NOTICED_MS && forgotten <= NOTICED_MS + 1_000);
    assert.ok(elsewhere <= ELSEWHERE_MS);

    // The lab waits for the Engine too.
    const isUp = host.restart({ engine: false });
    await swarm.answering(WEB);
    const policy = async () => (await host.execOk(["iptables", "-S", "FORWARD"])).split("\n")[0];
    assert.equal(await policy(), "-P FORWARD DROP");
    await host.startEngine();
    await isUp;
    await isBack(host);
    assert.equal(await policy(), "-P FORWARD DROP");
  });

  test("after a power loss of all hosts the cluster returns as it was", async () => {
    await Promise.all(swarm.hosts.map((host) => host.crash()));
    await Promise.all(swarm.hosts.map((host) => host.restart()));
    await swarm.allReady();
    const counts = { web: 2, only: 1, dns: 1 };
    for (const [service, count] of Object.entries(counts)) {
      const areAlive = async () => {
        const running = await swarm.running(service);
        return running.length === count && (await Promise.all(running.map(isAlive))).every(Boolean);
      };
      await until(areAlive, { what: `${count} tasks of ${service}` });
    }
    await Promise.all([swarm.answering(WEB), swarm.answering(ONLY)]);
    await swarm.meshApplied();
    await namesAreAnswered(swarm);
  });

  async function hostOfOnly(): Promise<Host> {
    const [task] = await swarm.converged("only");
    assert.ok(task);
    return task.host;
  }

  async function onlyIsElsewhere(host: Host): Promise<void> {
    const isElsewhere = async () =>
      (await swarm.running("only")).some((task) => task.host !== host);
    await until(isElsewhere, { what: "the only task on the other worker" });
  }

  /** The worker has a task of web again, and no task that moved meanwhile. */
  async function isBack(host: Host): Promise<void> {
    await swarm.allReady();
    const servesToo = async () => (await swarm.running("web")).some((task) => task.host === host);
    await until(servesToo, { what: `a task of web on ${host.name}` });
    await Promise.all([swarm.answering(WEB), swarm.answering(ONLY)]);
    const isRid = async () =>
      !(await host.engineOk(["ps", "--format", "{{.Names}}"])).includes("only.");
    await until(isRid, { what: `${host.name} to run no task that moved` });
  }

  /** IDs of the workers' running tasks, once every service has the right number. */
  async function taskIDs(): Promise<readonly string[]> {
    const tasks = [await swarm.converged("web"), await swarm.converged("only")].flat();
    return tasks.map(({ id }) => id).toSorted();
  }

  /** Asks the Engine, because a manager that has just started only knows the old state. */
  async function isAlive({ host, containerID }: RunningTask): Promise<boolean> {
    const path = `/containers/${containerID}/json`;
    const { status, body } = await unixHttp(host.engineSocket, { path });
    return status === 200 && (JSON.parse(body) as ContainerJson).State.Running;
  }
});

interface ContainerJson {
  readonly State: { readonly Running: boolean };
}
