/** The places of a Compose project's tasks, with the marks that `weft deploy` gives their mounts. */
import assert from "node:assert/strict";
import { withNamedVolumes } from "../../../../src/commands/deploy/unnamed-volumes.ts";
import { COMPOSE_SERVICE_LABEL } from "../../../../src/shared/cluster/volumes/project-mounts.ts";
import type { SimNode } from "../node.ts";
import { setAvailability } from "../operations/nodes.ts";
import { update } from "../operations/operation.ts";
import { create, scale } from "../operations/services.ts";
import type { ServiceSpec } from "../operations/specs.ts";
import type { Stage } from "../run.ts";
import { scenario } from "../scenario.ts";

const SIZE = { nodes: 3, managers: 1 };
const STEP_MS = 20_000;

const serviceOf = (Name: string, Mounts: readonly object[], Replicas = 1) => ({
  Name,
  Labels: { [COMPOSE_SERVICE_LABEL]: Name, "com.docker.stack.namespace": "shop" },
  TaskTemplate: { ContainerSpec: { Image: "quick:latest", Mounts } },
  Mode: { Replicated: { Replicas } },
});

async function hostsOf({ cluster }: Stage, name: string): Promise<string> {
  await cluster.world.sleep(STEP_MS);
  const running = cluster.programs.filter((it) => it.service === name && it.isListening);
  return String(running.map(({ host }) => host.name).sort());
}

scenario("project mounts: new replicas share the volume", SIZE, async (stage) => {
  const { cluster, random, converge } = stage;
  await converge();
  await create(
    cluster,
    random,
    serviceOf("wiki", [{ Type: "volume", Source: "v", Target: "/v" }], 2),
  );
  assert.match(await hostsOf(stage, "wiki"), /^(n\d),\1$/);
  await scale(cluster, random, "wiki", 3);
  assert.match(await hostsOf(stage, "wiki"), /^(n\d),\1,\1$/);
});

scenario("project mounts: services with a chain of volumes share a node", SIZE, async (stage) => {
  const { cluster, random, converge } = stage;
  const using = (...names: readonly string[]) =>
    names.map((Source) => ({ Type: "volume", Source, Target: `/${Source}` }));
  await converge();
  await create(cluster, random, serviceOf("both", using("a", "b"), 0));
  await create(cluster, random, serviceOf("left", using("a")));
  await create(cluster, random, serviceOf("right", using("b")));
  assert.equal(await hostsOf(stage, "right"), await hostsOf(stage, "left"));
});

scenario("project mounts: a path is created only if no node has it", SIZE, async (stage) => {
  const { cluster, random, converge } = stage;
  const bind = (Source: string) => [
    { Type: "bind", Source, Target: "/a", ReadOnly: true, BindOptions: { CreateMountpoint: true } },
  ];
  await converge();
  for (const { engine } of cluster.nodes)
    for (const path of ["/old", "/new"]) engine.directories.lack(path);
  (cluster.nodes[1] as SimNode).engine.directories.make("/old");
  await create(cluster, random, serviceOf("old", bind("/old"), 3));
  assert.equal(await hostsOf(stage, "old"), "n2,n2,n2");
  await create(cluster, random, serviceOf("new", bind("/new")));
  assert.match(await hostsOf(stage, "new"), /^n\d$/);
});

scenario("project mounts: a reader joins the writer that creates its path", SIZE, async (stage) => {
  const { cluster, random, converge } = stage;
  const mount = {
    Type: "bind",
    Source: "/new",
    Target: "/a",
    BindOptions: { CreateMountpoint: true },
  };
  await converge();
  for (const { engine } of cluster.nodes) engine.directories.lack("/new");
  await create(cluster, random, serviceOf("writer", [mount]));
  await create(cluster, random, serviceOf("reader", [{ ...mount, ReadOnly: true }], 2));
  const home = await hostsOf(stage, "writer");
  assert.equal(await hostsOf(stage, "reader"), "");
  cluster.nodes.find(({ host }) => host.name === home)?.engine.directories.make("/new");
  assert.equal(await hostsOf(stage, "reader"), `${home},${home}`);
});

scenario("project mounts: a volume gets its name on the node of its files", SIZE, async (stage) => {
  const { cluster, random, converge } = stage;
  const [n1, n2] = cluster.nodes as [SimNode, SimNode];
  await converge();
  for (const node of [n1, n2]) await setAvailability(cluster, random, node, "pause");
  await create(cluster, random, serviceOf("busy", [], 2));
  await create(cluster, random, serviceOf("db", []));
  assert.equal(await hostsOf(stage, "db"), "n3");
  for (const node of [n1, n2]) await setAvailability(cluster, random, node, "active");
  await update<ServiceSpec>(cluster, random, "/services/db", (spec) => ({
    ...spec,
    ...withNamedVolumes({ ...spec }, ["/data"]),
  }));
  assert.equal(await hostsOf(stage, "db"), "n3");
});
