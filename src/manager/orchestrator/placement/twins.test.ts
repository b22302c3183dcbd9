import assert from "node:assert/strict";
import { test } from "node:test";
import type { ContainerSpec, ServiceSpec } from "../../../shared/cluster/objects.ts";
import { makeConfig } from "../../../shared/cluster/testing/factories.ts";
import { diagnoser } from "../../causes/diagnosis.ts";
import { putRelease } from "../../store/records/releases.ts";
import type { SimulatedCluster } from "../testing/simulated-cluster.ts";
import {
  DATA,
  READ_ONLY,
  remove,
  scale,
  setPolicy,
  stayingCluster,
} from "../testing/volume-clusters.ts";

const POSTGRES = { image: "postgres:15", env: ["A=1", "B=2"], mounts: [DATA] };
const BIND = { type: "bind", source: "/srv/db", target: "/data" } as const;
const CACHE = { labels: { "weft.failover.after": "0" } };
const CONFIG = makeConfig("blog");
const GLOBAL = { mode: { global: {} } };
const JOB = { mode: { replicatedJob: { maxConcurrent: 1, totalCompletions: 1 } } };

interface Differences {
  readonly container?: Partial<ContainerSpec>;
  readonly spec?: Partial<ServiceSpec>;
  readonly on?: string;
}

async function create(
  cluster: SimulatedCluster,
  id: string,
  { container, spec, on }: Differences = {},
) {
  const placement = { constraints: on === undefined ? [] : [`node.id==${on}`] };
  const task = { containerSpec: { ...POSTGRES, ...container }, placement };
  const ofJob = spec === JOB && { jobStatus: { jobIteration: 0, lastExecution: "" } };
  await cluster.createService({ id, spec: { name: id, ...spec }, task, ...ofJob });
  await cluster.advance(1_000);
}

/** What the nodes report about the image. */
const IMAGES = { "a database's image": ["/data"], "another image": [] };

async function renamed(
  ofNew?: Differences,
  ofOld?: Differences,
  image: keyof typeof IMAGES = "a database's image",
): Promise<SimulatedCluster> {
  const cluster = await stayingCluster(["n1", "n2"]);
  await cluster.store.update((tx) => tx.put("config", CONFIG));
  const targets = IMAGES[image];
  for (const name of [POSTGRES.image, ofNew?.container?.image])
    if (name) cluster.declaredMounts.set(name, targets);
  await create(cluster, "old", ofOld);
  await create(cluster, "new", ofNew);
  return cluster;
}

async function runningLater(cluster: SimulatedCluster): Promise<string> {
  await cluster.advance(120_000);
  return ["old", "new"].filter((id) => cluster.running(id).length > 0).join(" ");
}

function end(cluster: SimulatedCluster, id: string, state: "failed" | "complete" = "failed") {
  return cluster.endTask(cluster.running(id)[0]?.id ?? assert.fail(`${id} does not run`), state);
}

function diagnosisOfNew({ store }: SimulatedCluster) {
  const snapshot = store.view();
  return diagnoser(snapshot, 0)(snapshot.get("service", "new") ?? assert.fail());
}

const EVENTS: Readonly<Record<string, (cluster: SimulatedCluster) => Promise<unknown>>> = {
  "a crash": (cluster) => end(cluster, "old"),
  "a new leader": (cluster) => cluster.restart(),
  "an update": (cluster) =>
    cluster.updateService("old", (spec) => ({
      ...spec,
      taskTemplate: { ...spec.taskTemplate, forceUpdate: 1 },
    })),
  async "a drain"(cluster) {
    await cluster.changeNode("n1", { availability: "drain" });
    await cluster.advance(60_000);
    await cluster.changeNode("n1", { availability: "active" });
  },
  async "an outage of the node"(cluster) {
    await cluster.changeNode("n1", { state: "down" });
    await cluster.advance(120_000);
    await cluster.changeNode("n1", { state: "ready" });
  },
};

test("a renamed service waits, names both exits, and gets the data when the old one is removed", async () => {
  await using cluster = await renamed();
  assert.equal(await runningLater(cluster), "old");
  const { causes, condition } = diagnosisOfNew(cluster);
  assert.equal(condition, "failing");
  assert.match(causes[0]?.problem ?? "", /service old runs the same program on volume data/);
  assert.match(causes[0]?.fix ?? "", /'docker service rm old'.*'docker service rm new'/);
  await remove(cluster, "old");
  assert.equal(cluster.spread("new"), "n1:1");
});

