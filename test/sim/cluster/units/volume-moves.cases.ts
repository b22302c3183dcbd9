/** Moves of a database's volume that meet failures and other commands. checks/moved-data.ts watches the data. */

import assert from "node:assert/strict";
import type { WhyAnswer } from "../../../../src/daemon/api/weft/reports/why-answer.ts";
import type { VolumesAnswer } from "../../../../src/daemon/api/weft/volumes/volumes-answer.ts";
import { copiedDataOf } from "../checks/moved-data.ts";
import { ledgerOf } from "../checks/rows.ts";
import { SHORT_SILENCE_MS, SILENCES } from "../checks/short-silences.ts";
import type { SimNode } from "../node.ts";
import { setAvailability } from "../operations/nodes.ts";
import { create, redeploy, setImage } from "../operations/services.ts";
import { MOVE_STEPS, type MoveStep, move } from "../operations/volume-move.ts";
import { choosePolicy } from "../operations/volume-policy.ts";
import { attempt } from "../rounds.ts";
import type { Stage } from "../run.ts";
import { scenario } from "../scenario.ts";

const THREE = { nodes: 3, managers: 1 };
const Mounts = [{ Type: "volume", Source: "files", Target: "/files" }];
const TaskTemplate = { ContainerSpec: { Image: "quick:latest", Mounts } };

/** The service `files1`, which moves between the two workers. */
async function database({ cluster, random, converge }: Stage, Labels: Record<string, string> = {}) {
  await converge();
  const { managers } = cluster;
  const workers = cluster.nodes.filter((node) => !managers.includes(node));
  for (const node of managers) await setAvailability(cluster, random, node, "pause");
  await create(cluster, random, {
    Name: "files1",
    Labels,
    TaskTemplate,
    Mode: { Replicated: { Replicas: 1 } },
  });
  await converge();
  for (const node of managers) await setAvailability(cluster, random, node, "active");
  const manager = () =>
    managers.find((node) => node !== cluster.leader) ?? (managers[0] as SimNode);
  const nodeOf = (name = "files1") =>
    cluster.nodes.find(({ engine }) =>
      [...engine.programs.values()].some(({ service }) => service === name),
    );
  const other = () => workers.find((node) => node !== nodeOf()) as SimNode;
  const ask = <T>(method: string, path: string) => cluster.ask<T>(manager(), method, path);
  const why = async () => {
    const { Services } = await ask<WhyAnswer>("GET", "/weft/why?service=files1");
    return Services.flatMap(({ Causes }) =>
      Causes.map(({ Problem, Fix }) => `${Problem}. ${Fix}`),
    ).join("\n");
  };
  return {
    nodeOf,
    other,
    ask,
    why,
    /** `event` resolves with true to kill the command. */
    move: (at?: MoveStep, event?: () => Promise<unknown>, to = other()) =>
      move(cluster, manager(), {
        volume: "files",
        to,
        onStep: async (step) => step === at && (await event?.()) === true,
      }),
    /** The task runs there on the only usable copy, and the move has left nothing else. */
    async expectOn(node: SimNode | undefined, when = "") {
      await converge();
      const { Volumes } = await ask<VolumesAnswer>("GET", "/weft/volumes");
      const usable = Volumes.filter(({ Unusable }) => !Unusable).map(({ Hostname }) => Hostname);
      const objects = (["service", "secret", "network"] as const).map((kind) =>
        cluster.objects?.list(kind),
      );
      assert.deepEqual([when, nodeOf()?.name, usable], [when, node?.name, [node?.name]]);
      assert.doesNotMatch(JSON.stringify(objects), /weft-move/);
      assert.doesNotMatch(await why(), /volume/);
    },
  };
}

for (const victim of ["command", "source", "target", "leader"] as const) {
  const size = victim === "leader" ? { nodes: 5, managers: 3 } : THREE;
  scenario(
    `a volume's move survives the death of the ${victim} at each step`,
    size,
    async (stage) => {
      const { cluster } = stage;
      const db = await database(stage);
      for (const step of MOVE_STEPS) {
        const [source, target] = [db.nodeOf(), db.other()];
        const node = { command: undefined, source, target, leader: cluster.leader }[victim];
        let outage: Promise<void> | undefined;
        const kill = async () => {
          node?.powerOff();
          outage = cluster.world.sleep(15_000).then(() => node?.powerOn());
          return node === undefined;
        };
        const isMoved = await attempt(cluster, () => db.move(step, kill));
        await (outage ?? assert.fail(`the move has not reached ${step}`));
        await db.expectOn(isMoved || step === "moved" ? target : source, step);
      }
    },
  );
}

scenario("a volume's move outlasts a short pause of either node", THREE, async (stage) => {
  const { cluster } = stage;
  const db = await database(stage);
  for (const [victim, step] of [
    ["target", "preparing"],
    ["source", "copying"],
    ["source", "stopping"],
    ["target", "stopped"],
  ] as const) {
    const [source, target] = [db.nodeOf() as SimNode, db.other()];
    await db.move(step, async () => {
      const end = SILENCES["is paused"](cluster, { source, target }[victim]);
      cluster.world.at(SHORT_SILENCE_MS, end);
      await cluster.world.sleep(5_000);
    });
    await db.expectOn(target, step);
  }
});

scenario(
  "a volume's move continues through an update and a new deploy at each step",
  THREE,
  async (stage) => {
    const { cluster, random } = stage;
    const db = await database(stage);
    for (const change of [
      () => setImage(cluster, random, "files1", "quick:latest"),
      () => redeploy(cluster, random, "files1"),
    ]) {
      for (const step of MOVE_STEPS) {
        const target = db.other();
        await db.move(step, change);
        await db.expectOn(target, step);
      }
    }
  },
);

