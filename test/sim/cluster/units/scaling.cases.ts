/** Replicas that follow their load in whole clusters. */
import assert from "node:assert/strict";
import type { WhyAnswer } from "../../../../src/daemon/api/weft/reports/why-answer.ts";
import { servedPorts } from "../checks/convergence.ts";
import type { SimNode } from "../node.ts";
import { promote } from "../operations/canary.ts";
import { restartDaemon, setAvailability } from "../operations/nodes.ts";
import { type Inspected, update } from "../operations/operation.ts";
import { RUSH, SCALED, work } from "../operations/scaling.ts";
import { create, scale, setImage } from "../operations/services.ts";
import { BROKEN_IMAGE, type ServiceSpec, webSpec } from "../operations/specs.ts";
import type { Stage } from "../run.ts";
import { scenario } from "../scenario.ts";

const PATH = "/services/web1";
const ONE_NODE = { nodes: 1, managers: 1 };

async function deployed({ cluster, random, converge }: Stage, change: Partial<ServiceSpec> = {}) {
  const file = { ...webSpec(1), Labels: SCALED, ...change };
  await create(cluster, random, file);
  await converge();
  const ask = <T>(method: string, path: string, body?: unknown) =>
    cluster.ask<T>(cluster.leader as SimNode, method, path, body);
  return {
    ask,
    tasks: () => cluster.programs.length,
    load: (cores: number, seconds: number) => work(cluster, "web1", cores, seconds * 1_000),
    deploy: (other: object = {}) =>
      update<object>(cluster, random, PATH, () => ({ ...file, ...other })),
    rollBack: () => update(cluster, random, PATH, (same) => same, "&rollback=previous"),
    why: async () => JSON.stringify((await ask<WhyAnswer>("GET", "/weft/why")).Services),
    expectAfter: async (command: Promise<unknown>, tasks: number) => {
      await command;
      await converge();
      assert.equal(cluster.programs.length, tasks);
    },
  };
}

scenario(
  "scaling: a service grows within a minute, shrinks after five quiet ones, and loses no request",
  { nodes: 2, managers: 1 },
  async (stage) => {
    const { cluster } = stage;
    const { load, tasks, why } = await deployed(stage);
    const calm = {
      entries: new Set(cluster.nodes),
      ports: servedPorts(cluster),
      uninterrupted: "web1",
    };
    cluster.calm = calm;
    await load(1.8, 62);
    assert.equal(tasks(), 4);
    assert.match(
      await why(),
      /grew from 1 to 4 at .* UTC, because the tasks used 1\.\d\d cores each/,
    );
    cluster.calm = undefined;
    await load(1.8, 30);
    await load(0.6, 290);
    assert.equal(tasks(), 4);
    cluster.calm = calm;
    await load(0.6, 35);
    assert.equal(tasks(), 2);
  },
);

scenario(
  "scaling: no deploy, rollback or overtaken update resets the replicas",
  ONE_NODE,
  async (stage) => {
    const { cluster, random } = stage;
    const { ask, load, deploy, rollBack, expectAfter } = await deployed(stage);
    await expectAfter(setImage(cluster, random, "web1", "checked:latest"), 1);
    await expectAfter(load(0.9, 65), 2);
    await expectAfter(rollBack(), 2);
    assert.equal(cluster.programs[0]?.config.image, "quick:latest");
    const { Version, Spec } = await ask<Inspected<ServiceSpec>>("GET", PATH);
    await expectAfter(load(1.4, 65), 3);
    await expectAfter(load(1.9, 65), 4);
    const edit = () =>
      ask("POST", `${PATH}/update?version=${Version.Index}`, {
        ...Spec,
        Labels: { ...SCALED, a: "b" },
      });
    await expectAfter(edit(), 4);
    await assert.rejects(edit, /update out of sequence/);
    await expectAfter(deploy(), 4);
    await expectAfter(scale(cluster, random, "web1", 9), 5);
    await expectAfter(scale(cluster, random, "web1", 0), 0);
    await expectAfter(load(0, 20), 0);
    await expectAfter(deploy({ Labels: {} }), 1);
  },
);

scenario("scaling: weft.scale.keep lets only an edit set the replicas", ONE_NODE, async (stage) => {
  const { cluster, random } = stage;
  const UpdateConfig = { Order: "start-first", FailureAction: "rollback" };
  const { deploy, rollBack, expectAfter } = await deployed(stage, {
    Labels: { "weft.scale.keep": "true" },
    UpdateConfig,
  });
  await expectAfter(scale(cluster, random, "web1", 3), 3);
  await expectAfter(rollBack(), 3);
  for (const Mode of [{}, { Replicated: {} }, { Replicated: { Replicas: 2 } }])
    await expectAfter(deploy({ Mode }), 3);
  const broken = update<ServiceSpec>(cluster, random, PATH, (spec) => ({
    ...spec,
    Mode: { Replicated: { Replicas: 2 } },
    TaskTemplate: { ...spec.TaskTemplate, ContainerSpec: { Image: BROKEN_IMAGE } },
  }));
  await expectAfter(broken, 2);
});

scenario(
  "scaling: a canary, an update and its busy starts cause no growth",
  ONE_NODE,
  async (stage) => {
    const { cluster, random } = stage;
    const { load, tasks, why, expectAfter } = await deployed(stage, {
      Labels: { ...SCALED, "weft.update.canary": "50%" },
    });
    await setImage(cluster, random, "web1", "checked:latest");
    await load(2, 70);
    assert.equal(tasks(), 2);
    assert.match(await why(), /paused, because a canary waits/);
    await expectAfter(promote(cluster, random, "web1"), 1);
    await scale(cluster, random, "web1", 0);
    await load(0, 5);
    await scale(cluster, random, "web1", 1);
    await load(2, 39);
    await expectAfter(load(0, 30), 1);
  },
);

scenario(
  "scaling: a service takes the room that there is, and the rest under a new leader",
  { nodes: 3, managers: 3 },
  async (stage) => {
    const { cluster, random } = stage;
    const third = cluster.nodes[2] as SimNode;
    await setAvailability(cluster, random, third, "pause");
    const TaskTemplate = { ...webSpec(1).TaskTemplate, Placement: { MaxReplicas: 1 } };
    const { load, why, expectAfter } = await deployed(stage, { TaskTemplate });
    await expectAfter(load(1.4, 65), 2);
    await restartDaemon(cluster, random, cluster.leader as SimNode);
    await load(1.4, 15);
    assert.match(
      await why(),
      /"warning".*grew from 1 to 2.*the cluster has no room: .*max replicas/,
    );
    await setAvailability(cluster, random, third, "active");
    await expectAfter(load(1.4, 50), 3);
    assert.match(await why(), /"healthy"/);
  },
);

scenario("scaling: the seeds' rush lets a service grow", ONE_NODE, async (stage) => {
  const { tasks } = await deployed(stage, { Labels: {} });
  await RUSH.run(stage.cluster, stage.random);
  assert.ok(tasks() > 1);
});
