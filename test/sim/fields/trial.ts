/** Sends requests with and without some fields to a simulated cluster. */
import { recordOf } from "../../../src/base/data/decode.ts";
import { Cluster, CommandError } from "../cluster/cluster.ts";
import { STORAGE_DRIVER } from "../cluster/edges/storage.ts";
import type { SimNode } from "../cluster/node.ts";
import { BOOT_MS, LISTEN_ADDR } from "../cluster/operations/nodes.ts";
import { update } from "../cluster/operations/operation.ts";
import { World } from "../cluster/world/world.ts";
import { factsOf, linesOf } from "./facts.ts";

/**
 * By paths such as "service.EndpointSpec.Ports[].Protocol", where `[]` is a list of one item. The first name selects the
 * request. The texts "$secret" and "$config" stand for those objects' IDs.
 */
export type Values = Readonly<Record<string, unknown>>;

export interface Trial {
  /** The common start of the paths in `fields`. */
  readonly at: string;
  /** Each field's value, and a part of a fact that the cluster must show only with these fields. */
  readonly fields: Readonly<Record<string, readonly [value: unknown, evidence: string | RegExp]>>;
  /** Both runs have these values. */
  readonly given?: Values;
  /** Runs when the service has had time to start. */
  readonly script?: (stage: Stage) => Promise<unknown>;
}

export interface Stage {
  readonly cluster: Cluster;
  readonly manager: SimNode;
  /** Sends the body of `request` to this path. */
  readonly post: (path: string, request: string) => Promise<unknown>;
  /** Updates the service with its first spec and these values, and waits. */
  readonly deploy: (values: Values, query?: string) => Promise<void>;
}

export const TASK = "service.TaskTemplate";
export const CONTAINER = `${TASK}.ContainerSpec`;
export const SECOND_NS = 1_000_000_000;
export const HOUR_NS = 3_600 * SECOND_NS;

const START_MS = 4_000;
const UPDATE_MS = 30_000;

/** A run has `init` and `service`, and the other requests that its values name. */
const REQUESTS = {
  init: { ListenAddr: LISTEN_ADDR, AdvertiseAddr: "eth0" },
  join: {
    ListenAddr: LISTEN_ADDR,
    AdvertiseAddr: "eth0",
    RemoteAddrs: ["$manager"],
    JoinToken: "$token",
  },
  swarm: {},
  secret: { Name: "key", Data: btoa("{{.Service.Name}}") },
  config: { Name: "key", Data: btoa("{{.Service.Name}}") },
  network: { Name: "lan", Driver: "overlay" },
  volume: {
    Name: "data",
    Driver: STORAGE_DRIVER,
    ClusterVolumeSpec: { AccessMode: { MountVolume: {} } },
  },
  service: { Name: "web", TaskTemplate: { ContainerSpec: { Image: "quick:latest" } } },
};

/** A trial for each field, because their effects would hide each other. */
export function separately({ fields, ...trial }: Trial): readonly Trial[] {
  return Object.entries(fields).map(([path, field]) => ({ ...trial, fields: { [path]: field } }));
}

/** Resolves with the facts of the run, one in each line. A refused request ends it. */
export async function runTrial(values: Values, script: Trial["script"]): Promise<string> {
  const world = new World(1);
  const cluster = new Cluster(world);
  const facts: string[] = [];
  await world.run(async () => {
    try {
      await play(cluster, values, script);
      facts.push(...(await factsOf(cluster)));
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      facts.push(`refused: ${error.message}`);
    }
  });
  return [...world.history.entries.map(({ text }) => text), ...facts, ""].join("\n");
}

async function play(cluster: Cluster, values: Values, script: Trial["script"]): Promise<void> {
  const { world } = cluster;
  const has = (request: string): boolean =>
    request === "service" || Object.keys(values).some((path) => path.startsWith(`${request}.`));
  const manager = equipped(cluster.addNode());
  const worker = has("join") ? cluster.addNode() : undefined;
  const names = new Map<unknown, unknown>([["$manager", manager.host.address]]);
  const bodyOf = (request: string, more: Values = {}): unknown => {
    const all = Object.entries({ ...values, ...more }).reduce<unknown>(
      (tree, [path, value]) => withValue(tree, path.replaceAll("[]", ".[]").split("."), value),
      REQUESTS,
    );
    return JSON.parse(
      JSON.stringify(recordOf(all)[request]),
      (_key, value: unknown) => names.get(value) ?? value,
    );
  };
  const post: Stage["post"] = (path, request) =>
    cluster.ask(manager, "POST", path, bodyOf(request));
  await world.sleep(BOOT_MS);
  await post("/swarm/init", "init");
  if (has("swarm")) await update(cluster, world.random, "/swarm", () => bodyOf("swarm"));
  names.set("$token", cluster.objects?.list("cluster")[0]?.joinTokens.worker);
  if (worker !== undefined) await cluster.ask(worker, "POST", "/swarm/join", bodyOf("join"));
  for (const kind of ["secret", "config", "network", "volume", "service"].filter(has)) {
    const { ID, Warning, Warnings } = recordOf(await post(`/${kind}s/create`, kind));
    names.set(`$${kind}`, ID);
    for (const line of linesOf("warning", Warning ?? Warnings)) cluster.note(line);
  }
  await world.sleep(START_MS);
  const deploy: Stage["deploy"] = async (more, query) => {
    await update(cluster, world.random, "/services/web", () => bodyOf("service", more), query);
    await world.sleep(UPDATE_MS);
  };
  await script?.({ cluster, manager, post, deploy });
}

/** Gives the host four GPUs and two of the Engine's own drivers. */
function equipped(node: SimNode): SimNode {
  const { engine } = node;
  engine.plugins = [
    ...engine.plugins,
    { type: "Network", name: "macvlan" },
    { type: "Volume", name: "local" },
  ];
  engine.resources = {
    ...engine.resources,
    genericResources: [{ discreteResourceSpec: { kind: "gpu", value: 4 } }],
  };
  return node;
}

function withValue(tree: unknown, [key, ...rest]: readonly string[], value: unknown): unknown {
  if (key === undefined) return value;
  if (key === "[]") return [withValue(Array.isArray(tree) ? tree[0] : undefined, rest, value)];
  return { ...recordOf(tree), [key]: withValue(recordOf(tree)[key], rest, value) };
}
