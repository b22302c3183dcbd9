/** Updates whose new tasks listen late, or on another port than the old ones. */
import assert from "node:assert/strict";
import { servedPorts } from "../checks/convergence.ts";
import type { Cluster } from "../cluster.ts";
import { create, setImage } from "../operations/services.ts";
import { webSpec } from "../operations/specs.ts";
import type { Stage } from "../run.ts";
import { scenario } from "../scenario.ts";

const TWO = { nodes: 2, managers: 1 };
const imagesOf = ({ programs }: Cluster) => programs.map(({ config }) => config.image);
const updateOf = ({ objects }: Cluster) => objects?.list("service")[0]?.updateStatus;

/** Begins an update. Until the cluster next converges, no client may lose a request. */
async function update({ cluster, random, converge }: Stage, Order: string, image: string) {
  const UpdateConfig = { Order, Parallelism: 1, FailureAction: "rollback" };
  await create(cluster, random, { ...webSpec(Order === "start-first" ? 1 : 2), UpdateConfig });
  await converge();
  cluster.calm = { entries: new Set(cluster.nodes), ports: servedPorts(cluster) };
  await setImage(cluster, random, "web1", image);
}

async function untilState(cluster: Cluster, state: string): Promise<void> {
  const problem = () => (updateOf(cluster)?.state === state ? undefined : `not ${state}`);
  assert.equal(await cluster.until(240_000, problem), undefined);
}

for (const order of ["stop-first", "start-first"]) {
  scenario(
    `an update to another port with ${order} pauses until a correction, and no request is lost`,
    TWO,
    async (stage) => {
      const { cluster, random, converge } = stage;
      await update(stage, order, "elsewhere:latest");
      await cluster.world.sleep(15_000);
      for (const node of cluster.nodes) {
        await node.stopDaemon();
        node.startDaemon();
      }
      await untilState(cluster, "paused");
      assert.match(updateOf(cluster)?.message ?? "", /not listen on 80\/tcp .* on 8000\/tcp$/);
      await setImage(cluster, random, "web1", "quick:latest");
      await untilState(cluster, "completed");
      await converge();
      assert.deepEqual(new Set(imagesOf(cluster)), new Set(["quick:latest"]));
    },
  );
}

scenario("an update to a late listener completes, and no request is lost", TWO, async (stage) => {
  await update(stage, "start-first", "late:latest");
  await untilState(stage.cluster, "completed");
  await stage.converge();
  assert.deepEqual(imagesOf(stage.cluster), ["late:latest"]);
});
