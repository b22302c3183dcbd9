/** `docker service create`, `scale`, `update`, `rollback` and `rm`. */
import type { Random } from "../../../../src/base/random.ts";
import type { Cluster } from "../cluster.ts";
import { between, chance, pick } from "../world/chance.ts";
import { anyManager, type Inspected, NotApplicable, type Operation, update } from "./operation.ts";
import {
  BROKEN_IMAGE,
  GOOD_IMAGES,
  KINDS,
  type Kind,
  kindOf,
  port,
  replicas,
  type ServiceSpec,
} from "./specs.ts";

/** Further services would cost time, and bring no new cases. */
const SERVICES_MAX = 4;

export const SERVICE_OPERATIONS: readonly Operation[] = [
  { name: "create a service", weight: 3, keepsServing: true, run: createService },
  {
    name: "scale a service",
    weight: 4,
    keepsServing: true,
    async run(cluster, random) {
      const name = anyService(cluster, random, ["web"]);
      await scale(cluster, random, name, replicas(random, cluster.nodes.length));
    },
  },
  {
    name: "scale to zero and back",
    weight: 2,
    run: (cluster, random) =>
      scaleToZeroAndBack(cluster, random, anyService(cluster, random, ["web", "db", "ledger"])),
  },
  {
    name: "update a service",
    weight: 6,
    run: (cluster, random) =>
      setImage(cluster, random, anyService(cluster, random), pick(random, GOOD_IMAGES)),
  },
  {
    name: "update to a broken image",
    weight: 3,
    async run(cluster, random) {
      const name = anyService(cluster, random, ["web", "edge"]);
      // With stop-first, the slots that get the version may be all that the service has.
      const { order, failureAction } = serviceNamed(cluster, name)?.spec.updateConfig ?? {};
      if (order !== "start-first" || failureAction === "continue") cluster.calm?.ports.delete(name);
      await setImage(cluster, random, name, BROKEN_IMAGE);
    },
  },
  {
    name: "roll a service back",
    weight: 2,
    async run(cluster, random) {
      const name = anyService(cluster, random);
      const { spec, previousSpec } = serviceNamed(cluster, name) ?? {};
      // The earlier spec may have had no task, a broken image or another port.
      const isServing =
        previousSpec?.taskTemplate.containerSpec.image !== BROKEN_IMAGE &&
        previousSpec?.mode.replicated?.replicas !== 0 &&
        JSON.stringify(previousSpec?.endpointSpec) === JSON.stringify(spec?.endpointSpec);
      if (!isServing) cluster.calm?.ports.delete(name);
      cluster.note(`docker service rollback ${name}`);
      await update(cluster, random, `/services/${name}`, (same) => same, "&rollback=previous");
    },
  },
  {
    name: "keep a service off a node",
    weight: 1,
    async run(cluster, random) {
      const name = anyService(cluster, random, ["web", "db", "ledger"]);
      // The first node takes every task.
      const Constraints = [`node.hostname!=n${between(random, 2, cluster.nodes.length + 1)}`];
      cluster.note(`docker service update --constraint ${Constraints.join()} ${name}`);
      await changeService(cluster, random, name, (spec) => ({
        ...spec,
        TaskTemplate: { ...spec.TaskTemplate, Placement: { Constraints } },
      }));
    },
  },
  {
    name: "publish another port",
    weight: 1,
    async run(cluster, random) {
      const name = anyService(cluster, random, ["web", "edge"]);
      const EndpointSpec = { Ports: [port(random, "ingress")] };
      cluster.calm?.ports.delete(name);
      cluster.note(`docker service update ${name}: ${JSON.stringify(EndpointSpec)}`);
      await changeService(cluster, random, name, (spec) => ({ ...spec, EndpointSpec }));
    },
  },
  {
    name: "remove a service and deploy it again",
    weight: 2,
    run: (cluster, random) =>
      redeploy(cluster, random, anyService(cluster, random, ["files", "db"])),
  },
  {
    name: "remove a service",
    weight: 1,
    async run(cluster, random) {
      const name = anyService(cluster, random);
      cluster.calm?.ports.delete(name);
      cluster.note(`docker service rm ${name}`);
      await cluster.ask(anyManager(cluster, random), "DELETE", `/services/${name}`);
    },
  },
];

