/** A database with the policy `stay` meets a disaster. If it waits, its user runs the command that `weft why` prints. */
import assert from "node:assert/strict";
import type { WhyAnswer } from "../../../../src/daemon/api/weft/reports/why-answer.ts";
import { continueFromBackup } from "../../../../src/daemon/recovery/restore.ts";
import { type Exit, exitsIn, keepsPromise, type Promised } from "../../../support/printed-exits.ts";
import { ledgerOf } from "../checks/rows.ts";
import { restoreFiles, takeSnapshot } from "../managers/snapshots.ts";
import { DATA_DIR, type SimNode } from "../node.ts";
import { BOOT_MS, join, removeNode, setAvailability } from "../operations/nodes.ts";
import { create } from "../operations/services.ts";
import { KINDS } from "../operations/specs.ts";
import { move } from "../operations/volume-move.ts";
import type { Stage } from "../run.ts";
import { scenario } from "../scenario.ts";

const THREE = { nodes: 3, managers: 1 };
/** Longer than the failover time and a task's start. */
const SETTLE_MS = 50_000;

/** `files1` has committed rows on n2. */
async function database({
  cluster,
  random,
  converge,
}: Stage): Promise<readonly [SimNode, SimNode, SimNode]> {
  const nodes = cluster.nodes as [SimNode, SimNode, SimNode];
  const others = [nodes[0], nodes[2]];
  for (const node of others) await setAvailability(cluster, random, node, "pause");
  await create(cluster, random, { Name: "files1", ...KINDS.files(random) });
  await converge();
  for (const node of others) await setAvailability(cluster, random, node, "active");
  await cluster.world.sleep(7_000);
  return nodes;
}

function homeOf({ cluster }: Stage): SimNode | undefined {
  const { host } = cluster.programs.find(({ service }) => service === "files1") ?? {};
  return cluster.nodes.find((node) => node.host === host);
}

/** Takes the printed exit with this promise, and checks the copy on which the database then starts. */
async function takeExit(stage: Stage, promise: Promised): Promise<void> {
  const { cluster } = stage;
  await cluster.world.sleep(SETTLE_MS);
  assert.equal(homeOf(stage)?.name, undefined);
  const { Services } = await cluster.ask<WhyAnswer>(
    cluster.leader as SimNode,
    "GET",
    "/weft/why?service=files1",
  );
  const fixes = Services.flatMap(({ Causes }) => Causes.map(({ Fix }) => Fix));
  for (const fix of fixes) assert.ok(exitsIn(fix).length >= 2, fix);
  const exit: Exit =
    fixes.flatMap(exitsIn).find(({ promised }) => promised.includes(promise)) ??
    assert.fail(fixes.join());
  const ledger = ledgerOf(cluster);
  if (promise === "empty" || promise === "without") ledger.acknowledged.clear();
  for (const step of exit.steps) await run(stage, step);
  assert.equal(
    await cluster.until(SETTLE_MS, () => (homeOf(stage) ? undefined : "it waits")),
    undefined,
  );
  const home = homeOf(stage) as SimNode;
  const isEmpty = ledger.on(`files on ${home.name}`).size === 0;
  assert.ok(
    keepsPromise(exit, { node: home.name, isEmpty, hasAllRows: ledger.isCurrent("files", home) }),
  );
  // The check of the rows judges the next commit.
  await cluster.world.sleep(7_000);
}

async function run({ cluster, random }: Stage, step: string): Promise<void> {
  const words = step.split(" ");
  const last = words.at(-1) ?? "";
  const node = cluster.nodes.find(({ name }) => name === last) as SimNode;
  const manager = cluster.leader as SimNode;
  if (words[0] === "start") node.powerOn();
  else if (step.startsWith("weft volume "))
    await cluster.ask(manager, "POST", `/weft/volumes/${words[2]}?volume=${words[3]}&node=${last}`);
  else if (step.startsWith("docker node rm ")) await removeNode(cluster, random, last);
  else if (step.includes("--availability active"))
    await setAvailability(cluster, random, node, "active");
  else assert.fail(`the simulation cannot run '${step}'`);
}

for (const promise of ["data", "empty", "without"] as const) {
  scenario(
    `a printed exit for a dead node keeps the promise "${promise}"`,
    THREE,
    async (stage) => {
      const [, home] = await database(stage);
      home.powerOff();
      await takeExit(stage, promise);
    },
  );
}

scenario(
  "a printed exit starts a database whose volume was pruned in a drain",
  THREE,
  async (stage) => {
    const { cluster, random } = stage;
    const [, home] = await database(stage);
    await setAvailability(cluster, random, home, "drain");
    await cluster.world.sleep(20_000);
    home.services.post(0, () => home.engine.removeVolume("files"));
    await takeExit(stage, "empty");
  },
);

scenario(
  "a reinstalled host needs no printed exit to get its database back",
  THREE,
  async (stage) => {
    const { cluster, random } = stage;
    const [, home] = await database(stage);
    home.powerOff();
    await cluster.world.sleep(SETTLE_MS);
    home.host.disk.filesAt(DATA_DIR).rm(DATA_DIR, { recursive: true, force: true });
    home.powerOn();
    await cluster.world.sleep(BOOT_MS);
    await join(cluster, random, home, "Worker");
    await cluster.world.sleep(20_000);
    assert.equal(homeOf(stage)?.name, home.name);
  },
);

/** The volume moves from n2 to the target after the backup. The manager is then restored on its own host. */
async function restoreAfterMove(stage: Stage, target: 0 | 2): Promise<SimNode> {
  const { cluster } = stage;
  const nodes = await database(stage);
  const [manager] = nodes;
  const revert = takeSnapshot(manager);
  await move(cluster, manager, { volume: "files", to: nodes[target] });
  await cluster.world.sleep(15_000);
  assert.equal(homeOf(stage), nodes[target]);
  manager.powerOff();
  restoreFiles(manager, revert);
  // A restore begins with `weft reset`, and a backup has no files of the agent.
  manager.host.disk.filesAt(DATA_DIR).rm(`${DATA_DIR}/agent`, { recursive: true, force: true });
  cluster.reverted.add(manager);
  manager.powerOn();
  manager.daemon?.kill();
  const command = manager.host.spawn("weft restore", () => {});
  const { clock, log } = command;
  const backup = { nodeID: manager.nodeID, isLocked: false };
  await command.call(() => continueFromBackup({ dataDir: DATA_DIR, clock, log }, backup));
  command.kill();
  manager.startDaemon();
  return nodes[target];
}

for (const [host, target] of [
  ["a worker", 2],
  ["the reset manager", 0],
] as const) {
  scenario(
    `a restore needs no printed exit for a database that has moved to ${host}`,
    THREE,
    async (stage) => {
      const home = await restoreAfterMove(stage, target);
      await stage.cluster.world.sleep(SETTLE_MS);
      assert.equal(homeOf(stage)?.name, home.name);
    },
  );
}
