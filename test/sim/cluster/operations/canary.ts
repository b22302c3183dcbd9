/** Updates with `weft.update.canary`. The label stays, so the service's later updates have a canary too. */
import type { Random } from "../../../../src/base/random.ts";
import { LABELS } from "../../../../src/shared/cluster/labels/label-table.ts";
import type { Cluster } from "../cluster.ts";
import { chance, pick } from "../world/chance.ts";
import { anyManager, type Operation, update } from "./operation.ts";
import { anyService, setImage } from "./services.ts";
import { GOOD_IMAGES, type ServiceSpec } from "./specs.ts";

export const CANARY: Operation = {
  name: "update with a canary",
  weight: 2,
  async run(cluster, random) {
    const name = anyService(cluster, random, ["web", "edge"]);
    const share = pick(random, ["0%", "5%", "50%", "100%"] as const);
    cluster.note(`docker service update --label-add ${LABELS.canary.name}=${share} ${name}`);
    await update<ServiceSpec>(cluster, random, `/services/${name}`, (spec) => ({
      ...spec,
      Labels: { ...spec.Labels, [LABELS.canary.name]: share },
    }));
    await setImage(cluster, random, name, pick(random, GOOD_IMAGES));
    await cluster.world.sleep(random.next() * 15_000);
    // Otherwise the next operations meet the waiting canary.
    if (chance(random, 0.3)) await promote(cluster, random, name);
  },
};

export async function promote(cluster: Cluster, random: Random, name: string): Promise<void> {
  cluster.note(`weft promote --force ${name}`);
  await cluster.ask(anyManager(cluster, random), "POST", `/weft/promote?service=${name}&force=1`);
}
