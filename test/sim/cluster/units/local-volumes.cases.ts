/** Databases on local volumes, with the nodes' own lists of them. The checks of local-volumes.ts watch too. */
import assert from "node:assert/strict";
import type { WhyAnswer } from "../../../../src/daemon/api/weft/reports/why-answer.ts";
import type { VolumesAnswer } from "../../../../src/daemon/api/weft/volumes/volumes-answer.ts";
import { ledgerOf } from "../checks/rows.ts";
import type { SimNode } from "../node.ts";
import { setAvailability } from "../operations/nodes.ts";
import { create, redeploy, setImage } from "../operations/services.ts";
import { KINDS, webSpec } from "../operations/specs.ts";
import { choosePolicy } from "../operations/volume-policy.ts";
import type { Stage } from "../run.ts";
import { scenario } from "../scenario.ts";

const THREE = { nodes: 3, managers: 1 };

/** `files1` runs on a worker, which has more tasks than the first node. Returns the two. */
async function database(stage: Stage): Promise<readonly [first: SimNode, home: SimNode]> {
  const { cluster, random, converge } = stage;
  const [first] = cluster.nodes as [SimNode];
  await setAvailability(cluster, random, first, "pause");
  await create(cluster, random, { Name: "files1", ...KINDS.files(random) });
  await create(cluster, random, webSpec(3));
  await converge();
  await setAvailability(cluster, random, first, "active");
  await cluster.world.sleep(5_000);
  return [first, nodeOf(stage, "files1")];
}

function nodeOf({ cluster }: Stage, name: string): SimNode {
  const { host } = cluster.programs.find(({ service }) => service === name) ?? {};
  return cluster.nodes.find((node) => node.host === host) ?? assert.fail(`${name} does not run`);
}

function hang({ cluster }: Stage): void {
  for (const program of cluster.programs) program.isHanging = program.service === "files1";
}

async function problems({ cluster }: Stage, node: SimNode): Promise<readonly string[]> {
  const { Services } = await cluster.ask<WhyAnswer>(node, "GET", "/weft/why?service=files1");
  return Services.flatMap(({ Causes }) => Causes.map(({ Problem }) => Problem));
}

scenario("a local volume keeps its task in an update and a new deploy", THREE, async (stage) => {
  const { cluster, random, converge } = stage;
  const [first, home] = await database(stage);
  await setImage(cluster, random, "files1", "quick:latest");
  await converge();
  assert.equal(nodeOf(stage, "files1"), home);
  hang(stage);
  await redeploy(cluster, random, "files1");
  await cluster.world.sleep(5_000);
  const { Services } = await cluster.ask<WhyAnswer>(first, "GET", "/weft/why?service=files1");
  assert.match(Services[0]?.Waits?.join() ?? "", /end of files1\.1, which is stopping/);
  await converge();
  assert.deepEqual([nodeOf(stage, "files1"), await problems(stage, first)], [home, []]);
});

scenario(
  "a local volume's next service waits for a writer that was cut off",
  THREE,
  async (stage) => {
    const { cluster, random, converge } = stage;
    const [first, home] = await database(stage);
    hang(stage);
    home.host.pause();
    await cluster.world.sleep(20_000);
    await cluster.ask(first, "DELETE", "/services/files1");
    await cluster.world.sleep(1_000);
    await create(cluster, random, { Name: "files2", ...KINDS.files(random) });
    await cluster.world.sleep(5_000);
    home.host.resume();
    await converge();
    assert.equal(nodeOf(stage, "files2"), home);
  },
);

scenario(
  "a local volume that a drain leaves behind is reported until it is gone",
  THREE,
  async (stage) => {
    const { cluster, random, converge } = stage;
    await choosePolicy(cluster, random, "leave");
    const [first, home] = await database(stage);
    await setAvailability(cluster, random, home, "drain");
    await converge();
    await cluster.world.sleep(5_000);
    assert.deepEqual(await problems(stage, first), [
      `the task runs without its data, which is in volume files on ${home.name} (a drain moves no data: see 'weft volume move')`,
    ]);
    home.services.post(0, () => home.engine.removeVolume("files"));
    await cluster.world.sleep(1_000);
    const { Volumes } = await cluster.ask<VolumesAnswer>(first, "GET", "/weft/volumes");
    const copies = Volumes.map(({ Hostname, Users }) => [Hostname, ...Users]);
    assert.deepEqual(copies, [[nodeOf(stage, "files1").name, "files1.1"]]);
    assert.deepEqual(await problems(stage, first), []);
  },
);

async function reboot(
  { cluster }: Stage,
  node: SimNode,
  offMs: number,
  meanwhile = () => {},
): Promise<void> {
  await node.stopDaemon({ isHostStopping: true });
  node.powerOff();
  await cluster.world.sleep(offMs);
  meanwhile();
  node.powerOn();
}

for (const policy of ["leave", "stay"] as const) {
  scenario(
    `a local volume's rows survive a round of drains and reboots with ${policy}`,
    THREE,
    async (stage) => {
      const { cluster, random, converge } = stage;
      await choosePolicy(cluster, random, policy);
      const [first, home] = await database(stage);
      for (const node of new Set([home, ...cluster.nodes])) {
        await setAvailability(cluster, random, node, "drain");
        await cluster.world.sleep(20_000);
        await reboot(stage, node, 5_000);
        await converge();
        await setAvailability(cluster, random, node, "active");
      }
      await converge();
      assert.equal(nodeOf(stage, "files1").name, home.name);
      assert.match(
        (await problems(stage, first)).join(),
        policy === "stay" ? /^$/ : /has other writes on n/,
      );
    },
  );
}

scenario(
  "a local volume's task waits for the slow reboot of the leader",
  { nodes: 3, managers: 3 },
  async (stage) => {
    const { cluster, random, converge } = stage;
    await converge();
    const home = cluster.leader as SimNode;
    const others = cluster.nodes.filter((node) => node !== home);
    for (const node of others) await setAvailability(cluster, random, node, "pause");
    await create(cluster, random, { Name: "files1", ...KINDS.files(random) });
    await converge();
    for (const node of others) await setAvailability(cluster, random, node, "active");
    await reboot(stage, home, 90_000);
    await converge();
    assert.deepEqual(
      others.map(({ engine }) => engine.hasVolume("files")),
      [false, false],
    );
  },
);

scenario(
  "a local volume that is gone after a reboot keeps its task waiting",
  THREE,
  async (stage) => {
    const { cluster, converge } = stage;
    const [first, home] = await database(stage);
    await reboot(stage, home, 5_000, () => home.engine.removeVolume("files"));
    await cluster.world.sleep(60_000);
    assert.deepEqual(await problems(stage, first), [
      `the task waits for its data: volume files is missing on ${home.name}`,
    ]);
    ledgerOf(cluster).choose("files", home);
    await cluster.ask(first, "POST", `/weft/volumes/forget?volume=files&node=${home.name}`);
    await converge();
    assert.deepEqual(await problems(stage, first), []);
  },
);
