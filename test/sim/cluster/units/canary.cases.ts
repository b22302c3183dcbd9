/** Updates with a canary in whole clusters, while clients connect. */
import assert from "node:assert/strict";
import { LABELS } from "../../../../src/shared/cluster/labels/label-table.ts";
import { servedPorts } from "../checks/convergence.ts";
import type { SimNode } from "../node.ts";
import { promote } from "../operations/canary.ts";
import { restartDaemon } from "../operations/nodes.ts";
import { create, setImage } from "../operations/services.ts";
import { webSpec } from "../operations/specs.ts";
import { scenario } from "../scenario.ts";

scenario(
  "a canary waits under another leader, and no client notices",
  { nodes: 3, managers: 3 },
  async ({ cluster, random, converge }) => {
    const images = () => cluster.programs.map(({ config }) => config.image).sort();
    await create(cluster, random, { ...webSpec(2), Labels: { [LABELS.canary.name]: "50%" } });
    await converge();
    const ports = servedPorts(cluster);
    cluster.calm = { entries: new Set(cluster.nodes), ports, uninterrupted: "web1" };
    await setImage(cluster, random, "web1", "slow:latest");
    await restartDaemon(cluster, random, cluster.leader as SimNode);
    await cluster.world.sleep(15_000);
    assert.deepEqual(images(), ["quick:latest", "quick:latest", "slow:latest"]);
    await promote(cluster, random, "web1");
    await converge();
    assert.deepEqual(images(), ["slow:latest", "slow:latest"]);
  },
);