for (const [event, happen] of Object.entries(EVENTS)) {
  for (const [mode, spec] of Object.entries({ replicated: {}, global: GLOBAL })) {
    test(`the older of two ${mode} twins keeps the volume over ${event}`, async () => {
      await using cluster = await renamed({ spec }, { spec });
      await happen(cluster);
      assert.equal(await runningLater(cluster), "old");
    });
  }

  test(`twins that run together still do after ${event}, and after a stop of both`, async () => {
    await using cluster = await renamed({ spec: CACHE, on: "n1" });
    await cluster.updateService("new", (spec) => ({ ...spec, labels: {} }));
    await happen(cluster);
    assert.equal(await runningLater(cluster), "old new");
    for (const replicas of [0, 1])
      for (const id of ["old", "new"]) await scale(cluster, id, replicas);
    assert.equal(await runningLater(cluster), "old new");
  });
}

const file = { name: "/site.conf", uid: "0", gid: "0", mode: 0o444 };
const ports = [
  { protocol: "tcp", targetPort: 80, publishedPort: 81, publishMode: "host" },
] as const;
const ALWAYS = Object.keys(IMAGES);
const FOR_DATABASES = ["a database's image"];

const DIFFERENCES: readonly (readonly [string, Differences, waits: readonly string[]])[] = [
  ["another digest", { container: { image: "postgres:15@sha256:1" } }, ALWAYS],
  ["another order of variables", { container: { env: ["B=2", "A=1"] } }, ALWAYS],
  ["a trailing slash", { container: { mounts: [{ ...DATA, target: "/data/" }] } }, ALWAYS],
  [
    "another stack's labels",
    {
      container: {
        labels: { "com.docker.stack.namespace": "b" },
        mounts: [{ ...DATA, volumeOptions: { labels: { a: "b" } } }],
      },
    },
    ALWAYS,
  ],
  ["the mode of a job", { spec: JOB }, ALWAYS],
  ["the policy leave", { spec: { labels: { "weft.volumes": "leave" } } }, ALWAYS],
  ["another variable", { container: { env: ["A=1"] } }, FOR_DATABASES],
  ["another tag", { container: { image: "docker.io/library/postgres:16" } }, FOR_DATABASES],
  [
    "another config",
    { container: { configs: [{ configID: CONFIG.id, configName: "blog", file }] } },
    FOR_DATABASES,
  ],
  ["another port", { spec: { endpointSpec: { mode: "vip", ports } } }, FOR_DATABASES],
  ["another repository", { container: { image: "pgvector:15" } }, FOR_DATABASES],
  ["options for the server", { container: { args: ["-c", "fsync=off"] } }, FOR_DATABASES],
  [
    "the server's name and options",
    { container: { args: ["postgres", "-c", "fsync=off"] } },
    FOR_DATABASES,
  ],
  [
    "another repository's server",
    { container: { image: "valkey/valkey", args: ["valkey-server", "--save", "60"] } },
    FOR_DATABASES,
  ],
  ["another program with options", { container: { command: ["cron", "-f"] } }, []],
  ["a subcommand", { container: { args: ["postgres", "worker"] } }, []],
  ["another command", { container: { args: ["worker"] } }, []],
  [
    "another subpath",
    { container: { mounts: [{ ...DATA, volumeOptions: { subpath: "b" } }] } },
    [],
  ],
  ["a read-only mount", { container: { mounts: [READ_ONLY] } }, []],
  ["another node", { on: "n2" }, []],
  ["the label for a cache", { spec: CACHE, on: "n1" }, []],
];

for (const [difference, ofNew, waits] of DIFFERENCES) {
  test(`a service with ${difference} waits with ${waits.join(", ") || "no image"}`, async () => {
    for (const image of Object.keys(IMAGES) as (keyof typeof IMAGES)[]) {
      await using cluster = await renamed(ofNew, {}, image);
      assert.equal(await runningLater(cluster), waits.includes(image) ? "old" : "old new", image);
    }
  });
}

test("a twin waits for a directory of the host, and with the cluster's policy leave", async () => {
  const bound = { container: { mounts: [BIND] }, on: "n1" };
  await using cluster = await renamed(bound, bound);
  await setPolicy(cluster, "leave");
  await cluster.restart();
  assert.equal(await runningLater(cluster), "old");
  assert.match(diagnosisOfNew(cluster).causes[0]?.problem ?? "", /on directory \/srv\/db,/);
});

test("a database's twin is not told to add a variable, because that would not start it", async () => {
  for (const [image, exit] of [
    ["a database's image", /another program.*--label-add weft.failover.after=0 new/],
    ["another image", /--env-add WRITER=new new/],
  ] as const) {
    await using cluster = await renamed({}, {}, image);
    assert.match(diagnosisOfNew(cluster).causes[0]?.fix ?? "", exit);
  }
});

