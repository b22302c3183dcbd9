import assert from "node:assert/strict";
import { APP, deploy, deployApp, deployReport, REPORT, serviceOf } from "../operations/timing.ts";
import { scenario } from "../scenario.ts";

scenario(
  "order and schedule hold when the leader's daemon is killed",
  { nodes: 3, managers: 3 },
  async ({ cluster, random, converge }) => {
    const { world } = cluster;
    await converge();
    await deployReport(cluster, random);
    await deployApp(cluster, random);
    const report = () => serviceOf(cluster, REPORT) ?? assert.fail();
    const firstTime = () => (report().jobStatus?.jobIteration === 1 ? undefined : "no run");
    assert.equal(await cluster.until(61_000, firstTime), undefined);
    const secondAt = world.now + 60_000;
    await deployApp(cluster, random);
    const leader = cluster.leader ?? assert.fail();
    leader.daemon?.kill();
    await world.sleep(10_000);
    leader.startDaemon();
    await world.sleep(secondAt - world.now);
    await converge();
    const tasks = cluster.objects?.tasksOfService(report().id) ?? [];
    assert.deepEqual(tasks.map(({ jobIteration }) => String(jobIteration)).sort(), ["1", "2"]);
    const apps = cluster.programs.filter(({ service }) => service === APP);
    assert.deepEqual(
      apps.map(({ config }) => config.labels["version"]),
      ["2", "2"],
    );
  },
);

scenario(
  "a global job runs on each node at its time, also after a change of its schedule",
  { nodes: 2, managers: 1 },
  async ({ cluster, random, converge }) => {
    const schedule = (times: string) =>
      deploy(cluster, random, {
        Name: REPORT,
        Labels: { "weft.schedule": times },
        TaskTemplate: { ContainerSpec: { Image: "once:latest" } },
        Mode: { GlobalJob: {} },
      });
    const tasks = () => cluster.objects?.list("task") ?? [];
    await converge();
    await schedule("0 3 29 2 *");
    await cluster.world.sleep(61_000);
    assert.deepEqual(tasks(), []);
    await schedule("* * * * *");
    const hasRunOnBoth = () => {
      const done = tasks().filter(({ status }) => status.state === "complete");
      return new Set(done.map(({ nodeID }) => nodeID)).size === 2 ? undefined : "no run on both";
    };
    assert.equal(await cluster.until(90_000, hasRunOnBoth), undefined);
  },
);

scenario(
  "Docker's API shows that a task waits for a service that does not exist",
  { nodes: 1, managers: 1 },
  async ({ cluster, random, converge }) => {
    await converge();
    await deploy(cluster, random, {
      Name: APP,
      Labels: { "weft.after": "absent" },
      TaskTemplate: { ContainerSpec: { Image: "quick:latest" } },
      Mode: { Replicated: { Replicas: 1 } },
    });
    await cluster.world.sleep(5_000);
    const manager = cluster.leader ?? assert.fail();
    const tasks = await cluster.ask<{ Status: { State: string; Err?: string } }[]>(
      manager,
      "GET",
      "/tasks",
    );
    assert.deepEqual(
      tasks.map(({ Status }) => [Status.State, Status.Err]),
      [["pending", "the task waits for absent, which does not exist"]],
    );
    await cluster.ask(manager, "DELETE", `/services/${APP}`);
  },
);
