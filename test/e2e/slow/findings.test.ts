/** What a node finds out about its tasks from a real Engine and kernel, as `weft why` shows it. */

import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import type { WhyCause } from "../../../src/daemon/api/weft/reports/why-answer.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { Swarm, weft } from "../../support/swarm.ts";
import { ask, follow, shell as inShell, PATIENTLY, recover } from "../../support/why/advice.ts";
import { ROUTE_MISTAKES } from "../../support/why/mistakes.ts";

const shell = (script: string) => ["--stop-signal", "SIGKILL", "busybox", "sh", "-c", script];
const serve = (address: string) =>
  `mkdir -p /w; echo hi >/w/index.html; httpd -fh /w -p ${address}`;
const check = (command: string) => ["--health-cmd", command, "--health-interval", "1s"];
const bind = (source: string) => ["--mount", `type=bind,source=${source},target=/mnt`];
const LIMIT = ["--limit-memory", "16M"];

/** A service's options, and a part of what `weft why` says about it. */
const FAULTS: Readonly<Record<string, readonly [readonly string[], RegExp]>> = {
  "host-mode": [["-p", "mode=host,published=8083,target=81", "nginx"], /listens on 81\/tcp/],
  loopback: [["-p", "8084:80", ...check("true"), ...shell(serve("127.0.0.1:80"))], /127\.0\.0\.1/],
  "hungry-child": [[...LIMIT, ...shell("tail /dev/zero; sleep 100000")], /memory limit/],
  sick: [[...check("echo db is away; exit 1"), ...shell("sleep 100000")], /db is away/],
  "never-healthy": [
    [...check("echo not yet; exit 1"), "--health-retries", "1000", ...shell("sleep 100000")],
    /not yet/,
  ],
  loud: [
    ["--secret", "password", ...shell('echo "bad login $(cat /run/secrets/password)"; exit 3')],
    /bad login \*\*\*\n/,
  ],
  "no-command": [["busybox", "/nowhere"], /Correct the command/],
  "no-device": [[...bind("/dev/nowhere"), "busybox"], /the nodes with the device/],
  unlogged: [["--log-driver", "none", ...shell("exit 3")], /\b3\b/],
};

