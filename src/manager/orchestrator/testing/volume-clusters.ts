/** Services with local volumes in a simulated control plane. */
import assert from "node:assert/strict";
import type { Mount, ServiceSpec, VolumePolicy } from "../../../shared/cluster/objects.ts";
import { mountedVolumesOf } from "../../../shared/cluster/volumes/local-volumes.ts";
import { putClaims } from "../../local-volumes/volume-claim-writes.ts";
import { leftCopiesOf, placedClaims } from "../../local-volumes/volume-claims.ts";
import { SimulatedCluster } from "./simulated-cluster.ts";

export const DATA: Mount = { type: "volume", source: "data", target: "/data" };
export const READ_ONLY: Mount = { ...DATA, readOnly: true };
export const STAY = { "weft.volumes": "stay" };

/** The service `db` runs on n1, under the policy `leave`. Other tasks are there too, so the scheduler prefers the other nodes. */
export async function database(
  spec: Partial<ServiceSpec> = {},
  mounts: readonly Mount[] = [DATA],
  nodes: readonly string[] = ["n1", "n2"],
): Promise<SimulatedCluster> {
  const cluster = await leavingCluster(nodes);
  await deploy(cluster, "db", spec, mounts);
  const placement = { constraints: ["node.id==n1"] };
  await cluster.createService({ id: "load", replicas: 5, task: { placement } });
  assert.equal(cluster.spread("db"), "n1:1");
  return cluster;
}

export function deploy(
  cluster: SimulatedCluster,
  id: string,
  spec: Partial<ServiceSpec> = {},
  mounts: readonly Mount[] = [DATA],
) {
  // Without the variable, two of these services would be twins.
  const task = { containerSpec: { image: "v1", env: [`NAME=${id}`], mounts } };
  return cluster.createService({ id, spec: { name: id, ...spec }, task });
}

export async function update(cluster: SimulatedCluster, id: string): Promise<void> {
  await cluster.updateService(id, (spec) => {
    const containerSpec = { ...spec.taskTemplate.containerSpec, image: "v2" };
    return { ...spec, taskTemplate: { ...spec.taskTemplate, containerSpec } };
  });
  await cluster.settle();
}

export async function scale(cluster: SimulatedCluster, id: string, replicas: number) {
  await cluster.updateService(id, (spec) => ({ ...spec, mode: { replicated: { replicas } } }));
  await cluster.settle();
}

export async function remove(cluster: SimulatedCluster, id: string): Promise<void> {
  await cluster.store.update((tx) => tx.delete("service", id));
  await cluster.settle();
}

/** As in the API. */
export async function removeNode(cluster: SimulatedCluster, id: string): Promise<void> {
  await cluster.store.update((tx) => {
    const known = placedClaims(tx);
    tx.delete("node", id);
    putClaims(tx, known);
  });
  await cluster.settle();
}

/** Nodes report these volumes. Until then they report none. */
export async function listVolumes(
  cluster: SimulatedCluster,
  byNode: Readonly<Record<string, readonly string[]>>,
): Promise<void> {
  await cluster.store.update((tx) => {
    for (const [id, localVolumes] of Object.entries(byNode)) {
      const node = tx.get("node", id);
      assert.ok(node?.description);
      tx.put("node", { ...node, description: { ...node.description, localVolumes } });
    }
  });
  await cluster.settle();
}

/** Nodes list a volume as soon as a task with it is prepared there, as their Engines do. */
async function createVolumes(
  cluster: SimulatedCluster,
  memoryVolumes: readonly string[] = [],
): Promise<void> {
  const { store } = cluster;
  await listVolumes(
    cluster,
    Object.fromEntries(
      store
        .view()
        .list("node")
        .map(({ id }) => [id, []]),
    ),
  );
  store.subscribe(({ changes }) => {
    for (const { kind, action, object } of changes) {
      if (kind !== "task" || action !== "update" || object.status.state !== "ready") continue;
      void store.update((tx) => {
        const node = tx.get("node", object.nodeID ?? "");
        assert.ok(node?.description);
        const names = [...(node.description.localVolumes ?? []), ...mountedVolumesOf(object)];
        const localVolumes = [...new Set(names)];
        tx.put("node", {
          ...node,
          description: { ...node.description, localVolumes, memoryVolumes },
        });
      });
    }
  });
}

/** A cluster with the policy `leave`, in which tasks move as on Docker Swarm. */
export async function leavingCluster(...args: Parameters<typeof SimulatedCluster.of>) {
  const cluster = await SimulatedCluster.of(...args);
  await setPolicy(cluster, "leave");
  return cluster;
}

/** A cluster with the default policy, whose nodes list their volumes. */
export async function stayingCluster(
  nodes: readonly string[],
  memoryVolumes?: readonly string[],
): Promise<SimulatedCluster> {
  const cluster = await SimulatedCluster.of(nodes);
  await createVolumes(cluster, memoryVolumes);
  return cluster;
}

/** Each as "data db.1 n2 left n1". */
export function claims(cluster: SimulatedCluster): readonly string[] {
  return placedClaims(cluster.store.view()).map(({ claim, place }) => {
    const left = leftCopiesOf(claim)
      .map(({ name }) => ` left ${name}`)
      .join("");
    return `${claim.volume} ${claim.service}.${claim.slot} ${place.name}${left}`;
  });
}

export async function setPolicy(
  cluster: SimulatedCluster,
  volumePolicy: VolumePolicy,
): Promise<void> {
  await cluster.store.update((tx) => {
    for (const each of tx.list("cluster")) tx.put("cluster", { ...each, volumePolicy });
  });
  await cluster.settle();
}

/** The node announces its shutdown, and is then down. */
export async function shutDown(cluster: SimulatedCluster, id: string): Promise<void> {
  await cluster.store.update((tx) => {
    const node = tx.get("node", id);
    assert.ok(node?.description);
    tx.put("node", { ...node, description: { ...node.description, isShuttingDown: true } });
  });
  await cluster.changeNode(id, { state: "down" });
}
