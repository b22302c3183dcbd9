/**
 * Health checks and long connections on real hosts: the connections of unhealthy tasks, and how long a stop
 * waits. The tests mostly wait, so they run side by side, each with its own service.
 */
import assert from "node:assert/strict";
import { after, before, describe, type TestContext, test } from "node:test";
import { type ParsedFamily, parseMetrics } from "../../../src/base/testing/parse-metrics.ts";
import type { Host } from "../../../src/lab/host.ts";
import { startLoad } from "../../../src/lab/load.ts";
import type { Machine } from "../../../src/lab/machine.ts";
import { unixHttp } from "../../../src/lab/unix-http.ts";
import { until } from "../../../src/lab/until.ts";
import { assertNoStall } from "../../support/load.ts";
import { ownObjects } from "../../support/own-objects.ts";
import { assertSpread, drawsToReach } from "../../support/random-spread.ts";
import { type RunningTask, type Swarm, weft } from "../../support/swarm.ts";

const WEB = 8080;
const LATE = 9000;
/** Far longer than a stop without clients, also on a busy machine. */
const KEPT_GRACE_MS = 90_000;
/** The time limit of a stop that the tests end themselves. They give up waiting long before. */
const LONG_DRAIN_MS = 300_000;
/** The shorter limit set by an update, long enough to be observed. */
const DRAIN_MS = 4_000;
/** A server whose health is the existence of a file. */
const SERVE =
  'trap "exit 0" TERM; mkdir /www; hostname > /www/index.html; httpd -f -p 80 -h /www & wait';
/**
 * The same server, but it ignores its stop signal: the first process of a container gets no signal without a
 * handler.
 */
const SERVE_ON = "mkdir /www; hostname > /www/index.html; exec httpd -f -p 80 -h /www";
/** Docker's grace period. A task that ignores its stop signal serves during it, and is then killed at once. */
const DEFAULT_GRACE_S = 10;
/** The load makes five times as many requests in that time, unless the machine is busy. */
const ANSWERS_IN_GRACE_MIN = 80;
/** A server that answers a half-closed connection once a file exists. */
const SERVE_LATE =
  'trap "exit 0" TERM; echo "cat >/dev/null; until test -e /now; do sleep 0.1; done; echo late" >/answer; nc -ll -p 7 -e sh /answer & wait';

