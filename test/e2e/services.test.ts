/**
 * Services as most users need them: created, replaced, updated, scaled, published and removed. All tests
 * share one cluster, whose hosts are clean at the end.
 */
import assert from "node:assert/strict";
import { after, afterEach, before, describe, test } from "node:test";
import type { Host } from "../../src/lab/host.ts";
import { Lab } from "../../src/lab/lab.ts";
import { startLoad } from "../../src/lab/load.ts";
import { labUnavailable } from "../../src/lab/requirements.ts";
import { until } from "../../src/lab/until.ts";
import { mixedReleases } from "../support/mixed-releases.ts";
import { ownObjects } from "../support/own-objects.ts";
import { assertReaches, type Probe, probe } from "../support/probing.ts";
import { drawsToReach } from "../support/random-spread.ts";
import { repeatedSYNs } from "../support/repeated-syns.ts";
import { type RunningTask, Swarm, weft } from "../support/swarm.ts";
import {
  assertSameTraces,
  difference,
  everythingOf,
  type Traces,
  tracesReturnTo,
} from "../support/traces.ts";
import { hasWireGuard } from "../support/wireguard.ts";

/** No update fails here, so a short monitoring time is enough. */
const WATCH = ["--update-monitor", "200ms"];

describe("services", { skip: (await labUnavailable()) ?? false }, () => {
  let swarm: Swarm;
  /** The manager and a worker, and their state before Weft. */
  const pair = () => [swarm.host(1), swarm.host(2)] as const;
  let clean: readonly Traces[];

  before(async () => {
    const mixed = await mixedReleases();
    const lab = await Lab.create({
      ...mixed,
      images: ["nginx", "busybox", "dns-cache"],
      engines: "mixed",
    });
    swarm = new Swarm(lab);
    // The Engine creates rules with its first container. They are not Weft's.
    const first = ["run", "--rm", "busybox", "true"];
    await Promise.all(pair().map((host) => host.engineOk(first)));
    clean = await Promise.all(pair().map((host) => everythingOf(host)));
    await Promise.all(lab.hosts.map((host) => host.startDaemon()));
    await swarm.form();
  });
  after(() => swarm?.[Symbol.asyncDispose]());

  describe("one of them, `web`, through its life: each test goes on where the one before ended", () => {
    test("service create waits until the tasks run, and ps, ls and inspect show them", async () => {
      const args = ["--name", "web", "--publish", "published=8080,target=80", "--replicas", "2"];
      const output = await swarm.docker("service", "create", ...args, "nginx");
      assert.match(output, /^[0-9a-z]{25}\b/);
      assert.match(output, /Service \S+ converged|verify: Service (\S+ )?converged/);
      assert.match(
        await swarm.docker("service", "ls"),
        /^[0-9a-z]{12} +web +replicated +2\/2 +nginx:latest +\*:8080->80\/tcp$/m,
      );
      const ps = await swarm.docker("service", "ps", "web");
      assert.match(ps, /^ID +NAME +IMAGE +NODE +DESIRED STATE +CURRENT STATE +ERROR +PORTS/);
      for (const slot of [1, 2]) {
        const row = `^[0-9a-z]{12} +web\\.${slot} +nginx:latest +n[123] +Running +Running .* ago`;
        assert.match(ps, new RegExp(row, "m"));
      }
      const pretty = await swarm.docker("service", "inspect", "--pretty", "web");
      for (const line of [
        /^Name:\s+web$/m,
        /^Service Mode:\s+Replicated$/m,
        /^ Replicas:\s+2$/m,
        /^ Image:\s+nginx:latest/m,
        /^ PublishedPort = 8080$/m,
        /^ {2}Protocol = tcp$/m,
        /^ {2}TargetPort = 80$/m,
        /^ {2}PublishMode = ingress$/m,
        /^Endpoint Mode:\s+vip$/m,
      ]) {
        assert.match(pretty, line);
      }
      const task = (await swarm.running("web"))[0] as RunningTask;
      const format = "{{.Name}} {{.State.Running}}";
      const name = await task.host.dockerOk(["inspect", "--format", format, task.containerID]);
      assert.equal(name.trim(), `/web.${task.json.Slot}.${task.id} true`);
    });

    test("a task that ends is replaced after Docker's delay of five seconds", async () => {
      await swarm.answering(8080);
      const [victim = assert.fail()] = await swarm.running("web");
      const killedAt = performance.now();
      await victim.host.engineOk(["kill", victim.containerID]);
      // The endpoint disappears with its container. On a busy machine the replacement may answer already.
      const isServed = async () => (await askAll()).every(({ error }) => error === undefined);
      await until(isServed, { what: "every request to be answered" });
      // The nodes learn of its end before the manager does.
      const isReplaced = async () => {
        const tasks = await swarm.running("web");
        return tasks.length === 2 && tasks.every(({ id }) => id !== victim.id);
      };
      await until(isReplaced, { what: "a replacement" });
      assert.ok(performance.now() - killedAt > 4_500, "a restart is delayed");
      const [ended] = (await swarm.tasks("web")).filter(({ ID }) => ID === victim.id);
      assert.partialDeepStrictEqual(ended, {
        DesiredState: "shutdown",
        Status: { State: "failed", Err: "task: non-zero exit (137)" },
      });
      assert.match(await swarm.ps("web"), /\\_ web\.\d .* Failed .*"task: non-zero exit \(137\)"/);
    });

    test("a rolling update replaces every task and shows its progress", async () => {
      const old = (await swarm.running("web")).map(({ id }) => id);
      const green = [...WATCH, "--env-add", "COLOUR=green"];
      await swarm.docker("service", "update", "--detach", ...green, "web");
      await updated("web");
      const tasks = await swarm.converged("web");
      assert.equal(tasks.length, 2);
      for (const { id, host, containerID } of tasks) {
        assert.ok(!old.includes(id));
        const env = await host.engineOk(["inspect", "--format", "{{.Config.Env}}", containerID]);
        assert.match(env, /COLOUR=green/);
      }
      const message = ["service", "inspect", "--format", "{{.UpdateStatus.Message}}", "web"];
      assert.equal(await swarm.docker(...message), "update completed");
    });

    test("scale changes the number of answering tasks, and no request is refused", async () => {
      await scale(3);
      await answeredByAll(await swarm.converged("web"));
      await scale(0);
      await swarm.refusing(8080);
      await scale(1);
      await answeredByAll(await swarm.converged("web"));
    });

    async function scale(replicas: number): Promise<void> {
      const output = await swarm.docker("service", "scale", "--detach", `web=${replicas}`);
      assert.match(output, new RegExp(`^web scaled to ${replicas}$`, "m"));
    }

    /** Waits until each of these tasks answers on port 8080 of every node, and no other task does. */
    async function answeredByAll(tasks: readonly RunningTask[]): Promise<void> {
      for (const { name, ip: address } of swarm.hosts) {
        const look = () => assertReaches(swarm.client(), { address, port: 8080 }, tasks);
        await until(look, { what: `${name} to forward to these tasks` });
      }
    }

    /** Sends enough requests through every host to reach each of two tasks. */
    async function askAll() {
      const probes = swarm.hosts.flatMap(({ ip: address }) =>
        Array.from(
          { length: drawsToReach(2) },
          (): Probe => ({ kind: "http", address, port: 8080 }),
        ),
      );
      return await probe(swarm.client(), probes);
    }
  });

  describe("published ports", () => {
    /** The hosts' state with only the service `web`. */
    let alone: readonly Traces[];
    const own = ownObjects(afterEach, () => swarm);
    before(async () => {
      alone = await swarm.tracesAtRest();
    });

    test("every form of --publish is shown as written, listed, and answered on every node for its protocol only", async () => {
      const forms = [
        ...["--publish", "published=5301,target=53"],
        ...["-p", "5303:53"],
        ...["--publish", "published=5305,target=53,protocol=udp"],
        ...["-p", "5307:53/udp"],
        ...["--publish", "published=5309,target=53"],
        ...["--publish", "published=5309,target=53,protocol=udp"],
        ...["-p", "53:53", "-p", "53:53/udp"],
        ...["-p", "5311-5313:52-54/udp"],
      ];
      const dns = own.name("dns");
      await swarm.create(dns, ...forms, "dns-cache");
      const port = (protocol: string, published: number, target = 53) =>
        `{"Protocol":"${protocol}","TargetPort":${target},"PublishedPort":${published},"PublishMode":"ingress"}`;
      const ports = [
        ...[port("tcp", 5301), port("tcp", 5303), port("udp", 5305), port("udp", 5307)],
        ...[port("tcp", 5309), port("udp", 5309), port("tcp", 53), port("udp", 53)],
        ...[port("udp", 5311, 52), port("udp", 5312, 53), port("udp", 5313, 54)],
      ];
      // The CLI sends the ports of a range in any order.
      const read = (await swarm.ports(dns)).slice(1, -1).split(/(?<=\}),/);
      assert.deepEqual(read.toSorted(), ports.toSorted());
      const listed = [53, 5301, 5303, 5309].map((published) => `*:${published}->53/tcp`);
      listed.push(...[53, 5305, 5307, 5309].map((published) => `*:${published}->53/udp`));
      listed.push("*:5311-5313->52-54/udp");
      await portsAreListed(dns, listed.join(", "));
      await answered("dns-tcp", 53, 5301, 5303, 5309);
      await answered("dns", 53, 5305, 5307, 5309, 5312);
      await refused("dns-tcp", 5305, 5307);
      await refused("dns", 5301, 5303);
    });

    test("updates add and remove ports, single ones and ranges, without restarting a task", async () => {
      const [name, port] = [own.name("ports"), own.port(7)];
      const [range, pairs] = [port + 1, port + 4];
      const tasks = await swarm.create(name, "-p", `${port}:80`, "--replicas", "2", "nginx");
      const [before, traces] = [tasks.map(({ id }) => id), await swarm.tracesAtRest()];
      const update = (...args: string[]) =>
        swarm.docker("service", "update", "--detach", ...args, name);
      const [toOne, toEach] = [`${range}-${range + 2}`, `${pairs}-${pairs + 2}`];
      await update("--publish-add", `${toOne}:80`, "--publish-add", `${toEach}:79-81`);
      await portsAreListed(name, `*:${port}-${range + 2}->80/tcp, *:${toEach}->79-81/tcp`);
      // The task listens only on port 80. Each port of a range leads to its own target port.
      await answered("http", port, range, range + 1, range + 2, pairs + 1);
      await refused("http", pairs, pairs + 2);
      // The CLI removes by target port, whatever the published port is.
      await update("--publish-rm", "79-81");
      for (const removed of [port, range + 1, pairs + 1]) await swarm.refusing(removed);
      assert.equal(await swarm.ports(name), "null");

      await update("--publish-add", "target=80");
      const assigned = await swarm.assignedPort(name);
      assert.ok(assigned >= 30_000 && assigned <= 32_767, `${assigned}`);
      await portsAreListed(name, `*:${assigned}->80/tcp`);
      await swarm.answering(assigned);
      await update("--publish-rm", "80", "--publish-add", `${port}:80`);
      await swarm.refusing(assigned);
      await swarm.answering(port);
      assert.deepEqual(
        (await swarm.running(name)).map(({ id }) => id),
        before,
      );
      for (const [index, host] of swarm.hosts.entries())
        await tracesReturnTo(host, traces[index] ?? {});
    });

    test("a port changes to host mode and back, and no node refuses it meanwhile", async () => {
      const [name, port] = [own.name("all"), own.port()];
      const where = ["--mode", "global", "--constraint", "node.role==worker"];
      await swarm.create(name, "-p", `${port}:80`, ...where, ...WATCH, "nginx");
      const hosts = [swarm.host(2), swarm.host(3)];
      const urls = hosts.map(({ ip }) => `http://${ip}:${port}/`);
      await using load = await startLoad(swarm.client(), { urls, pauseMs: 50 });
      const before = await repeatedSYNs(swarm.client());
      const goOver = async (from: string, to: string) => {
        const inMode = (mode: string) => `published=${port},target=80,mode=${mode}`;
        const publish = ["--publish-rm", inMode(from), "--publish-add", inMode(to)];
        await swarm.docker("service", "update", "--detach", ...publish, name);
        await updated(name);
        await load.more(100);
      };
      await goOver("ingress", "host");
      for (const task of await swarm.converged(name)) await answersItself(task, port);
      await swarm.refusing(port, [swarm.manager]);
      assert.match(await swarm.ps(name), new RegExp(`n2 .*Running .*\\*:${port}->80/tcp`));
      assert.doesNotMatch(await swarm.docker("service", "ls"), new RegExp(`${name} .*${port}`));
      await goOver("host", "ingress");
      await swarm.answering(port);
      const failed = load.incidents().filter(({ error }) => error !== undefined);
      assert.deepEqual(failed, []);
      assert.equal(await repeatedSYNs(swarm.client()), before, "no connection waited");
    });

    test("in host mode without a published port, each task gets a high one of its own", async () => {
      const publish = ["--publish", "target=80,mode=host", "--constraint", "node.hostname==n2"];
      const tasks = await swarm.create(own.name("random"), "--replicas", "2", ...publish, "nginx");
      const ports = tasks.map(({ json }) => json.Status.PortStatus?.Ports?.[0]?.PublishedPort ?? 0);
      assert.equal(new Set(ports).size, 2, ports.join());
      for (const [index, task] of tasks.entries()) {
        const port = ports[index] as number;
        assert.ok(port >= 30_000, `${port}`);
        await answersItself(task, port);
        await swarm.refusing(port, [swarm.host(1), swarm.host(3)]);
      }
    });

    test("service rm has left nothing of these services on any host", async () => {
      // Nodes announce the address of Docker's bridge while it has containers, such as those in host mode.
      for (const [index, host] of swarm.hosts.entries())
        await tracesReturnTo(host, alone[index] ?? {});
    });

    /** Waits for the PORTS column of `service ls`, which the allocator writes after an update. */
    async function portsAreListed(service: string, ports: string): Promise<void> {
      const list = ["service", "ls", "--filter", `name=${service}`, "--format", "{{.Ports}}"];
      const isListed = async () => {
        assert.equal(await swarm.docker(...list), ports);
        return true;
      };
      await until(isListed, { what: `the ports of ${service}` });
    }

    /**
     * Sends a request to each of these ports on every node. Returns the error, or undefined if all answered.
     */
    async function ask(kind: Probe["kind"], ports: readonly number[]) {
      const probes = swarm.hosts.flatMap(({ ip: address }) =>
        ports.map((port) => ({ kind, address, port })),
      );
      return (await probe(swarm.client(), probes)).map(({ error }) => error);
    }

    async function answered(kind: Probe["kind"], ...ports: readonly number[]): Promise<void> {
      const look = async () => (await ask(kind, ports)).every((error) => error === undefined);
      await until(look, { what: `${kind} to be answered on ${ports.join()} of every node` });
    }

    async function refused(kind: Probe["kind"], ...ports: readonly number[]): Promise<void> {
      assert.deepEqual([...new Set(await ask(kind, ports))], ["ECONNREFUSED"]);
    }

    async function answersItself({ host, containerID }: RunningTask, port: number): Promise<void> {
      const look = async () => {
        const [result] = await probe(swarm.client(), [{ kind: "http", address: host.ip, port }]);
        return result?.task === containerID.slice(0, 12) && result.client === swarm.client().ip;
      };
      await until(look, { what: `${host.name}:${port} to be answered by its own task` });
    }
  });

  describe("placement and task errors", () => {
    const own = ownObjects(afterEach, () => swarm);

    test("a task that cannot start or be placed shows the reason, and a label that is set later places it", async () => {
      const [bad, huge, picky] = [own.name("bad"), own.name("huge"), own.name("picky")];
      const create = ["service", "create", "--detach", "--name"];
      await swarm.docker(...create, bad, "nosuch:image");
      await swarm.docker(...create, huge, "--reserve-memory", "1T", "nginx");
      await swarm.docker(...create, picky, "--constraint", "node.labels.disk==ssd", "nginx");
      for (const [service, state, reason] of [
        [huge, "pending", "no suitable node (insufficient resources on 3 nodes)"],
        [picky, "pending", "no suitable node (scheduling constraints not satisfied on 3 nodes)"],
        [bad, "rejected", "No such image: nosuch:image"],
      ] as const) {
        const says = async () => {
          const tasks = await swarm.tasks(service);
          return tasks.some(
            ({ Status }) => Status.State === state && Status.Err?.startsWith(reason),
          );
        };
        await until(says, { what: `${service} to be ${state}: ${reason}` });
        assert.ok((await swarm.ps(service)).includes(`"${reason}`));
      }
      assert.match(
        await swarm.docker("service", "ls"),
        new RegExp(` ${bad} +replicated +0/1 +nosuch:image`),
      );
      await swarm.docker("node", "update", "--label-add", "disk=ssd", "n3");
      own.defer(() => swarm.docker("node", "update", "--label-rm", "disk", "n3"));
      assert.deepEqual(namesOf(await swarm.converged(picky)), ["n3"]);
    });

    test("a task of an encrypted network runs only where the kernel can encrypt", async () => {
      const [safe, network] = [own.name("safe"), own.name("private")];
      await swarm.docker("network", "create", "-d", "overlay", "--opt", "encrypted", network);
      await swarm.docker(
        "service",
        "create",
        "--detach",
        "--name",
        safe,
        "--network",
        network,
        "nginx",
      );
      if (await hasWireGuard()) {
        await swarm.converged(safe);
      } else {
        const reason =
          "no suitable node (no encryption on 3 nodes: n1 has no WireGuard in its kernel, ";
        const isNamed = async () => (await swarm.ps(safe)).includes(reason);
        await until(isNamed, { what: `${safe} to be refused: ${reason}` });
      }
    });

    test("a global service has a task on each matching node, and its logs come from all of them", async () => {
      const talk = own.name("talk");
      const script = 'echo "hello from $(hostname)"; echo "to stderr" >&2; exec sleep 100000';
      const args = ["--mode", "global", "--stop-signal", "SIGKILL", "busybox", "sh", "-c", script];
      const tasks = await swarm.create(talk, ...args);
      assert.deepEqual(namesOf(tasks), ["n1", "n2", "n3"]);
      assert.match(
        await swarm.docker("service", "ls"),
        new RegExp(` ${talk} +global +3/3 +busybox`),
      );

      const raw = ["service", "logs", "--raw", talk];
      const hellos = tasks.map(({ containerID }) => `hello from ${containerID.slice(0, 12)}`);
      const isComplete = async () => {
        const { stdout, stderr } = await swarm.manager.docker(raw);
        assert.deepEqual(stdout.trim().split("\n").sort(), hellos.toSorted());
        return stderr === "to stderr\n".repeat(3);
      };
      await until(isComplete, { what: "both lines from every task" });
      const { stderr, stdout } = await swarm.manager.docker(["service", "logs", talk]);
      for (const host of ["n1", "n2", "n3"]) {
        assert.match(stdout, new RegExp(`^${talk}\\.0\\.[0-9a-z]+@${host} +\\| hello from `, "m"));
      }
      assert.equal(stderr.match(/\| to stderr$/gm)?.length, 3);
      const tail = await swarm.manager.docker(["service", "logs", "--tail", "1", "--raw", talk]);
      assert.equal((tail.stdout + tail.stderr).trim().split("\n").length, 3);
      const [one] = tasks as [RunningTask];
      assert.equal(await swarm.docker("service", "logs", "--raw", one.id), hellos[0]);

      const follow = ["docker", "-H", "unix:///run/weft.sock", "service", "logs", "-f", talk];
      const follower = await swarm.manager.spawn(follow, { name: "follower" });
      const later = ["sh", "-c", "echo it goes on > /proc/1/fd/1"];
      await one.host.engineOk(["exec", one.containerID, ...later]);
      await until(() => follower.output().includes("| it goes on"), { what: "the line" });
      await follower.end("SIGTERM");

      const workers = ["--constraint-add", "node.role==worker"];
      await swarm.docker("service", "update", "--detach", ...workers, talk);
      await until(async () => namesOf(await swarm.running(talk)).join() === "n2,n3", {
        what: "the tasks to be on the workers",
      });
    });

    test("a job runs to its end, shows its progress, and runs again with --force", async () => {
      const sums = own.name("sums");
      const create = ["service", "create", "--no-resolve-image", "--name", sums];
      const mode = ["--mode", "replicated-job", "--replicas", "2"];
      assert.match(await swarm.docker(...create, ...mode, "busybox", "true"), /job complete/);
      const output = await swarm.docker("service", "update", "--force", sums);
      assert.match(output, /job complete/);
      const ended = (await swarm.tasks(sums)).map(({ Status }) => Status.State);
      assert.deepEqual(ended, Array(4).fill("complete"));
    });
  });

  test("weft reset --force removes every trace of Weft from a host", async () => {
    const [manager, worker] = pair();
    await swarm.docker(
      ...["service", "update", "--detach", ...WATCH, "--publish-add", "53:53/udp"],
      ...["--publish-add", "published=81,target=80,mode=host"],
      ...["--constraint-add", `node.hostname==${worker.name}`, "web"],
    );
    await updated("web");
    const there = difference(clean[1] ?? {}, await everythingOf(worker));
    for (const what of ["rules", "links", "listeners", "containers", "networks", "files"])
      assert.ok(there[what], `Weft is visible in the ${what} of ${worker.name}`);
    const unforced = await weft(worker, "reset");
    assert.notEqual(unforced.code, 0);
    assert.match(unforced.stderr, /--force/);
    await swarm.answering(8080);

    const reset = async (host: Host) => {
      const { code, stdout, stderr } = await weft(host, "reset", "--force");
      assert.equal(code, 0, stderr);
      return stdout;
    };
    const [task] = await swarm.running("web");
    const exitCode = worker.engineOk(["wait", task?.containerID ?? ""]);
    for (const [index, host] of pair().entries()) {
      await host.stopDaemon();
      await reset(host);
      assertSameTraces(host, clean[index] ?? {}, await everythingOf(host));
    }
    assert.equal((await exitCode).trim(), "0", "the task ends by its stop signal");
    // The second reset finds nothing to do.
    assert.doesNotMatch(await reset(manager), /docker-socket/);
    await worker.startDaemon();
    await weft(worker, "docker-socket", "cluster");
    await worker.stopDaemon();
    assert.match(await reset(worker), /start it and run 'weft docker-socket cluster'/);

    // Weft can be started again on a host after a reset.
    await manager.startDaemon();
    await swarm.docker("swarm", "init");
    await swarm.create("web", "-p", "8080:80", "nginx");
    await swarm.answering(8080, [manager]);
  });

  async function updated(service: string): Promise<void> {
    const isOver = async () => {
      const { UpdateStatus } = (await swarm.api(`/services/${service}`)) as {
        readonly UpdateStatus?: { readonly State: string };
      };
      return UpdateStatus?.State === "completed";
    };
    await until(isOver, {
      what: `the update of ${service} to be completed`,
    });
  }
});

/** Host names, sorted. */
function namesOf(tasks: readonly RunningTask[]): string[] {
  return tasks.map(({ host }) => host.name).sort();
}
