/** With the policy `stay`, a database waits for the node with its data. */
import assert from "node:assert/strict";
import { update } from "../operations/operation.ts";
import { create } from "../operations/services.ts";
import { KINDS, type ServiceSpec } from "../operations/specs.ts";
import { scenario } from "../scenario.ts";

scenario(
  "a constraint against a database's node starts no task on an empty volume",
  { nodes: 3, managers: 1 },
  async ({ cluster, random, converge }) => {
    const spec = { Name: "db1", ...KINDS.db(random) };
    const busyNodes = () => cluster.nodes.filter(({ engine }) => engine.programs.size > 0);
    const placesAfter = async (change: Promise<unknown>) => {
      await change;
      await cluster.world.sleep(40_000);
      await converge();
      return busyNodes().map(({ name }) => name);
    };
    const deploy = (next: ServiceSpec) => update(cluster, random, "/services/db1", () => next);
    const [home] = await placesAfter(create(cluster, random, spec));
    const Placement = { Constraints: [`node.hostname!=${home}`] };
    const elsewhere = { ...spec, TaskTemplate: { ...spec.TaskTemplate, Placement } };

    assert.deepEqual(await placesAfter(deploy(elsewhere)), [home]);
    await cluster.ask(cluster.nodes[0] ?? assert.fail(), "DELETE", "/services/db1");
    assert.deepEqual(await placesAfter(create(cluster, random, elsewhere)), []);
    assert.deepEqual(await placesAfter(deploy(spec)), [home]);
  },
);
