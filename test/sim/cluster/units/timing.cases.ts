import assert from "node:assert/strict";
import { APP, deployApp, deployReport, REPORT, serviceOf } from "../operations/timing.ts";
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
