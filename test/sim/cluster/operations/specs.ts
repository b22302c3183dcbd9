/** The services that seeds choose from, as Docker's API takes them. */
import type { Random } from "../../../../src/base/random.ts";
import { TARGET_PORT } from "../edges/programs.ts";
import { between, chance, pick } from "../world/chance.ts";

export const GOOD_IMAGES = ["quick:latest", "slow:latest", "checked:latest"] as const;
export const BROKEN_IMAGE = "broken:latest";
export const NETWORK = "backend";
export const VOLUMES = ["accounts", "orders"] as const;
/** Services ask for ports of this small range, which is also the beginning of the range that Weft chooses from. */
const PORTS = { min: 30_000, max: 30_007 };
const SECOND_NS = 1_000_000_000;

export interface ServiceSpec {
  readonly Name: string;
  readonly Labels?: Readonly<Record<string, string>>;
  readonly TaskTemplate: {
    readonly ContainerSpec: {
      readonly Image: string;
      readonly Env?: readonly string[];
      readonly Labels?: object;
      readonly Mounts?: readonly object[];
    };
    readonly Networks?: readonly object[];
    readonly Placement?: object;
    readonly RestartPolicy?: object;
    readonly ForceUpdate?: number;
  };
  readonly Mode: {
    readonly Replicated?: { readonly Replicas: number };
    readonly Global?: object;
    readonly ReplicatedJob?: object;
    readonly GlobalJob?: object;
  };
  readonly UpdateConfig?: { readonly Order: string; readonly [field: string]: unknown };
  readonly EndpointSpec?: { readonly Ports: readonly object[] };
}

/** A service's name begins with its kind. */
export const KINDS = {
  /** Replicas behind a published port. */
  web: (random: Random, nodes: number) => ({
    ...stateless(random),
    Mode: { Replicated: { Replicas: replicas(random, nodes) } },
    EndpointSpec: { Ports: [port(random, "ingress")] },
  }),
  /** One task on each node, behind a published port. */
  edge: (random: Random) => ({
    ...stateless(random),
    Mode: { Global: {} },
    EndpointSpec: { Ports: [port(random, "ingress")] },
  }),
  /** One task on each node, with a port of that node. */
  probe: (random: Random) => ({
    TaskTemplate: { ContainerSpec: { Image: pick(random, GOOD_IMAGES) } },
    Mode: { Global: {} },
    EndpointSpec: { Ports: [{ TargetPort: TARGET_PORT, PublishMode: "host" }] },
  }),
  /** One task with a writable mount, which moves after the default wait. */
  files: (random: Random) =>
    stateful(random, { Type: "volume", Source: "files", Target: "/files" }),
  /** One task with data on its node, which must never run twice. */
  db: (random: Random) => ({
    ...stateful(random, { Type: "volume", Source: "db", Target: "/data" }),
    Labels: { "weft.failover.after": "never" },
  }),
  /** One task with a cluster volume for one node. Other services may wait for the same volume. */
  ledger: (random: Random) => {
    const volume = pick(random, VOLUMES);
    return stateful(random, { Type: "cluster", Source: volume, Target: `/volumes/${volume}` });
  },
} satisfies Record<string, (random: Random, nodes: number) => Omit<ServiceSpec, "Name">>;

export type Kind = keyof typeof KINDS;

/** A service with the defaults of `docker service create`, at port 8080. */
export function webSpec(Replicas: number, Image = "quick:latest"): ServiceSpec {
  return {
    Name: "web1",
    TaskTemplate: { ContainerSpec: { Image } },
    Mode: { Replicated: { Replicas } },
    EndpointSpec: { Ports: [{ TargetPort: TARGET_PORT, PublishedPort: 8080 }] },
  };
}

export function isKind(serviceName: string): boolean {
  return kindOf(serviceName) in KINDS;
}

export function kindOf(serviceName: string): Kind {
  return serviceName.replace(/\d+$/, "") as Kind;
}

/** Mostly few, because a service's only task has most of the special rules. */
export function replicas(random: Random, nodes: number): number {
  return between(random, 1, pick(random, [1, 3, nodes + 3]));
}

export function port(random: Random, mode: string): object {
  const asked = chance(random, 0.5) && { PublishedPort: between(random, PORTS.min, PORTS.max) };
  return { TargetPort: TARGET_PORT, PublishMode: mode, ...asked };
}

function stateless(random: Random) {
  return {
    TaskTemplate: {
      ContainerSpec: { Image: pick(random, GOOD_IMAGES) },
      Networks: chance(random, 0.3) ? [{ Target: NETWORK }] : [],
    },
    UpdateConfig: {
      Order: pick(random, ["stop-first", "start-first"]),
      Parallelism: pick(random, [1, 2, 0]),
      Delay: pick(random, [0, 0, SECOND_NS]),
      FailureAction: pick(random, ["pause", "rollback", "continue"]),
    },
  };
}

function stateful(random: Random, mount: object) {
  return {
    TaskTemplate: { ContainerSpec: { Image: pick(random, GOOD_IMAGES), Mounts: [mount] } },
    Mode: { Replicated: { Replicas: 1 } },
  };
}
