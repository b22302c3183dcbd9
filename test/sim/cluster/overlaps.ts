/** Rounds in which commands meet something else: an unhealthy task, a slow stop, other commands, a join or restarts. Clients connect meanwhile. */
import type { Random } from "../../../src/base/random.ts";
import { REJOIN_MS_MAX } from "../../../src/shared/cluster/nodes/failure-times.ts";
import { servedPorts } from "./checks/convergence.ts";
import type { Cluster } from "./cluster.ts";
import type { Program } from "./edges/programs.ts";
import { whileBusy } from "./managers/rounds.ts";
import type { SimNode } from "./node.ts";
import { AREAS } from "./operations/index.ts";
import {
  BOOT_MS,
  join,
  NODE_OPERATIONS,
  restartDaemon,
  setAvailability,
} from "./operations/nodes.ts";
import type { Operation } from "./operations/operation.ts";
import {
  anyService,
  createOfKind,
  SERVICE_OPERATIONS,
  scale,
  scaleToZeroAndBack,
  setImage,
} from "./operations/services.ts";
import { GOOD_IMAGES, kindOf } from "./operations/specs.ts";
import { attempt, operate, operateOnce, type Repertoire, type Round } from "./rounds.ts";
import { between, chance, duration, fork, pick } from "./world/chance.ts";

/** All nodes and the managers know of a failed health check after this time. */
const NOTICED_MS = 200;
/** The user waits this long for a task that ignores its stop signal. Its grace period is 10 s. */
const STOPPED_MS_MAX = 15_000;
/** The time from a request of the first user to the second user's command. */
const OFFSET_MS = { min: 0.1, max: 300 };
/** The time that a disk under load takes longer. That is too short for an election. */
const BUSY_DISK_MS = { min: 2, max: 100 };
/** The restarts of an upgrade begin within this time. */
const UPGRADE_MS = 1_000;

export const OVERLAP_ROUNDS: readonly Round[] = [
  { name: "a task hangs", weight: 1.5, prepare: addHealthCheck, play: taskHangs },
  { name: "a database stops slowly", weight: 1, prepare: addDatabase, play: databaseStopsSlowly },
  { name: "two users at once", weight: 1.5, play: twoUsers },
  { name: "nodes join during commands", weight: 1.5, play: nodesJoin },
  {
    name: "daemons restart during commands",
    weight: 1.5,
    prepare: addReplicas,
    play: daemonsRestart,
  },
];

async function addHealthCheck(cluster: Cluster, random: Random): Promise<void> {
  await attempt(cluster, async () => {
    const name = anyService(cluster, random, ["web"]);
    await setImage(cluster, random, name, "checked:latest");
    await scale(cluster, random, name, between(random, 2, 3));
  });
}

/** The task stays until the end of its grace period. The service's other tasks have to take all clients at once. */
async function taskHangs(cluster: Cluster, random: Random, { operations }: Repertoire) {
  const { programs, nodes, world } = cluster;
  const ports = servedPorts(cluster);
  const candidates = programs.filter(
    (one) =>
      one.config.image === "checked:latest" &&
      ports.has(one.service) &&
      programs.some((other) => other !== one && other.service === one.service),
  );
  const program = pick(random, candidates);
  const node = nodes.find(({ host }) => host === program?.host);
  if (program === undefined || node === undefined) return;
  cluster.note(`FAULT: ${program.config.name} hangs, and fails its health check`);
  cluster.count("hanging tasks");
  program.isHanging = true;
  node.services.post(0, () => node.engine.setHealth(program.config.taskID, "unhealthy"));
  await world.sleep(NOTICED_MS);
  cluster.calm = { entries: new Set(nodes), ports, uninterrupted: program.service };
  await operate(
    cluster,
    random,
    operations.filter(({ keepsServing }) => keepsServing),
  );
}

async function addDatabase(cluster: Cluster, random: Random): Promise<void> {
  if (cluster.programs.some(isDatabase)) return;
  await attempt(cluster, () => createOfKind(cluster, random, "db"));
}

/** Most programs end before a successor could start. This one writes until the end of its grace period. */
async function databaseStopsSlowly(cluster: Cluster, random: Random, { operations }: Repertoire) {
  beginCalm(cluster);
  for (let left = between(random, 1, 3); left > 0; left--) {
    const program = pick(random, cluster.programs.filter(isDatabase));
    const node = cluster.nodes.find(({ host }) => host === program?.host);
    if (program === undefined || node === undefined) return;
    cluster.note(`${program.config.name} will ignore its stop signal`);
    cluster.count("slow stops");
    program.isHanging = true;
    const replacements = [
      () => scaleToZeroAndBack(cluster, random, program.service),
      () => setImage(cluster, random, program.service, pick(random, GOOD_IMAGES)),
    ] as const;
    const drain = () => setAvailability(cluster, random, node, "drain");
    // The first node always stays active.
    const drains = node === cluster.nodes[0] ? [] : [drain];
    await attempt(cluster, pick(random, [...replacements, ...drains]));
    await cluster.world.sleep(duration(random, 20, 15_000));
    await attempt(cluster, () => operateOnce(cluster, random, operations));
    await cluster.until(STOPPED_MS_MAX, () => (program.hasEnded ? undefined : "it still runs"));
    await cluster.world.sleep(duration(random, 20, 15_000));
  }
}