test("a waiting twin starts when the other service publishes a port", async () => {
  await using cluster = await renamed({}, {}, "another image");
  const endpointSpec = { mode: "vip", ports: [{ ...ports[0], publishMode: "ingress" }] } as const;
  await cluster.updateService("old", (spec) => ({ ...spec, endpointSpec }));
  assert.equal(await runningLater(cluster), "old new");
});

test("blue and green continue to share a volume when both have the same version", async () => {
  await using cluster = await renamed({ container: { image: "postgres:16" } }, {}, "another image");
  await cluster.updateService("new", (spec) => ({
    ...spec,
    taskTemplate: { ...spec.taskTemplate, containerSpec: POSTGRES },
  }));
  assert.equal(await runningLater(cluster), "old new");
});

test("services whose volumes are named after them are no twins", async () => {
  const own = { container: { mounts: [{ ...DATA, source: "{{.Service.Name}}" }] }, on: "n1" };
  await using cluster = await renamed(own, own);
  assert.equal(await runningLater(cluster), "old new");
});

test("the older service waits if its twin has started during its stop", async () => {
  await using cluster = await renamed();
  await scale(cluster, "old", 0);
  await scale(cluster, "old", 1);
  assert.equal(await runningLater(cluster), "new");
});

test("a twin that is deployed during a drain does not start with the old service", async () => {
  await using cluster = await stayingCluster(["n1", "n2"]);
  await create(cluster, "old");
  await cluster.changeNode("n1", { availability: "drain" });
  await create(cluster, "new");
  await cluster.changeNode("n1", { availability: "active" });
  assert.equal(await runningLater(cluster), "old");
});

test("a job starts when its twin's run has ended", async () => {
  await using cluster = await renamed({ spec: JOB, on: "n1" }, { spec: JOB, on: "n1" });
  assert.equal(await runningLater(cluster), "old");
  await end(cluster, "old", "complete");
  assert.equal(await runningLater(cluster), "new");
});

test("a twin that has ended for good keeps no task waiting", async () => {
  await using cluster = await stayingCluster(["n1"]);
  const task = { containerSpec: POSTGRES, restartPolicy: { condition: "none" } } as const;
  await cluster.createService({ id: "old", spec: { name: "old" }, task });
  await create(cluster, "new");
  await end(cluster, "old");
  assert.equal(await runningLater(cluster), "new");
});

for (const [order, images] of Object.entries({
  after: ["app", "proxy"],
  before: ["proxy", "app"],
})) {
  test(`a web server that is created ${order} its app shares the app's volume`, async () => {
    await using cluster = await stayingCluster(["n1"]);
    cluster.declaredMounts.set("app", ["/data"]);
    await create(cluster, "old", { container: { image: images[0] ?? "" } });
    await create(cluster, "new", { container: { image: images[1] ?? "" } });
    assert.equal(await runningLater(cluster), "old new");
  });
}

test("a twin waits while the older service pulls another repository's image", async () => {
  await using cluster = await stayingCluster(["n1"]);
  for (const image of ["redis", "valkey"]) cluster.declaredMounts.set(image, ["/data"]);
  cluster.pulled.add("redis");
  await create(cluster, "old", { container: { image: "redis" } });
  await create(cluster, "new", { container: { image: "valkey" } });
  cluster.pulled.clear();
  assert.equal(await runningLater(cluster), "old");
});

for (const [image, running] of [
  ["another image", "old new"],
  ["a database's image", "old"],
] as const) {
  test(`of two equal services in one file with ${image}, these run: ${running}`, async () => {
    const spec = { labels: { "com.docker.stack.namespace": "shop" } };
    await using cluster = await renamed({ spec }, { spec }, image);
    await cluster.store.update((tx) => {
      const specs = tx.list("service").map((service) => service.spec);
      const origin = {
        user: "ada",
        files: [],
        choices: {},
        createdAt: "",
        state: { kind: "good", at: "" },
      } as const;
      putRelease(tx, { ...origin, stack: "shop", number: 1, specs });
    });
    await cluster.restart();
    assert.equal(await runningLater(cluster), running);
  });
}

test("twins both run if either has weft.volumes.shared", async () => {
  const sharing = { spec: { labels: { "weft.volumes.shared": "true" } } };
  for (const labelled of [
    [sharing, {}],
    [{}, sharing],
  ]) {
    await using cluster = await renamed(...labelled);
    assert.equal(await runningLater(cluster), "old new");
  }
});