scenario(
  "a volume's move outlasts its lease, a slow stop, a lost answer and other commands",
  THREE,
  async (stage) => {
    const db = await database(stage);
    const [source, target] = [db.nodeOf(), db.other()];
    await db.move("stopped", async () => {
      await stage.cluster.world.sleep(70_000);
      assert.match(
        await db.why(),
        /^the task waits for the last copy of volume files from n. to n./,
      );
      await assert.rejects(db.move(), /volume files is moving to/);
      await assert.rejects(
        db.ask("POST", `/weft/volumes/return?volume=files&node=${target.name}&force=1`),
        /is moving/,
      );
    });
    await db.expectOn(target);
    // The task writes until the end of its stop grace period.
    for (const program of stage.cluster.programs) program.isHanging = true;
    await db.move("moved", () => Promise.reject(new Error("the answer is lost")));
    await db.expectOn(source);
  },
);

scenario(
  "a volume's move lets a job finish, and takes a new job and a reader along",
  THREE,
  async (stage) => {
    const { cluster, random } = stage;
    const db = await database(stage);
    const [source, target] = [db.nodeOf(), db.other()];
    const start = (Name: string, Image: string, Mode: object) =>
      create(cluster, random, {
        Name,
        Mode,
        TaskTemplate: {
          ContainerSpec: { Image, Mounts: Mounts.map((it) => ({ ...it, ReadOnly: true })) },
        },
      });
    await start("reader", "quick:latest", { Replicated: { Replicas: 2 } });
    await start("dump", "long:latest", { ReplicatedJob: {} });
    const runs = (name: string) =>
      cluster.objects
        ?.list("task")
        .filter((task) => task.serviceAnnotations.name === name)
        .map(({ nodeID, status }) => [nodeID, status.state]);
    await db.move("stopping", async () => {
      assert.deepEqual(runs("dump"), [[source?.nodeID, "complete"]]);
      await start("later", "once:latest", { ReplicatedJob: {} });
    });
    await db.expectOn(target);
    assert.deepEqual(
      [db.nodeOf("reader")?.name, runs("later")],
      [target.name, [[target.nodeID, "complete"]]],
    );
  },
);

scenario(
  "a volume's move leaves copies that no failover takes, unless a user insists",
  THREE,
  async (stage) => {
    const { cluster } = stage;
    const db = await database(stage);
    const [partial, stale, target] = [cluster.leader, db.nodeOf(), db.other()] as [
      SimNode,
      SimNode,
      SimNode,
    ];
    await db.move();
    await assert.rejects(db.move("stopped", async () => true, partial));
    await db.expectOn(target);
    target.powerOff();
    await cluster.world.sleep(60_000);
    assert.equal(db.nodeOf()?.name, undefined);
    assert.match(await db.why(), new RegExp(`copy of volume files is stale on ${stale.name}`));
    assert.match(await db.why(), new RegExp(`'weft volume move files ${partial.name}'`));
    const back = ({ name }: SimNode, force: boolean) =>
      db.ask("POST", `/weft/volumes/return?volume=files&node=${name}&force=${force}`);
    await assert.rejects(back(partial, true), /is partial/);
    await assert.rejects(back(stale, false), /is stale.*add --force/);
    copiedDataOf(cluster).accept(`files on ${stale.name}`);
    await back(stale, true);
    ledgerOf(cluster).choose("files", stale);
    await cluster.world.sleep(5_000);
    assert.equal(db.nodeOf()?.name, stale.name);
    target.powerOn();
    await stage.converge();
    assert.equal(db.nodeOf()?.name, stale.name);
  },
);

scenario("a volume's move is what a drain advises", THREE, async (stage) => {
  const { cluster, random } = stage;
  const db = await database(stage, { "weft.volumes": "stay" });
  const [source, target] = [db.nodeOf() as SimNode, db.other()];
  await setAvailability(cluster, random, source, "drain");
  await cluster.world.sleep(5_000);
  assert.match(await db.why(), new RegExp(`'weft volume move --from ${source.name}'`));
  await setAvailability(cluster, random, source, "active");
  await db.move(undefined, undefined, target);
  await setAvailability(cluster, random, source, "drain");
  await db.expectOn(target);
  source.services.post(0, () => source.engine.removeVolume("files"));
  await cluster.world.sleep(2_000);
  assert.deepEqual(cluster.objects?.list("cluster")[0]?.unusableCopies, []);
});

scenario(
  "a volume's move repairs a drain after which the task has started empty",
  THREE,
  async (stage) => {
    const { cluster, random, converge } = stage;
    await choosePolicy(cluster, random, "leave");
    const db = await database(stage);
    const source = db.nodeOf() as SimNode;
    await setAvailability(cluster, random, source, "drain");
    await converge();
    const empty = db.nodeOf() as SimNode;
    assert.match(JSON.stringify(await db.ask("GET", "/tasks")), /see 'weft volume move'/);
    assert.match(await db.why(), /return first, delete the new copy, run 'weft volume move --from/);
    await setAvailability(cluster, random, source, "active");
    await db.ask("POST", `/weft/volumes/return?volume=files&node=${source.name}`);
    ledgerOf(cluster).choose("files", source);
    await cluster.world.sleep(5_000);
    empty.services.post(0, () => empty.engine.removeVolume("files"));
    await cluster.world.sleep(1_000);
    await db.move(undefined, undefined, empty);
    await setAvailability(cluster, random, source, "drain");
    await db.expectOn(empty);
  },
);
