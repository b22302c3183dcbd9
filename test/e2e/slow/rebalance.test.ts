/** `weft rebalance` on real hosts, with the example of the manual. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import type { RebalanceAnswer } from "../../../src/daemon/api/weft/services/rebalance-answer.ts";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import { startLoad } from "../../../src/lab/load.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { Swarm, weft } from "../../support/swarm.ts";

const MANUAL = readFileSync(join(REPOSITORY, "docs/guides/scaling.md"), "utf8");
const SLEEP = ["--stop-signal", "KILL", "busybox", "sleep", "100000"];
const STACK = `
version: "3.8"
services:
  app:
    image: busybox
    command: sleep 100000
    stop_signal: SIGKILL
    deploy: { labels: { weft.rebalance: auto } }
`;

/** The text of the manual that the pattern's group matches. */
function example(pattern: RegExp): string {
  return pattern.exec(MANUAL)?.[1] ?? assert.fail(`the manual lacks ${pattern}`);
}

describe("weft rebalance", { skip: (await labUnavailable()) ?? false }, () => {
  let swarm: Swarm;
  const rebalance = (...args: readonly string[]) => weft(swarm.manager, "rebalance", ...args);
  const setN2 = (to: string) => swarm.docker("node", "update", "--availability", to, "n2");
  const taskIDs = async (name: string) => (await swarm.tasks(name)).map(({ ID }) => ID).sort();

  before(async () => {
    swarm = await Swarm.create({ hosts: 2, images: ["nginx", "busybox"] });
  });
  after(() => swarm[Symbol.asyncDispose]());

  it("spreads a service as in the manual, and loses no request", async (t) => {
    await setN2("drain");
    await swarm.create("web", "--replicas", "4", "-p", "8080:80", "nginx");
    await swarm.create("db", "--replicas", "2", "--mount", "src=db,dst=/data", ...SLEEP);
    await setN2("active");
    await swarm.answering(8080);
    const expected = example(/^\$ weft rebalance\n([^`]+)\n```/m).split("\n");
    const planned = await rebalance("--dry-run");
    assert.deepEqual(planned.stdout.trim().split("\n"), expected.slice(0, -2));
    const urls = swarm.hosts.map(({ ip }) => `http://${ip}:8080/`);
    await using load = await startLoad(swarm.client(), { urls, pauseMs: 50 });
    const { stdout, code } = await rebalance();
    assert.deepEqual([stdout.trim().split("\n"), code], [expected, 0]);
    await load.more(50);
    const { sent, failed } = await load.stop();
    t.diagnostic(`${failed} of ${sent} requests failed`);
    assert.equal(failed, 0);
    assert.match((await rebalance("web")).stdout, /^No task moves/);
  });

  it("the label restarts no task, in a service or a stack", async () => {
    const before = await taskIDs("web");
    await swarm.docker(
      ...example(/`docker (service update --label-add weft\.rebalance.+?)`/).split(" "),
    );
    assert.deepEqual(await taskIDs("web"), before);
    await swarm.remove("web", "db");
    const deploy = async () => {
      await swarm.manager.dockerOk(
        ["stack", "deploy", "--resolve-image", "never", "-c", "-", "shop"],
        { stdin: STACK },
      );
      await swarm.converged("shop_app");
      return await taskIDs("shop_app");
    };
    assert.deepEqual(await deploy(), await deploy());
    await swarm.remove("shop_app");
  });

  it("keeps a task whose successor cannot start", async () => {
    await setN2("drain");
    await swarm.manager.execOk(["mkdir", "/run/only-here"]);
    const mount = "type=bind,src=/run/only-here,dst=/x,readonly";
    await swarm.create("reader", "--replicas", "2", "--mount", mount, ...SLEEP);
    await setN2("active");
    const before = await taskIDs("reader");
    const { stdout, code } = await rebalance("--format", "json");
    const [move] = (JSON.parse(stdout) as RebalanceAnswer).Moves;
    assert.deepEqual([move?.State, code], ["failed", 1]);
    assert.match(move?.Reason ?? "", /only-here/);
    await until(async () => (await taskIDs("reader")).join() === before.join(), {
      what: "the removal of the successor",
    });
    await swarm.remove("reader");
  });

  it("continues after Ctrl-C, until it is stopped", async () => {
    await setN2("drain");
    const longTrial = ["--update-order", "start-first", "--update-monitor", "1h"];
    await swarm.create("slow", "--replicas", "2", ...longTrial, ...SLEEP);
    await setN2("active");
    const command = await swarm.manager.spawn([join(REPOSITORY, "bin/weft"), "rebalance"]);
    await until(async () => (await swarm.running("slow")).length === 3, { what: "the successor" });
    command.signal("SIGINT");
    assert.equal(await command.exited, 130);
    const refused = await rebalance("--detach");
    assert.deepEqual([refused.code, /in progress/.test(refused.stderr)], [3, true]);
    assert.equal((await rebalance("--stop")).stdout, "Stopped after 0 of 1 moves.\n");
    await until(async () => (await taskIDs("slow")).length === 2, { what: "two tasks" });
  });
});
