/**
 * The promises "no lost request" and "failure is a delay" (docs/internals/architecture.md) under load: clients on new and
 * on kept connections, TCP streams and UDP requests through all hosts, during operations on the cluster. `make
 * soak` does the same for longer. Then daemons and an Engine are killed without that load, and a port is in use.
 */

import assert from "node:assert/strict";
import { after, before, describe, type TestContext, test } from "node:test";
import type { Host } from "../../src/lab/host.ts";
import { labUnavailable } from "../../src/lab/requirements.ts";
import { until } from "../../src/lab/until.ts";
import { ECHO_PORT, PUBLISHED, SoakCluster, WEB_PORT } from "../soak/cluster.ts";
import { Loads } from "../soak/loads.ts";
import * as does from "../soak/operations.ts";
import { describeResult, totalsOf } from "../soak/report.ts";
import { runOne } from "../soak/run.ts";
import { assertNoStall, unharmed } from "../support/load.ts";
import { withoutPluginWaits } from "../support/plugin-waits.ts";
import { type RunningTask, Swarm } from "../support/swarm.ts";
import { tracesReturnTo } from "../support/traces.ts";

/** Fewer than in a soak, because most of an operation's time is the Engines' start of containers. */
const REPLICAS = 2;

const PLANNED = [
  does.together(
    does.changeImage("start-first"),
    does.failUpdate("dns", "stop-first"),
    does.force("echo", "stop-first"),
  ),
  does.together(
    does.rollbackEarly("stop-first"),
    does.scale("dns", 4, REPLICAS),
    does.changeEnv("echo", 1, "start-first"),
    does.drainNode(1),
  ),
  does.together(does.drainOnlyTask("web"), does.missImage("dns"), does.replaceOnlyTask("echo")),
  does.upgradeDaemon(2),
  does.upgradeDaemon(1),
];
/**
 * Other tests run at the same time, so the load is an eighth of a soak's: a hundred requests a second over all
 * hosts and kinds of clients.
 */
const PACE = 8;
/** Clients wait beyond the limit of a stall, so that a failure shows its length. */
const PATIENCE_MS = 60_000;
const NOTHING: does.Operation = { name: "nothing", planned: true, run: async () => {} };
const FAILURE = does.together(does.killTask("web"), does.killTask("dns"));

