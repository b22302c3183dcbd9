/** The cases of `weft run` in any-task.test.ts. The client calls a manager that does not lead, and the tasks run on n3. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { before, it } from "node:test";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import type { Host } from "../../../src/lab/host.ts";
import { until } from "../../../src/lab/until.ts";
import { type Swarm, weft } from "../../support/swarm.ts";

const WEFT = `${REPOSITORY}/bin/weft`;
const ON_N3 = ["--constraint", "node.hostname==n3"];
const SERVER = ["--init", "busybox", "httpd", "-f"];
const WAIT = { timeoutMs: 120_000 };

export async function leaderOf(swarm: Swarm): Promise<Host> {
  const isFirst = await swarm.docker("node", "inspect", "-f", "{{.ManagerStatus.Leader}}", "n1");
  return swarm.host(isFirst === "true" ? 1 : 2);
}

export function runCases(cluster: () => Swarm): void {
  const run = (...words: readonly string[]) => weft(cluster().host(2), "run", ...words);
  const sh = (script: string) =>
    cluster()
      .host(2)
      .exec(["bash", "-o", "pipefail", "-c", `weft() { ${WEFT} "$@"; }; ${script}`]);
  const containers = async () =>
    (await cluster().host(3).engineOk(["ps", "-aq", "--filter", "name=-run-"])).trim();
  const nothingLeft = () =>
    until(async () => (await containers()) === "", { what: "the container's removal", ...WAIT });
  /** Resolves when the script has printed "up". */
  async function started(service: string, script: string) {
    const client = await cluster().host(2).spawn([WEFT, "run", service, "sh", "-c", script]);
    await until(() => /^up$/m.test(client.output()), { what: "the command's start", ...WAIT });
    return client;
  }
  const TRAPS = "trap 'echo got INT; exit 9' INT; echo up; while sleep 0.1; do :; done";

  before(async () => {
    const swarm = cluster();
    await swarm.docker("network", "create", "--driver", "overlay", "inner");
    await swarm.manager.dockerOk(["secret", "create", "key", "-"], { stdin: "hidden" });
    await swarm.create(
      "app",
      ...ON_N3,
      ...["--network", "name=inner,alias=other", "--hostname", "own", "--publish", "8099:80"],
      ...["--secret", "key", "--env", "WHO={{.Service.Name}}.{{.Task.Slot}}"],
      ...["--mount", "src=files{{.Task.Slot}},dst=/data", "--label", "weft.volumes=stay"],
      ...["--health-cmd", "test -e /data", "--health-interval", "1s", ...SERVER],
    );
    await swarm.docker("exec", "app", "sh", "-c", "echo kept > /data/row");
    await swarm.docker("service", "update", "-d", "--constraint-rm", "node.hostname==n3", "app");
  });

  it("has the service's variables, secrets and files, and passes on options and the status", async () => {
    const script = 'cat /data/row /run/secrets/key; echo " $WHO $MORE $1" >&2; exit 42';
    assert.deepEqual(await run("-e", "MORE=x", "app", "sh", "-c", script, "sh", "--help"), {
      code: 42,
      stdout: "kept\nhidden",
      stderr: " app.1 x --help\n",
    });
    await nothingLeft();
    const log = cluster().host(2).daemonLog();
    assert.match(log, /change.*request="POST \/weft\/runs service=app".*object="service app"/);
    assert.doesNotMatch(log + cluster().manager.daemonLog(), /MORE|\/data\/row/);
  });

  it("passes on all input and output, also to a slow reader", async () => {
    assert.equal((await sh("head -c 3000000 /dev/zero | weft run app wc -c")).stdout, "3000000\n");
    const dump = "sh -c 'dd if=/dev/zero bs=1000000 count=5; exit 3'";
    const { code, stdout } = await sh(`weft run app ${dump} < /dev/zero | dd bs=16 | wc -c`);
    assert.deepEqual([code, stdout], [3, "5000000\n"]);
  });

  it("has a terminal that follows the client's size", async () => {
    const size = (text: string) => `until stty size | grep '${text}'; do sleep 0.1; done`;
    const inTask = `${size("31 97")}; ${size("40 120")}; exit 3`;
    const resize =
      "until sed 1d /run/typed | grep -q '31 97'; do sleep 0.1; done; stty rows 40 cols 120";
    const typed = `stty rows 31 cols 97; (${resize}) </dev/tty & ${WEFT} run app sh -c "${inTask}"`;
    const { code, stdout } = await cluster().host(2).exec(["script", "-qfec", typed, "/run/typed"]);
    assert.match(stdout, /^40 120\r$/m);
    assert.equal(code, 3);
  });

  it("names a missing program, an unknown service and a drained node", async () => {
    const missing = await run("--entrypoint", "nothing", "app", "x");
    assert.equal(missing.code, 127);
    assert.match(missing.stderr, /nothing/);
    assert.match((await run("apq", "true")).stderr, /service apq not found/);
    await cluster().docker("node", "update", "--availability", "pause", "n3");
    const refused = await run("app", "true");
    await cluster().docker("node", "update", "--availability", "active", "n3");
    assert.equal(refused.code, 125);
    assert.match(refused.stderr, /node with its data cannot.*\n +n3: its availability is pause/);
  });

  it("gets no clients, is no replica, and gets Ctrl-C", async () => {
    const swarm = cluster();
    await swarm.converged("app");
    const client = await started("app", `nslookup -type=a app; ${TRAPS}`);
    await swarm.meshApplied();
    const own = await swarm.docker("exec", "app", "hostname", "-i");
    assert.match(client.output(), /Name:\s+app\nAddress: 10\./);
    for (const name of ["tasks.app", "own", "tasks.other"]) {
      const { stdout } = await swarm.manager.docker(["exec", "app", "nslookup", "-type=a", name]);
      for (const [, address = ""] of stdout.matchAll(/^Address: (10\.\S+)$/gm))
        assert.ok(
          own.split(" ").includes(address),
          `${name} has ${address}, and the replica ${own}`,
        );
    }
    assert.doesNotMatch((await weft(swarm.manager, "mesh")).stdout, /-run-/);
    assert.match(await swarm.docker("service", "ls", "--filter", "name=app"), / 1\/1 /);
    assert.equal((await weft(swarm.manager, "why", "app")).code, 0);
    assert.equal(await client.end("SIGINT"), 9);
    assert.match(client.output(), /got INT/);
  });

  it("outlasts a cut of its node that ends the node's session", async () => {
    const home = cluster().host(3);
    const losses = () => home.daemonLog().split("session lost").length;
    const client = await started(
      "app",
      "echo up; until [ -e /go ]; do sleep 0.1; done; echo done; exit 4",
    );
    const before = losses();
    await home.cut();
    try {
      await until(() => losses() > before, { what: "the session's end", ...WAIT });
      await home.engineOk(["exec", await containers(), "touch", "/go"]);
    } finally {
      await home.reconnect();
    }
    assert.deepEqual([await client.exited, client.output()], [4, "up\ndone\n"]);
    await cluster().allReady();
    await nothingLeft();
  });

  it("leaves nothing after a killed client, and after a restart of the leader", async () => {
    await (await started("app", TRAPS)).end("SIGKILL");
    await nothingLeft();
    const client = await started("app", TRAPS);
    await (await leaderOf(cluster())).restartDaemon("SIGKILL");
    assert.equal(await client.exited, 125);
    assert.match(client.output(), /may be incomplete/);
    await nothingLeft();
    await cluster().allReady();
  });

  it("restores the files for which a service waits, and that starts only afterwards", async () => {
    const swarm = cluster();
    const home = swarm.host(3);
    const why = () => weft(swarm.manager, "why", "app");
    await swarm.docker("service", "scale", "--detach", "app=0");
    await until(async () => (await home.engineOk(["ps", "-qf", "name=app"])) === "", {
      what: "the stop",
      ...WAIT,
    });
    assert.equal((await run("app", "cat", "/data/row")).stdout, "kept\n");
    await nothingLeft();
    await home.execOk([
      "sh",
      "-ec",
      `export DOCKER_HOST=unix:///run/weft.sock; docker ps -aqf volume=files1 | xargs -r docker rm; docker volume rm files1`,
    ]);
    await until(async () => /missing/.test((await weft(swarm.manager, "volume", "ls")).stdout), {
      what: "the loss",
      ...WAIT,
    });
    await swarm.docker("service", "scale", "--detach", "app=1");
    assert.match((await run("app", "true")).stderr, /volume files1 has lost its files on n3/);
    assert.equal((await why()).code, 1);
    const script = "echo first > /data/row; echo up; until [ -e /go ]; do sleep 0.1; done";
    const client = await started("app", `${script}; echo second >> /data/row`);
    await until(async () => /'weft run' is restoring volume files1/.test(await swarm.ps("app")), {
      what: "the replica's wait",
      ...WAIT,
    });
    await home.engineOk(["exec", await containers(), "touch", "/go"]);
    assert.equal(await client.exited, 0);
    await swarm.converged("app");
    assert.equal(await swarm.docker("exec", "app", "cat", "/data/row"), "first\nsecond");
    await until(async () => (await why()).code === 0, { what: "weft why to pass", ...WAIT });
  });

  it("runs for a job and for an app that crashes", async () => {
    const create = ["service", "create", "--detach", "--no-resolve-image", ...ON_N3, "--name"];
    await cluster().docker(...create, "job", "--mode", "replicated-job", "busybox", "true");
    await cluster().docker(...create, "crash", "busybox", "false");
    for (const name of ["job", "crash"])
      assert.deepEqual(await run(name, "echo", name), { code: 0, stdout: `${name}\n`, stderr: "" });
    await cluster().remove("job", "crash");
  });

  it("fails when the task's daemon restarts, although the command then succeeds", async () => {
    const reader = "(head -c 1 >/dev/null; touch /run/reads; cat)";
    const client = sh(`weft run app sh -c 'echo; cat' < <(exec sleep 60 2>&-) | ${reader}`);
    await until(() => existsSync(cluster().host(2).path("/run/reads")), {
      what: "the output",
      ...WAIT,
    });
    await cluster().host(3).restartDaemon("SIGKILL");
    const { code, stderr } = await client;
    assert.equal(code, 125);
    assert.match(stderr, /n3 has lost its connection.*may be incomplete/);
    await nothingLeft();
    await cluster().allReady();
    await cluster().remove("app");
  });
}