/** Needs two hosts with busybox and nginx. */
export function healthAndDraining(swarmOf: () => Swarm): void {
  let swarm: Swarm;
  before(() => {
    swarm = swarmOf();
  });

  const ownOf = (t: TestContext) => ownObjects((end) => t.after(end), swarmOf);

  describe("a service with a health check", { concurrency: 1 }, () => {
    const own = ownObjects(after, swarmOf);
    before(async () => {
      await create(own.name("web"), `${WEB}:80`, SERVE, [
        ...["--replicas", "2", "--restart-delay", "0s"],
        ...["--health-cmd", "test ! -e /sick", "--health-interval", "1s", "--health-retries", "1"],
      ]);
    });

    test("weft trace follows a packet through all hosts, and each host counts its requests", async () => {
      const client = swarm.client().ip;
      // While other services change, a node may not have applied this yet.
      const trace = async () => {
        const { stdout } = await weft(swarm.manager, "trace", "--verbose", client, `n2:${WEB}`);
        return !stdout.includes("its kernel is at revision") && stdout;
      };
      const output = await until(trace, { what: "a trace through nodes that are up to date" });
      assert.match(output, /n2 has reserved port 8080\/tcp/, output);
      assert.match(output, /service web publishes it, 2 live and 0 draining/, output);
      assert.match(
        output,
        /1 of 2 connections\n {2}n2: forwarded to (\S+):80\n {2}n2: to task \1:80/,
        output,
      );
      assert.match(
        output,
        /n1: its reply is marked 0x40020000 and goes back to n2 by weft0/,
        output,
      );
      assert.equal(output.match(/served: task web\.\d\.\w+ at/g)?.length, 2, output);
      assert.doesNotMatch(output, /should:|note:/);
      const refused = await weft(swarm.manager, "trace", client, "n2:8999");
      assert.equal(refused.code, 1);
      assert.match(refused.stdout, /no service publishes port 8999\/tcp in the mesh/);
      const metrics = await metricsOf(swarm.manager);
      assert.equal(endpointsOfWeb(metrics).length, 1, "each node reports its own task");
      assert.equal(metrics.get("weft_manager_sessions")?.samples.get("weft_manager_sessions"), 2);
      await countsWhatIsAsked();
      const verbose = await weft(swarm.manager, "trace", "--verbose", client, `n2:${WEB}`);
      assert.match(verbose.stdout, /^ {2}n2: ports: \d+ handshake /m);
      assert.ok(metrics.get("weft_offload_packets_total")?.samples.size);
    });

    test("a task gets connections only while it is healthy", async () => {
      const urls = swarm.hosts.map(({ ip }) => `http://${ip}:${WEB}/`);
      await using load = await startLoad(swarm.client(), { urls, pauseMs: 50 });
      const [task] = await swarm.running("web");
      assert.ok(task);
      await task.host.engineOk(["exec", task.containerID, "touch", "/sick"]);
      await errorOf("web", "unhealthy");
      await swarm.converged("web");
      await load.more(50);
      const { failed, errors } = load.progress();
      assert.equal(failed, 0, JSON.stringify(errors));
      await swarm.remove("web");
      const areGone = async () => endpointsOfWeb(await metricsOf(swarm.manager)).length === 0;
      await until(areGone, { what: "the series of tasks that are gone to end" });
    });
  });

  test("a service's only task that ignores its stop signal serves until it is killed and replaced", async (t) => {
    const own = ownOf(t);
    const [name, port] = [own.name("deaf"), own.port()];
    const [old = assert.fail()] = await create(name, `${port}:80`, SERVE_ON, []);
    const filters = ["--filter", `container=${old.containerID}`, "--filter", "event=kill"];
    const signals = await old.host.spawn([
      "docker",
      "events",
      "--since",
      "1h",
      ...filters,
      "--format",
      "{{.Time}} signal {{.Actor.Attributes.signal}}",
    ]);
    own.defer(() => signals.end());
    const urls = swarm.hosts.map(({ ip }) => `http://${ip}:${port}/`);
    await using load = await startLoad(swarm.client(), { urls, pauseMs: 100, timeoutMs: 60_000 });
    const answersOfOld = () => load.progress().answers[old.containerID.slice(0, 12)] ?? 0;
    const before = answersOfOld();
    await swarm.docker("service", "update", "--detach", "--force", name);
    const isDone = async () => {
      const { UpdateStatus } = (await swarm.api(`/services/${name}`)) as ServiceJson;
      return UpdateStatus?.State === "completed";
    };
    await until(isDone, { what: "the update" });
    await load.more(50);
    const { failed, errors, slowestMs } = load.progress();
    assert.equal(failed, 0, JSON.stringify(errors));
    assertNoStall(slowestMs);
    const answers = answersOfOld() - before;
    assert.ok(answers >= ANSWERS_IN_GRACE_MIN, `${answers} answers of the old task`);
    const findKill = () => /^(\d+) signal 9$/m.exec(signals.output())?.[1];
    const killedS = Number(await until(findKill, { what: "the Engine's event of the kill" }));
    assert.ok(killedS - Number.parseInt(signals.output(), 10) < DEFAULT_GRACE_S, signals.output());
  });

  test("a stopping task does not wait for connections that clients keep", async (t) => {
    const own = ownOf(t);
    const [name, port] = [own.name("kept"), own.port()];
    const grace = ["--stop-grace-period", `${KEPT_GRACE_MS / 1_000}s`];
    const options = ["--publish", `${port}:80`, "--replicas", "2", ...grace];
    const tasks = await swarm.create(name, ...options, "nginx");
    const urls = swarm.hosts.map(({ ip }) => `http://${ip}:${port}/`);
    // Each of the load's clients keeps a connection to each URL.
    const connections = Math.ceil(drawsToReach(tasks.length) / urls.length);
    const clients = { urls, keepAlive: true, connections, pauseMs: 275, timeoutMs: 60_000 };
    await using load = await startLoad(swarm.client(), clients);
    const areOpen = async () => {
      const ends = (await Promise.all(tasks.map(connectionsOf))).flat();
      return ends.length >= connections * urls.length && ends;
    };
    const ends = await until(areOpen, { what: "the kept connections" });
    assertSpread(
      ends,
      tasks.map(({ id }) => id),
      "the kept connections",
    );
    const askedAt = performance.now();
    await swarm.docker("service", "scale", "--detach", `${name}=1`);
    const isStopped = async () => {
      const running = (await swarm.tasks(name)).filter(({ Status }) => Status.State === "running");
      return running.length === 1;
    };
    await until(isStopped, { what: "a task to stop", timeoutMs: 2 * KEPT_GRACE_MS });
    assert.ok(performance.now() - askedAt < KEPT_GRACE_MS / 2);
    await load.more(16);
    const { failed, errors, slowestMs } = load.progress();
    assert.equal(failed, 0, JSON.stringify(errors));
    assertNoStall(slowestMs);
  });

  test("an idle connection to a stopping task ends with a FIN, and is not reset", async (t) => {
    const own = ownOf(t);
    const [name, port] = [own.name("idle"), own.port()];
    await swarm.create(name, "--publish", `${port}:80`, "nginx");
    const client = swarm.client();
    const request = "GET / HTTP/1.1\\r\\nHost: idle\\r\\n\\r\\n";
    const talks = await Promise.all(
      swarm.hosts.map(({ ip }) => {
        const talk = `exec 3<>/dev/tcp/${ip}/${port}; printf '${request}' >&3; cat <&3; sleep 1000`;
        return client.spawn(["bash", "-c", talk]);
      }),
    );
    for (const talk of talks) own.defer(() => talk.end("SIGKILL"));
    await until(() => talks.every((talk) => talk.output().includes("200 OK")), {
      what: "the answers",
    });
    await swarm.docker("service", "scale", "--detach", `${name}=0`);
    for (const host of swarm.hosts) {
      const flows = ["conntrack", "-L", "-p", "tcp", "--dport", `${port}`];
      await until(async () => (await host.execOk(flows)) === "", { what: "the flows' removal" });
    }
    await swarm.remove(name);
    const closed = await client.execOk(["ss", "-Htn", "state", "close-wait", `dport = :${port}`]);
    assert.equal(closed.split("\n").filter(Boolean).length, swarm.hosts.length);
  });

  describe("a service of long connections", { concurrency: 1 }, () => {
    const own = ownObjects(after, swarmOf);
    before(async () => {
      const timeout = ["--label", `weft.drain.timeout=${LONG_DRAIN_MS / 1_000}s`];
      await create(own.name("late"), `${LATE}:7`, SERVE_LATE, timeout);
    });

    test("a stop waits for a half-closed connection up to its limit", async () => {
      const [client, n2] = [swarm.client(), swarm.host(2)];
      // The client sends, closes its side, and waits for the answer.
      const argv = ["busybox", "nc", n2.ip, `${LATE}`];
      const asking = client.exec(argv, { stdin: "what?\n" });
      const { host, containerID } = await connected();
      await swarm.docker("service", "scale", "--detach", "late=0");
      await errorOf("late", "draining, 1 connection");
      assert.match(await swarm.ps("late"), /draining, 1 connection/);
      const port = await clientPortOf(n2);
      const asked = ["trace", client.ip, `n2:${LATE}`, "--client-port", port];
      const traced = await weft(swarm.manager, ...asked);
      assert.match(
        traced.stdout,
        /a connection with this client port \(\w+\): its packets continue to \S+:7,/,
      );
      assert.match(traced.stdout, /service late has no live endpoint \(1 draining\)/);
      assert.equal(traced.code, 1, "a new connection would be refused");
      // While other services change, a node may not have applied this yet.
      const isShown = async () => {
        const { stdout } = await weft(swarm.manager, "mesh", "late");
        assert.match(stdout, /late\.1 +9000->7\/tcp .* draining .*draining, 1 conn/);
        assert.match(stdout, /^n1: up to date\nn2: up to date$/m);
        return true;
      };
      await until(isShown, { what: "weft mesh to show it" });
      await host.engineOk(["exec", containerID, "touch", "/now"]);
      assert.equal((await asking).stdout, "late\n");
      await isStopped("to be stopped once its connection is done");
    });

    test("new labels apply to the running task, and its drain timeout ends the wait", async () => {
      await swarm.docker("service", "scale", "--detach", "late=1");
      const [before] = await swarm.forwarding("late");
      const talk = `sleep 1000 | busybox nc ${swarm.manager.ip} ${LATE}`;
      const client = await swarm.client().spawn(["sh", "-c", talk]);
      own.defer(() => client.end("SIGKILL"));
      await connected();
      const labels = [`weft.drain.timeout=${DRAIN_MS / 1_000}s`, "weft.drain.idle=none"];
      const label = labels.flatMap((each) => ["--label-add", each]);
      await swarm.docker("service", "update", "--detach", ...label, "late");
      assert.equal((await swarm.running("late"))[0]?.id, before?.id, "no task is replaced");
      const askedAt = performance.now();
      await swarm.docker("service", "scale", "--detach", "late=0");
      await errorOf("late", "draining, 1 connection");
      await isStopped("to be stopped though it is connected");
      assert.ok(performance.now() - askedAt >= DRAIN_MS);
    });
  });

  /** Each host counts the requests of its clients and its own processes, whichever task answers. */
  async function countsWhatIsAsked(): Promise<void> {
    const [n1, n2] = [swarm.host(1), swarm.host(2)];
    const ask = (from: Machine, address: string, times: number) => {
      const each = `for n in $(seq ${times}); do curl -sf http://${address}:${WEB}/; done`;
      return from.execOk(["sh", "-c", each]);
    };
    const carried = async () => {
      const sums = await Promise.all([n1, n2].map((host) => portSums(host, "web", WEB)));
      return sums.map(({ connections }) => connections);
    };
    assert.deepEqual(await carried(), [0, 0]);
    await ask(swarm.client(), n1.ip, 6);
    await ask(swarm.client(), n2.ip, 4);
    assert.deepEqual(await carried(), [6, 4]);
    const before = await portSums(n1, "web", WEB);
    // A request has some 80 bytes and an answer more than 200, plus IP and TCP headers.
    assert.ok(before.receivedBytes > 6 * 80 && before.sentBytes > 6 * 200, JSON.stringify(before));
    assert.ok(before.receivedPackets >= 6 * 3 && before.sentPackets >= 6 * 2);
    await ask(n1, "127.0.0.1", 2);
    assert.deepEqual(await carried(), [8, 4]);
    const after = await portSums(n1, "web", WEB);
    assert.ok(after.receivedBytes > before.receivedBytes && after.sentBytes > before.sentBytes);
  }

  /** The sums of a node's metrics for all endpoints of a port. */
  async function portSums(host: Host, service: string, port: number) {
    const families = await metricsOf(host);
    const sum = (name: string) =>
      [...(families.get(`weft_port_${name}_total`)?.samples ?? [])]
        .filter(([series]) => series.includes(`service="${service}",protocol="tcp",port="${port}"`))
        .reduce((all, [, value]) => all + value, 0);
    return {
      connections: sum("connections"),
      receivedBytes: sum("receive_bytes"),
      receivedPackets: sum("receive_packets"),
      sentBytes: sum("transmit_bytes"),
      sentPackets: sum("transmit_packets"),
    };
  }

  /** A node's metrics, parsed strictly as Prometheus does. */
  async function metricsOf(host: Host): Promise<ReadonlyMap<string, ParsedFamily>> {
    const { status, body } = await unixHttp(host.weftSocket, { path: "/metrics" });
    assert.equal(status, 200, body);
    return parseMetrics(body);
  }

  async function create(name: string, port: string, script: string, options: readonly string[]) {
    const run = ["busybox", "sh", "-c", script];
    return await swarm.create(name, "--publish", port, ...options, ...run);
  }

  /** Waits until `docker service ps` shows this error for a task of the service. */
  async function errorOf(service: string, error: string): Promise<void> {
    const isShown = async () =>
      (await swarm.tasks(service)).some(({ Status }) => Status.Err?.includes(error));
    await until(isShown, { what: `a task of ${service} with the error: ${error}` });
  }

  async function isStopped(what: string): Promise<void> {
    const areStopped = async () =>
      (await swarm.tasks("late")).every(({ Status }) => Status.State === "shutdown");
    await until(areStopped, { what: `the task ${what}` });
  }

  /** The task's ID, once for each of its connections with the lab's client. */
  async function connectionsOf({ id, host, containerID }: RunningTask): Promise<readonly string[]> {
    const place = await host.container(containerID);
    const { stdout } = await place.exec([
      "ss",
      "-Htn",
      "state",
      "established",
      "dst",
      swarm.client().ip,
    ]);
    return stdout
      .split("\n")
      .filter(Boolean)
      .map(() => id);
  }

  /** The port of the client that is connected to the late service through this host. */
  async function clientPortOf(host: Host): Promise<string> {
    const port = ["-p", "tcp", "--orig-port-dst", `${LATE}`];
    const listing = await host.execOk(["conntrack", "-L", ...port]);
    return / sport=(\d+) /.exec(listing)?.[1] ?? assert.fail(listing);
  }

  /** The late service's task, once a client is connected to it. */
  async function connected() {
    const [task] = await swarm.converged("late");
    assert.ok(task);
    const place = await task.host.container(task.containerID);
    const listed = async () => (await place.exec(["ss", "-Htn", "sport = :7"])).stdout;
    await until(listed, { what: "the connection" });
    return task;
  }
}

interface ServiceJson {
  readonly UpdateStatus?: { readonly State: string };
}

/** A node's metric series for the tasks of web. */
function endpointsOfWeb(metrics: ReadonlyMap<string, ParsedFamily>): readonly string[] {
  const samples = metrics.get("weft_endpoint_receive_packets_total")?.samples ?? new Map();
  return [...samples.keys()].filter((series) => series.includes('service="web"'));
}