function isDatabase({ service }: Program): boolean {
  return kindOf(service) === "db";
}

async function twoUsers(cluster: Cluster, random: Random, { operations }: Repertoire) {
  const areas = areasOf(operations);
  beginCalm(cluster);
  for (let left = between(random, 1, 6); left > 0; left--) {
    const first = pick(random, areas) ?? [];
    const second = pick(random, areas.toSpliced(areas.indexOf(first), 1)) ?? [];
    await race(cluster, random, () => operateOnce(cluster, random, first), second);
    await cluster.world.sleep(duration(random, 20, 15_000));
  }
}

async function nodesJoin(cluster: Cluster, random: Random, { operations }: Repertoire) {
  // Operations on nodes would choose the new host before it is a member.
  const areas = areasOf(operations, NODE_OPERATIONS).filter(({ length }) => length > 0);
  beginCalm(cluster);
  for (let left = between(random, 1, 2); left > 0; left--) {
    const node = cluster.addNode();
    await cluster.world.sleep(BOOT_MS);
    const second = pick(random, areas) ?? [];
    await race(cluster, random, () => join(cluster, random, node, "Worker"), second);
  }
}

/** A service's only task has other rules, and most services have one. */
async function addReplicas(cluster: Cluster, random: Random): Promise<void> {
  await attempt(cluster, () =>
    scale(cluster, random, anyService(cluster, random, ["web"]), between(random, 3, 5)),
  );
}

/** As in an upgrade of many hosts at once. Only one of them is a manager, because the others keep the quorum. */
async function daemonsRestart(cluster: Cluster, random: Random, { operations }: Repertoire) {
  const { nodes, managers, world } = cluster;
  const commands = operations.filter((one) => SERVICE_OPERATIONS.includes(one));
  const soon = async (work: (own: Random) => Promise<void>) => {
    const own = fork(random);
    await world.sleep(own.next() * UPGRADE_MS);
    await attempt(cluster, () => work(own));
  };
  const workers = nodes.filter((node) => !managers.includes(node));
  const manager = pick(random, managers) as SimNode;
  beginCalm(cluster);
  for (let left = between(random, 1, 5); left > 0; left--) {
    const restarted = [manager, ...workers.filter(() => chance(random, 0.8))];
    const user = async () => {
      for (let count = 0; count < 3; count++)
        await soon((own) => operateOnce(cluster, own, commands));
    };
    const restart = (node: SimNode) => soon((own) => restartDaemon(cluster, own, node));
    await Promise.all([user(), ...restarted.map(restart)]);
    await world.sleep(REJOIN_MS_MAX);
  }
}

function beginCalm(cluster: Cluster): void {
  cluster.calm = { entries: new Set(cluster.nodes), ports: servedPorts(cluster) };
}

/** Races of rare operations matter as much as those of common ones, so all get the same weight. */
function areasOf(operations: readonly Operation[], without: readonly Operation[] = []) {
  return AREAS.filter((area) => !area.some((one) => without.includes(one))).map((area) =>
    area.filter((one) => operations.includes(one)).map((one) => ({ ...one, weight: 1 })),
  );
}

/**
 * The second user begins an operation right after each change that the first one sends, unless one is still under way.
 * Busy hosts read both users' requests together, and slow disks make each write long. Both make short races likely.
 */
async function race(
  cluster: Cluster,
  random: Random,
  first: () => Promise<void>,
  second: readonly Operation[],
): Promise<void> {
  const own = fork(random);
  let following: Promise<void> | undefined;
  const follow = async () => {
    await cluster.world.sleep(duration(own, OFFSET_MS.min, OFFSET_MS.max));
    await attempt(cluster, () => operateOnce(cluster, own, second));
    following = undefined;
  };
  const disks = cluster.nodes.map(({ host }) => host.disk);
  const slowerMs = Math.round(duration(random, BUSY_DISK_MS.min, BUSY_DISK_MS.max));
  for (const disk of disks) disk.delayMs += slowerMs;
  await whileBusy(cluster, random, async () => {
    cluster.onChange = () => {
      following ??= follow();
    };
    await attempt(cluster, first);
    cluster.onChange = undefined;
    await following;
  });
  for (const disk of disks) disk.delayMs -= slowerMs;
}
