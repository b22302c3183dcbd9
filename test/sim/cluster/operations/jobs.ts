/** A job whose runs last long enough to meet deploys, drains and faults. Other operations leave it alone. */
import type { Random } from "../../../../src/base/random.ts";
import type { Cluster } from "../cluster.ts";
import { chance, pick } from "../world/chance.ts";
import type { Operation } from "./operation.ts";
import type { ServiceSpec } from "./specs.ts";
import { deploy, serviceOf } from "./timing.ts";

export const BATCH = "batch";

const REPLACING = { "weft.schedule": "* * * * *", "weft.schedule.overlap": "replace" };

export const DEPLOY_BATCH: Operation = {
  name: "deploy a long job twice",
  weight: 2,
  keepsServing: true,
  async run(cluster: Cluster, random: Random) {
    const known = serviceOf(cluster, BATCH)?.spec.mode;
    const isGlobal = known === undefined ? chance(random, 0.3) : known.globalJob !== undefined;
    const Labels = chance(random, 0.2) ? REPLACING : {};
    const force = () => pick(random, [0, 1]) ?? 0;
    await deploy(cluster, random, { ...batchSpec(isGlobal, force()), Labels });
    await cluster.world.sleep(5_000 * random.next());
    await deploy(cluster, random, { ...batchSpec(isGlobal, force()), Labels });
  },
};

export function batchSpec(isGlobal: boolean, ForceUpdate = 0): ServiceSpec {
  return {
    Name: BATCH,
    TaskTemplate: { ContainerSpec: { Image: "long:latest" }, ForceUpdate },
    Mode: isGlobal ? { GlobalJob: {} } : { ReplicatedJob: {} },
  };
}
