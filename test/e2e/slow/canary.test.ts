/** Updates with a canary on real hosts, with the example of the manual. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { parseAnswer } from "../../../src/lab/images.ts";
import { startLoad } from "../../../src/lab/load.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { assertSpread } from "../../support/random-spread.ts";
import { Swarm, weft } from "../../support/swarm.ts";

const CREATE =
  "service create --name web --replicas 2 -p 8080:80 --label weft.update.canary=5% nginx";
const stack = (version: number) => `
version: "3.8"
services:
  app:
    image: busybox
    command: sleep 10000${version}
    stop_signal: SIGKILL
    deploy:
      labels: { weft.update.canary: 5% }
      update_config: { failure_action: rollback, monitor: 1s }
`;

describe("an update with a canary", { skip: (await labUnavailable()) ?? false }, () => {
  let swarm: Swarm;
  const status = (name: string, field: "State" | "Message") =>
    swarm.docker("service", "inspect", "--format", `{{.UpdateStatus.${field}}}`, name);
  const untilState = (name: string, state: string) =>
    until(async () => (await status(name, "State")).trim() === state, { what: state });
  const taskIDs = async (name: string) => (await swarm.running(name)).map(({ id }) => id).sort();
  const untilWaiting = (name: string) =>
    until(async () => (await status(name, "Message")).includes(`'weft promote ${name}'`), {
      what: "the canary",
    });

  before(async () => {
    swarm = await Swarm.create({ hosts: 2, images: ["nginx", "busybox"] });
  });
  after(() => swarm[Symbol.asyncDispose]());

  it("gets its share and is promoted, and loses no request", async () => {
    await swarm.docker(...CREATE.split(" "));
    const old = await swarm.forwarding("web");
    const urls = swarm.hosts.map(({ ip }) => `http://${ip}:8080/`);
    await using load = await startLoad(swarm.client(), { urls, pauseMs: 50 });
    await swarm.docker("service", "update", "--detach", "--env-add", "VERSION=2", "web");
    await untilWaiting("web");
    await swarm.meshApplied();
    const urlRange = `${urls[1]}?[1-1000]`;
    const bodies = await swarm
      .client()
      .execOk(["curl", "-sS", "-H", "Connection: close", urlRange]);
    const tasks = bodies.split(/^(?=task )/m).map((body) => parseAnswer(body).task);
    const isOld = (task: string) => old.some(({ containerID }) => containerID.startsWith(task));
    assertSpread(
      tasks.map((task) => (isOld(task) ? "old" : "canary")),
      { canary: { share: 0.05, min: 9, max: 91 }, old: { share: 0.95 } },
    );
    assert.match((await weft(swarm.manager, "why", "web")).stdout, /a canary waiting/);
    assert.equal((await weft(swarm.manager, "promote", "web")).stdout, "updating service web\n");
    await untilState("web", "completed");
    await load.more(50);
    assert.equal((await load.stop()).failed, 0);
    const again = await weft(swarm.manager, "promote", "web");
    assert.deepEqual([again.code, /no canary that waits/.test(again.stderr)], [1, true]);
  });

  it("keeps Docker's CLI waiting until the promotion", async () => {
    const command = swarm.manager.docker(["service", "update", "--force", "web"]);
    await untilWaiting("web");
    await weft(swarm.manager, "promote", "web");
    const { code, stdout, stderr } = await command;
    assert.deepEqual([code, /converged/.test(stdout)], [0, true]);
    assert.match(stderr, /waits after its canary: continue with 'weft promote web'/);
    await swarm.remove("web");
  });

  it("survives a repeated deploy, and ends by a rollback or its failure", async () => {
    const deploy = (version: number) =>
      swarm.manager.dockerOk(["stack", "deploy", "--resolve-image", "never", "-c", "-", "shop"], {
        stdin: stack(version),
      });
    await deploy(1);
    const old = (await swarm.converged("shop_app")).map(({ id }) => id);
    await deploy(2);
    await untilWaiting("shop_app");
    const waiting = await taskIDs("shop_app");
    await deploy(2);
    await untilWaiting("shop_app");
    assert.deepEqual([await taskIDs("shop_app"), waiting.length], [waiting, 2]);
    await swarm.docker("service", "rollback", "shop_app");
    assert.deepEqual(await taskIDs("shop_app"), old);
    await swarm.docker("service", "update", "--detach", "--args", "false", "shop_app");
    await untilState("shop_app", "rollback_completed");
    assert.deepEqual(await taskIDs("shop_app"), old);
    assert.match((await weft(swarm.manager, "why", "shop_app")).stdout, /was rolled back/);
  });
});
