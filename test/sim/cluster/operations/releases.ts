/** `weft deploy` and `weft rollback` of one stack. Other operations leave its services alone. */
import type { Random } from "../../../../src/base/random.ts";
import { type Release, releasesOf } from "../../../../src/manager/store/records/releases.ts";
import type { Cluster } from "../cluster.ts";
import { TARGET_PORT } from "../edges/programs.ts";
import { between, pick } from "../world/chance.ts";
import { anyManager, NotApplicable, type Operation } from "./operation.ts";
import { BROKEN_IMAGE, GOOD_IMAGES } from "./specs.ts";
import { VERSION_LABEL } from "./timing.ts";

export const STACK = "store";
export const FRONT = `${STACK}_front`;
export const WORKER = `${STACK}_worker`;
const FRONT_PORT = 8090;

/** The service whose version is broken. */
export type Defect = "front" | "worker" | "migrate" | undefined;

export const RELEASE_OPERATIONS: readonly Operation[] = [
  {
    name: "deploy a release",
    weight: 3,
    keepsServing: true,
    run(cluster, random) {
      const defects = ["front", "worker", "migrate", undefined, undefined] as const;
      // A new stack stays broken until a user corrects it.
      const defect = goodReleases(cluster).length > 0 ? pick(random, defects) : undefined;
      return deployRelease(cluster, random, defect);
    },
  },
  { name: "roll a stack back", weight: 1, keepsServing: true, run: rollBackStack },
];

export function releasesOfStack({ objects }: Cluster): readonly Release[] {
  return objects === undefined ? [] : releasesOf(objects, STACK);
}

function goodReleases(cluster: Cluster): readonly Release[] {
  return releasesOfStack(cluster).filter(({ state }) => state.kind === "good");
}

export async function deployRelease(
  cluster: Cluster,
  random: Random,
  defect: Defect,
  manager = anyManager(cluster, random),
): Promise<void> {
  cluster.count("releases");
  const version = String(cluster.counts.get("releases"));
  const service = (key: Defect, image: string | undefined, labels = {}, task = {}) => ({
    Name: `${STACK}_${key}`,
    Labels: { "com.docker.stack.namespace": STACK, ...labels },
    TaskTemplate: {
      ContainerSpec: {
        Image: key === defect ? BROKEN_IMAGE : image,
        Labels: { [VERSION_LABEL]: version },
      },
      ...task,
    },
  });
  // A fault must not make a sound migration fail for good.
  const RestartPolicy = { Condition: defect === "migrate" ? "none" : "on-failure" };
  const Services = [
    { ...service("migrate", "once:latest", {}, { RestartPolicy }), Mode: { ReplicatedJob: {} } },
    {
      ...service("front", pick(random, GOOD_IMAGES), { "weft.after": "migrate" }),
      Mode: { Replicated: { Replicas: between(random, 1, 2) } },
      EndpointSpec: { Ports: [{ TargetPort: TARGET_PORT, PublishedPort: FRONT_PORT }] },
    },
    service("worker", pick(random, GOOD_IMAGES)),
  ];
  cluster.note(`weft deploy version ${version} with ${defect ?? "nothing"} broken`);
  await cluster.ask(manager, "POST", `/weft/stacks/${STACK}/releases`, { Services });
}

export async function rollBackStack(cluster: Cluster, random: Random): Promise<void> {
  const target = pick(random, goodReleases(cluster));
  if (target === undefined) throw new NotApplicable("the stack has no good release");
  cluster.note(`weft rollback ${STACK} ${target.number}`);
  const path = `/weft/stacks/${STACK}/rollback`;
  await cluster.ask(anyManager(cluster, random), "POST", path, { Number: target.number });
}