export async function createService(cluster: Cluster, random: Random): Promise<void> {
  if ((cluster.objects?.list("service").length ?? 0) >= SERVICES_MAX)
    throw new NotApplicable("the cluster has enough services");
  const kind = chance(random, 0.4) ? "web" : (pick(random, Object.keys(KINDS)) as Kind);
  await createOfKind(cluster, random, kind);
}

export async function createOfKind(cluster: Cluster, random: Random, kind: Kind): Promise<void> {
  cluster.count("names");
  const Name = `${kind}${cluster.counts.get("names")}`;
  const { TaskTemplate: task, ...spec } = KINDS[kind](random, cluster.nodes.length);
  // Services of one kind share their volume. Without the variable they would be twins, and one would wait.
  const ContainerSpec = { ...task.ContainerSpec, Env: [`NAME=${Name}`] };
  await create(cluster, random, { Name, ...spec, TaskTemplate: { ...task, ContainerSpec } });
}

export async function create(cluster: Cluster, random: Random, spec: ServiceSpec): Promise<void> {
  cluster.note(`docker service create ${JSON.stringify(spec)}`);
  await cluster.ask(anyManager(cluster, random), "POST", "/services/create", spec);
}

/** As `docker stack rm` with `docker stack deploy` in the next line. */
export async function redeploy(cluster: Cluster, random: Random, name: string): Promise<void> {
  const [manager, path] = [anyManager(cluster, random), `/services/${name}`];
  const { Spec } = await cluster.ask<Inspected<ServiceSpec>>(manager, "GET", path);
  cluster.note(`docker service rm ${name}`);
  await cluster.ask(manager, "DELETE", path);
  await create(cluster, random, Spec);
}

/** Replaces all tasks, also if they have this image. */
export async function setImage(cluster: Cluster, random: Random, name: string, Image: string) {
  cluster.note(`docker service update --force --image ${Image} ${name}`);
  await changeService(cluster, random, name, ({ TaskTemplate: task, ...spec }) => ({
    ...spec,
    TaskTemplate: {
      ...task,
      ContainerSpec: { ...task.ContainerSpec, Image },
      ForceUpdate: (task.ForceUpdate ?? 0) + 1,
    },
  }));
}

export async function scale(cluster: Cluster, random: Random, name: string, Replicas: number) {
  cluster.note(`docker service scale ${name}=${Replicas}`);
  const Mode = { Replicated: { Replicas } };
  await changeService(cluster, random, name, (spec) => ({ ...spec, Mode }));
}

export async function scaleToZeroAndBack(cluster: Cluster, random: Random, name: string) {
  cluster.calm?.ports.delete(name);
  await scale(cluster, random, name, 0);
  await cluster.world.sleep(random.next() * 2_000);
  await scale(cluster, random, name, 1);
}

function changeService(
  cluster: Cluster,
  random: Random,
  name: string,
  change: (spec: ServiceSpec) => ServiceSpec,
): Promise<void> {
  return update(cluster, random, `/services/${name}`, change);
}

function serviceNamed(cluster: Cluster, name: string) {
  return cluster.objects?.list("service").find(({ spec }) => spec.name === name);
}

export function anyService(cluster: Cluster, random: Random, kinds?: readonly Kind[]): string {
  const names = cluster.objects?.list("service").map(({ spec }) => spec.name) ?? [];
  const name = pick(
    random,
    names.filter((one) => kinds?.includes(kindOf(one)) ?? kindOf(one) in KINDS).sort(),
  );
  if (name === undefined) throw new NotApplicable("there is no such service");
  return name;
}
