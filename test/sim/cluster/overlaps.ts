/** Rounds in which commands meet something else: an unhealthy task, or another user's commands. Clients connect meanwhile. */
import type { Random } from "../../../src/base/random.ts";
import { servedPorts } from "./checks/convergence.ts";
import type { Cluster } from "./cluster.ts";
import { whileBusy } from "./managers/rounds.ts";
import { AREAS } from "./operations/index.ts";
import type { Operation } from "./operations/operation.ts";
import { anyService, scale, setImage } from "./operations/services.ts";
import { attempt, operate, operateOnce, type Repertoire, type Round } from "./rounds.ts";
import { between, duration, fork, pick } from "./world/chance.ts";

/** All nodes and the managers know of a failed health check after this time. */
const NOTICED_MS = 200;
/** The time from a request of the first user to the second user's command. */
const OFFSET_MS = { min: 0.1, max: 300 };

export const OVERLAP_ROUNDS: readonly Round[] = [
  { name: "a task hangs", weight: 1.5, prepare: addHealthCheck, play: taskHangs },
  { name: "two users at once", weight: 1.5, play: twoUsers },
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

/** Busy hosts read both users' requests together, which makes short races likely. */
async function twoUsers(cluster: Cluster, random: Random, { operations }: Repertoire) {
  // Races of rare operations matter as much as those of common ones, so all get the same weight.
  const areas = AREAS.map((area) =>
    area.filter((one) => operations.includes(one)).map((one) => ({ ...one, weight: 1 })),
  );
  cluster.calm = { entries: new Set(cluster.nodes), ports: servedPorts(cluster) };
  for (let left = between(random, 1, 6); left > 0; left--) {
    const first = pick(random, areas) ?? [];
    const second = pick(random, areas.toSpliced(areas.indexOf(first), 1)) ?? [];
    await whileBusy(cluster, random, () => race(cluster, random, first, second));
    await cluster.world.sleep(duration(random, 20, 15_000));
  }
}

/** The second user begins an operation right after each change that the first one sends, unless one is still under way. */
async function race(
  cluster: Cluster,
  random: Random,
  first: readonly Operation[],
  second: readonly Operation[],
): Promise<void> {
  const own = fork(random);
  let following: Promise<void> | undefined;
  const follow = async () => {
    await cluster.world.sleep(duration(own, OFFSET_MS.min, OFFSET_MS.max));
    await attempt(cluster, () => operateOnce(cluster, own, second));
    following = undefined;
  };
  cluster.onChange = () => {
    following ??= follow();
  };
  await attempt(cluster, () => operateOnce(cluster, random, first));
  cluster.onChange = undefined;
  await following;
}
