/** `docker exec`, `logs`, `cp`, `top`, `stats` and `inspect` for tasks on other nodes, `weft stats` and `weft run`. */

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { after, before, describe, it } from "node:test";
import type { StatsAnswer } from "../../../src/daemon/api/weft/reports/stats-answer.ts";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import type { Host } from "../../../src/lab/host.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { type RunningTask, Swarm, weft } from "../../support/swarm.ts";
import { leaderOf, runCases } from "./run-cases.ts";

const ON_N3 = ["--constraint", "node.hostname==n3"];
const SHELL = ["--stop-signal", "SIGKILL", "busybox", "sh", "-c"];
const LOGGING = [...SHELL, "echo out; echo err >&2; exec sleep 100000"];

describe("any task, from a manager", { skip: (await labUnavailable()) ?? false }, () => {
  let swarm: Swarm;
  /** A manager that does not lead. Its Engine is newer than the worker's. */
  let follower: Host;
  let web: RunningTask;

  const docker = (...args: readonly string[]) => follower.dockerOk(args);
  const refused = async (host: Host, ...args: readonly string[]) => {
    const { code, stderr } = await host.docker(args);
    assert.notEqual(code, 0);
    return stderr;
  };
  const sh = (script: string) =>
    follower.exec(["sh", "-c", script], { env: { DOCKER_HOST: "unix:///run/weft.sock" } });

  before(async () => {
    const releases = ["bookworm", "trixie", "bookworm"] as const;
    swarm = await Swarm.create({ hosts: 3, clients: 0, images: ["busybox"], releases });
    follower = swarm.host(2);
    await swarm.docker("node", "promote", "n2");
    const [task] = await swarm.create("web", ...ON_N3, "--limit-memory", "64M", ...LOGGING);
    assert.ok(task);
    web = task;
    await until(async () => (await follower.docker(["top", "web.1"])).code === 0, {
      what: "n2 to reach tasks",
      timeoutMs: 120_000,
    });
  });
  after(() => swarm?.[Symbol.asyncDispose]());

  it("every name of a task reaches it, on both managers", async () => {
    const names = ["web", "web.1", `web.1.${web.id}`, web.id, web.id.slice(0, 12), web.containerID];
    for (const host of [swarm.manager, follower]) {
      for (const name of names) {
        const hostname = await host.dockerOk(["exec", name, "hostname"]);
        assert.equal(hostname.trim(), web.containerID.slice(0, 12), name);
        const { stdout, stderr } = await host.docker(["logs", name]);
        assert.deepEqual([stdout, stderr], ["out\n", "err\n"], name);
      }
    }
  });

  it("exec keeps its options, its input's end and its exit code", async () => {
    const options = ["-i", "-u", "7", "-w", "/bin", "-e", "KEY=hidden"];
    const script = "wc -c; id -u; pwd; echo $KEY >&2; exit 42";
    const result = await follower.docker(["exec", ...options, "web", "sh", "-c", script], {
      stdin: Buffer.alloc(3_000_000),
    });
    assert.deepEqual(result, { code: 42, stdout: "3000000\n7\n/bin\n", stderr: "hidden\n" });
    assert.match(
      follower.daemonLog(),
      /exec in a task.*client="uid 0, pid \d+" service=web task=web\.1\.\w+ node=n3 program=sh\n/,
    );
    assert.doesNotMatch(follower.daemonLog(), /hidden|wc -c/);
    await docker("exec", "-d", "web.1", "touch", "/detached");
    await until(
      async () => (await follower.docker(["exec", "web", "ls", "/detached"])).code === 0,
      {
        what: "the detached command",
      },
    );
  });

  it("a terminal has the client's size", async () => {
    const inTask = `until stty size | grep '31 97'; do sleep 0.1; done 2>/dev/null; exit 3`;
    const { code, stdout } = await follower.exec(
      [
        "script",
        "-qec",
        `stty rows 31 cols 97; docker exec -it web.1 sh -c "${inTask}"`,
        "/dev/null",
      ],
      { env: { DOCKER_HOST: "unix:///run/weft.sock" } },
    );
    assert.match(stdout, /31 97/);
    assert.equal(code, 3);
  });

  it("a command that leaves its input unread has its output and its exit code", async () => {
    const result = await sh("yes | docker exec -i web.1 sh -c 'head -n 1; exit 5'");
    assert.deepEqual([result.code, result.stdout], [5, "y\n"]);
  });

  it("a slow reader gets the whole output of a command that leaves its input unread", async () => {
    const dump = "dd if=/dev/zero bs=1000000 count=5";
    const result = await sh(`yes | docker exec -i web.1 ${dump} | dd bs=16 | wc -c`);
    assert.equal(result.stdout.trim(), "5000000");
  });

  it("cp copies both ways", async () => {
    const { code, stderr } = await sh(
      "cd /tmp && head -c 20000000 /dev/urandom >a && docker cp a web:/ && docker cp web.1:/a b && cmp a b",
    );
    assert.equal(code, 0, stderr);
    assert.match((await sh("docker cp /tmp/a web:/no/such/")).stderr, /no such directory/);
  });

  it("top, stats and inspect describe the container", async () => {
    assert.match(await docker("top", "web"), /sleep 100000/);
    const memory = await docker("stats", "--no-stream", "--format", "{{.MemUsage}}", "web.1");
    assert.match(memory, /iB \/ 64MiB/);
    assert.equal((await docker("inspect", "-f", "{{.Id}}", "web.1")).trim(), web.containerID);
    assert.equal(await docker("ps", "-q"), "");
  });

  it("inspect of a service or a task keeps their fields", async () => {
    for (const [type, name, format] of [
      ["service", "web", "{{.ID}} {{.Spec.Name}} {{if .UpdateStatus}}x{{end}} {{.Version.Index}}"],
      ["task", web.id, "{{.ID}} {{.NodeID}} {{.Status.Err}} {{.Status.ContainerStatus.PID}}"],
    ] as const) {
      const alone = await docker("inspect", "--type", type, "-f", format, name);
      assert.equal(await docker("inspect", "-f", format, name), alone);
    }
    await docker("volume", "create", "web");
    assert.equal(await docker("inspect", "-f", "{{.Driver}}", "web"), "local\n");
    assert.match(await refused(follower, "exec", "web", "true"), /a service and of a volume/);
    await docker("volume", "rm", "web");
  });

  it("a local container comes first, and a worker relays nothing", async () => {
    await docker("run", "--name", "web.1", "busybox", "echo", "local");
    assert.equal(await docker("logs", "web.1"), "local\n");
    await docker("rm", "web.1");
    for (const command of ["rm", "stop", "kill"]) {
      assert.match(await refused(follower, command, "web.1"), /No such container: web\.1/);
    }
    assert.match(await refused(swarm.host(3), "logs", "web.1"), /No such container: web\.1/);
  });

  it("tasks of global services and ended tasks have logs and files", async () => {
    await swarm.create("each", "--mode", "global", ...ON_N3, ...LOGGING);
    assert.equal(await docker("logs", `each.${web.json.NodeID}`), "out\n");
    const once = ["--detach", "--no-resolve-image", "--restart-condition", "none", ...ON_N3];
    await swarm.docker(
      "service",
      "create",
      "--name",
      "once",
      ...once,
      ...SHELL,
      "echo x | tee /f; exit 1",
    );
    await until(async () => (await docker("service", "ps", "once")).includes("Failed"), {
      what: "the task to end",
    });
    assert.equal(await docker("logs", "once.1"), "x\n");
    assert.equal((await sh("docker cp once.1:/f - | tar -xO")).stdout, "x\n");
    assert.equal(await docker("inspect", "-f", "{{.State.ExitCode}}", "once.1"), "1\n");
    assert.match(await refused(follower, "top", "once"), /service once has no ready task/);
  });

  it("weft stats shows a busy task, also on a worker", async () => {
    await docker("exec", "-d", "web", "sh", "-c", "while [ ! -e /stop ]; do :; done");
    const isBusy = async () => {
      const { stdout } = await weft(swarm.host(3), "stats", "web", "--format", "json");
      const [task] = (JSON.parse(stdout) as StatsAnswer).Tasks;
      return (task?.CPUPercent ?? 0) > 1;
    };
    await until(isBusy, { what: "the task's CPU time" });
    await docker("exec", "web", "touch", "/stop");
    const { stdout } = await weft(follower, "stats", "--by", "task");
    assert.match(stdout, /^web\.1 +n3 +[\d.]+% +[\d.]+[KM]iB \/ 64MiB +0$/m);
  });

  describe("weft run", () => runCases(() => swarm));

  it("weft logs follows a log through a restart of the leader, and fails for one that cannot be read", async () => {
    const count = "i=0; while :; do echo $((i += 1)); sleep 0.1; done";
    await swarm.create("count", ...ON_N3, "--log-driver", "local", ...SHELL, count);
    const client = await follower.spawn([`${REPOSITORY}/bin/weft`, "logs", "--follow", "count"]);
    const numbers = () => Array.from(client.output().matchAll(/\| (\d+)\n/g), ([, n]) => Number(n));
    const moreThan = (least: number) =>
      until(() => numbers().length > least, { what: "further lines", timeoutMs: 120_000 });
    await moreThan(20);
    await (await leaderOf(swarm)).restartDaemon();
    await moreThan(numbers().length + 20);
    await client.end();
    assert.deepEqual(
      numbers(),
      numbers().map((_, at) => at + 1),
    );
    await swarm.allReady();
    await swarm.create("mute", ...ON_N3, "--log-driver", "none", ...LOGGING);
    const { code, stdout, stderr } = await weft(follower, "logs", "mute");
    assert.deepEqual([code, stdout], [1, ""]);
    assert.match(stderr, /mute\.1@n3: .*does not support reading/);
    await swarm.remove("count", "mute");
  });

  it("a dump fails on both managers when the task's daemon ends, and so does the next exec", async () => {
    const reader = "(head -c 5000000 >/dev/null; touch /run/dumps; cat >/dev/null)";
    const managers = [swarm.manager, follower];
    const dumps = managers.map((host) =>
      host.exec(["bash", "-o", "pipefail", "-c", `docker exec web.1 cat /dev/zero | ${reader}`], {
        env: { DOCKER_HOST: "unix:///run/weft.sock" },
      }),
    );
    await until(() => managers.every((host) => existsSync(host.path("/run/dumps"))), {
      what: "the dumps to run",
    });
    await swarm.host(3).killDaemon();
    for (const { code, stderr } of await Promise.all(dumps)) {
      assert.notEqual(code, 0);
      assert.match(stderr, /node n3 has lost its connection.*may be incomplete/);
    }
    assert.match(
      await refused(follower, "exec", "web.1", "true"),
      /node n3 (has no session|is down)/,
    );
    assert.equal(await docker("inspect", "-f", "{{.ID}}", web.id), `${web.id}\n`);
  });
});