describe("three hosts under load", { skip: (await labUnavailable()) ?? false }, () => {
  let cluster: SoakCluster;
  let swarm: Swarm;
  before(async () => {
    cluster = await SoakCluster.create(REPLICAS, PUBLISHED);
    swarm = new Swarm(cluster.lab);
  });
  after(() => cluster?.[Symbol.asyncDispose]());

  describe("no request is lost", () => {
    let loads: Loads;
    before(async () => {
      loads = await Loads.start(cluster, { pace: PACE, timeoutMs: PATIENCE_MS });
    });
    after(() => loads?.[Symbol.asyncDispose]());

    async function harmless(context: TestContext, operation: does.Operation): Promise<void> {
      const result = await runOne(cluster, loads, operation);
      const lines = describeResult(result);
      for (const line of lines) context.diagnostic(line);
      const { failed, slowestMs } = totalsOf([result]);
      assert.equal(failed, 0, lines.join("\n"));
      assertNoStall(slowestMs);
    }

    for (const operation of PLANNED)
      test(`by ${operation.name}`, (context) => harmless(context, operation));

    test("by kill -9 of the manager's and a worker's daemon at once, which continue with the running tasks", async (context) => {
      const { manager } = swarm;
      const dying = [manager, swarm.host(2)];
      const containers = await Promise.all(dying.map(startTimes));
      const before = await swarm.tracesAtRest();
      const run = async () => {
        await Promise.all(dying.map((host) => host.killDaemon("SIGKILL")));
        for (const host of dying) {
          for (const port of [WEB_PORT, ECHO_PORT]) {
            const { code, stderr } = await host.exec(["busybox", "nc", "-l", "-p", `${port}`]);
            assert.notEqual(code, 0);
            assert.match(stderr, /Address already in use/, "the port is still reserved");
          }
        }
        await Promise.all(dying.map((host) => host.startDaemon()));
        await cluster.settled();
      };
      // Also for clients on the hosts. They start before the kill, because a node that is silent for long counts
      // as dead.
      const addresses = ["127.0.0.1", "[::1]", ...swarm.hosts.map(({ ip }) => ip)];
      const urls = addresses.map((address) => `http://${address}:${WEB_PORT}/`);
      await unharmed([manager], urls, () =>
        harmless(context, { name: "kill -9 of two daemons", planned: true, run }),
      );
      assert.deepEqual(await Promise.all(dying.map(startTimes)), containers);
      for (const [index, host] of dying.entries()) await tracesReturnTo(host, before[index] ?? {});
    });

    test(`${FAILURE.name}: soon all requests are answered again`, async (context) => {
      const result = await runOne(cluster, loads, FAILURE);
      for (const line of describeResult(result)) context.diagnostic(line);
      await harmless(context, NOTHING);
    });
  });

  test("without its daemon an Engine removes tasks like other containers and restarts; the tasks run again when the daemon returns", async () => {
    const web = await swarm.running("web");
    // This task runs when the Engine stops. The other one is removed by hand.
    const { host } = web.find((task) => task.host !== swarm.manager) as RunningTask;
    const where = ["--constraint", `node.hostname==${host.name}`];
    const [task] = (await swarm.create("bound", ...where, "nginx")) as [RunningTask];
    await host.killDaemon("SIGKILL");
    await withoutPluginWaits(host, async () => {
      for (const command of ["stop", "inspect", "rm"])
        await host.engineOk([command, task.containerID]);
      await host.restartEngine();
    });
    await host.startDaemon();
    const isReplaced = async () => (await swarm.running("bound")).some(({ id }) => id !== task.id);
    await until(isReplaced, { what: "another task instead of the removed one" });
    await swarm.docker("service", "rm", "bound");
    await cluster.settled();
    await swarm.answering(WEB_PORT);
  });

  test("a port in use stays with its process and is reported; when it is free, the mesh answers it", async () => {
    const n2 = swarm.host(2);
    await n2.execOk(["mkdir", "-p", "/run/www"]);
    await n2.execOk(["tee", "/run/www/index.html"], { stdin: "the host's own\n" });
    const httpd = await n2.spawn(["busybox", "httpd", "-f", "-p", "8088", "-h", "/run/www"]);
    const fetched = async () => (await n2.exec(["curl", "-s", `http://${n2.ip}:8088/`])).stdout;
    await until(async () => (await fetched()) === "the host's own\n", {
      what: "the host's server",
    });
    await swarm.docker("service", "update", "--detach", "--publish-add", "8088:80", "web");
    await swarm.answering(8088, [swarm.host(1), swarm.host(3)]);
    const asked = await swarm.client().execOk(["curl", "-s", `http://${n2.ip}:8088/`]);
    assert.equal(asked, "the host's own\n");
    assert.equal(await fetched(), "the host's own\n");
    const isReported = async () => {
      const { Message = "" } = (await swarm.node("n2")).Status;
      return Message.includes("port 8088/tcp: address already in use");
    };
    await until(isReported, { what: "the node to report it" });
    const where = /port 8088\/tcp: address already in use on n2/;
    await until(async () => where.test(await swarm.ps("web")), {
      what: "the service to report it",
    });
    await httpd.end("SIGTERM");
    await swarm.answering(8088);
    await until(async () => !(await isReported()), { what: "the node to report no problem" });
  });
});

/** Container IDs and start times of everything on a host. None if the last operation left it without tasks. */
async function startTimes(host: Host): Promise<string[]> {
  const ids = (await host.engineOk(["ps", "-q", "--no-trunc"])).split("\n").filter(Boolean);
  if (ids.length === 0) return [];
  const format = "{{.Id}} {{.State.StartedAt}} {{.RestartCount}}";
  return (await host.engineOk(["inspect", "--format", format, ...ids])).trim().split("\n").sort();
}