describe("a node's findings", { skip: (await labUnavailable()) ?? false }, () => {
  let swarm: Swarm;
  const why = (name: string) => weft(swarm.manager, "why", name);
  const create = (name: string, args: readonly string[]) =>
    swarm.docker("service", "create", "-d", "--no-resolve-image", "--name", name, ...args);

  async function shows(name: string, pattern: RegExp): Promise<void> {
    const look = async () => {
      assert.match((await why(name)).stdout, pattern);
      return true;
    };
    await until(look, { what: `the cause of ${name}` });
  }

  before(async () => {
    swarm = await Swarm.create({ hosts: 1, clients: 1, images: ["busybox", "nginx"] });
    await swarm.manager.dockerOk(["secret", "create", "password", "-"], { stdin: "hunter2\n" });
  });
  after(() => swarm?.[Symbol.asyncDispose]());

  describe("name the fault", { concurrency: true }, () => {
    for (const [name, [args, pattern]] of Object.entries(FAULTS)) {
      it(name, async () => {
        await create(name, ["--restart-condition", "none", ...args]);
        await shows(name, pattern);
        await swarm.remove(name);
      });
    }
  });

  it("name a kill for lack of memory that no event has reported", async () => {
    const { manager } = swarm;
    const [task] = await swarm.create("unseen", ...LIMIT, ...shell("sleep 100000"));
    await manager.stopDaemon();
    const hungry = await manager.engine(["exec", task?.containerID ?? "", "tail", "/dev/zero"]);
    await manager.startDaemon();
    assert.equal(hungry.code, 137);
    await shows("unseen", /a process of the task was killed at its memory limit/);
    await swarm.remove("unseen");
  });

  it("end when a slow program listens, also after a restart of the daemon", async () => {
    const script = `until test -e /go; do sleep 1; done; ${serve("80")}`;
    const [task] = await swarm.create("slow", "-p", "8085:80", ...shell(script));
    await shows("slow", /nothing listens on 80\/tcp\n/);
    await swarm.manager.restartDaemon();
    await swarm.manager.engineOk(["exec", task?.containerID ?? "", "touch", "/go"]);
    await until(async () => (await why("slow")).code === 0, { what: "a healthy service" });
    await swarm.remove("slow");
  });

  it("pause an update until its task listens, while the old task serves", async () => {
    const update = ["--update-order", "start-first", "--update-failure-action", "rollback"];
    const [old] = await swarm.create("web", "-p", "8086:80", ...update, ...shell(serve("80")));
    await swarm.forwarding("web");
    const migrating = `httpd -p 81; until test -e /go; do sleep 1; done; ${serve("80")}`;
    await swarm.docker("service", "update", "-d", "--args", `sh -c '${migrating}'`, "web");
    const format = "{{if .UpdateStatus}}{{.UpdateStatus.Message}}{{end}}";
    const answers = new Set<string>();
    const saying = (text: string) => async () => {
      const url = `${swarm.manager.ip}:8086`;
      answers.add((await swarm.client().exec(["curl", "-s", "-m", "30", url])).stdout);
      const message = await swarm.docker("service", "inspect", "--format", format, "web");
      return message.startsWith(text) && message;
    };
    assert.match(
      await until(saying("update paused"), { what: "the pause", timeoutMs: 180_000 }),
      /: the new task did not listen on 80\/tcp like the old ones, but on 81\/tcp$/,
    );
    assert.match((await why("web")).stdout, /The update continues when the task\s+listens/);
    const ids = (await swarm.manager.engineOk(["ps", "-q", "--no-trunc", "-f", "name=web"])).split(
      "\n",
    );
    const next = ids.find((id) => id !== old?.containerID) ?? "";
    await swarm.manager.engineOk(["exec", next, "touch", "/go"]);
    await until(saying("update completed"), { what: "the update's end", timeoutMs: 180_000 });
    assert.deepEqual([...answers], ["hi\n"]);
    assert.equal((await swarm.converged("web"))[0]?.containerID, next);
  });

  it("name the mistakes in routes, and the fixes work", { concurrency: true }, async (t) => {
    await Promise.all(
      Object.entries(ROUTE_MISTAKES).map(([name, mistake]) =>
        t.test(name, () => recover(swarm, name, mistake)),
      ),
    );
  });

  it("put the reason of a wait into the task's status", async () => {
    await create("waits", [
      "--health-cmd",
      "true",
      "--health-interval",
      "1h",
      ...shell("sleep 100000"),
    ]);
    const message =
      "docker inspect --type task -f '{{.Status.Message}}' $(docker service ps -q waits)";
    const isNamed = async () =>
      (await inShell(swarm, message)).includes("waits for its health check to pass");
    await until(isNamed, { what: "the reason", ...PATIENTLY });
    await swarm.remove("waits");
  });

  it("name the Engine's flushed rules and a policy that drops, until the fixes", async () => {
    const { manager } = swarm;
    const causeWith = async (text: string) =>
      (await ask(swarm)).Nodes.flatMap(({ Causes }) => Causes).find(({ Problem }) =>
        Problem.includes(text),
      );
    const begins = (what: string) => until(() => causeWith(what), { what, ...PATIENTLY });
    const ends = (what: string) =>
      until(async () => !(await causeWith(what)), { what, ...PATIENTLY });
    await inShell(swarm, "nft flush ruleset; iptables -P FORWARD DROP");
    await begins("own rules are gone");
    await follow(swarm, await begins("policy DROP"));
    await ends("policy DROP");
    await manager.stopEngine();
    await manager.startEngine();
    await swarm.allReady();
    await ends("own rules are gone");
  });

  it("name a full disk, and the fix makes room", async () => {
    const { manager } = swarm;
    await swarm.remove(...(await ask(swarm)).Services.map(({ Name }) => Name));
    await manager.stopEngine();
    await manager.execOk(["mount", "-t", "tmpfs", "-o", "size=200m", "disk", "/var/lib/docker"]);
    await manager.startEngine();
    await inShell(swarm, "head -c 40M /dev/zero >/run/large; tar -c /run/large | docker import -");
    await inShell(
      swarm,
      "cat /dev/zero >/var/lib/docker/data || truncate -s -1M /var/lib/docker/data",
    );
    const causes = async () => (await ask(swarm)).Nodes.flatMap(({ Causes }) => Causes);
    const isFull = ({ Problem }: WhyCause) => Problem === "the disk of /var/lib/docker is full";
    const full = await until(async () => (await causes()).find(isFull), { what: "a full disk" });
    assert.match((await weft(manager, "doctor")).stdout, /^fail +disk +the disk of/m);
    await follow(swarm, full);
    await until(async () => (await causes()).length === 0, { what: "room on the disk" });
  });
});
