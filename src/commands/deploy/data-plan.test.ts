import assert from "node:assert/strict";
import { it } from "node:test";
import type { Json } from "../../base/data/decode.ts";
import {
  COMPOSE_SERVICE_LABEL,
  UNNAMED_LABEL,
  UNTRACKED_LABEL,
} from "../../shared/cluster/volumes/project-mounts.ts";
import type { OwnPath } from "../compose/project-files.ts";
import { type ClusterData, planData } from "./data-plan.ts";
import { containerIn, mountsIn, withContainer } from "./written-services.ts";

const NO_PATHS = { own: [], created: [] };
const EMPTY: ClusterData = {
  stored: [],
  volumes: new Map(),
  imageVolumes: new Map(),
  anonymous: new Map(),
};
const POSTGRES = { ...EMPTY, imageVolumes: new Map([["postgres", ["/db/data/"]]]) };

const service = (Mounts: readonly Json[] = [], Mode: Json = { Replicated: {} }) => ({
  Name: "shop_db",
  Labels: { "com.docker.stack.namespace": "shop" },
  Mode,
  TaskTemplate: { ContainerSpec: { Image: "postgres", Mounts } },
});
const having = (name: string) => new Map([[name, { hasFiles: true }]]);
const volume = (Source: string, Target: string) => ({ Type: "volume", Source, Target });
const sourcesOf = (spec: Json, cluster: ClusterData) =>
  planData([spec], NO_PATHS, cluster)
    .services.flatMap(mountsIn)
    .map(({ Source }) => Source);
const directory = (more: Partial<OwnPath["volume"]>) => {
  const kept = { name: "shop_data", others: [], isInGit: true, outer: [], ...more };
  return {
    own: [{ name: "./data", sent: 0, isSecret: false, untracked: [], volume: kept }],
    created: [],
  };
};

it("an image's VOLUME and a volume without a name get the same name for each replica", () => {
  const [name] = sourcesOf(service(), POSTGRES);
  assert.match(String(name), /^shop_db-data-\w{6}-\{\{\.Task\.Slot\}\}$/);
  assert.deepEqual(sourcesOf(service([{ Type: "volume", Target: "/db/data" }]), EMPTY), [name]);
  assert.deepEqual(sourcesOf(service([volume("own", "/db")]), POSTGRES), ["own", name]);
  assert.deepEqual(sourcesOf(service([volume("own", "/db/data")]), POSTGRES), ["own"]);
  assert.match(sourcesOf(service([], { Global: {} }), POSTGRES).join(), /^shop_db-data-\w{6}$/);
});

it("a temporary path gets no name, and loses the one that an earlier deploy has given it", () => {
  const paths = ["/tmp", "/var/tmp/", "/run/db", "/var/run/db", "/var/cache/nginx", "/tmpfiles"];
  const imageVolumes = new Map([["postgres", paths]]);
  assert.match(sourcesOf(service(), { ...EMPTY, imageVolumes }).join(), /^shop_db-tmpfiles-[^,]+$/);
  assert.deepEqual(sourcesOf(service([{ Type: "volume", Target: "/tmp" }]), EMPTY), [undefined]);
  const VolumeOptions = { Labels: { [UNNAMED_LABEL]: "/tmp" } };
  const stored = [service([{ ...volume("shop_db-tmp", "/tmp"), VolumeOptions }])];
  assert.deepEqual(sourcesOf(service(), { ...EMPTY, stored }), []);
});

it("a VOLUME that only a task has found gets that name too", () => {
  const anonymous = new Map([["shop_db", ["/db/data"]]]);
  assert.deepEqual(sourcesOf(service(), { ...EMPTY, anonymous }), sourcesOf(service(), POSTGRES));
});

it("a service keeps that volume while the manager lacks its image", () => {
  const { services: stored } = planData([service()], NO_PATHS, POSTGRES);
  assert.deepEqual(planData([service()], NO_PATHS, { ...EMPTY, stored }).services, stored);
});

it("the plan names each new, empty volume once, and no other", () => {
  const spec = service([volume("shop_data", "/a"), volume("shop_new", "/b"), volume("old", "/c")]);
  const { lines } = planData([spec], directory({}), { ...POSTGRES, volumes: having("old") });
  assert.equal(lines.length, 3);
  assert.match(
    lines.join("\n"),
    /\.\/data: the volume shop_data, new and empty\n.*\/db\/data of shop_db: .*new and empty.*stops first.*\n {2}shop_new: a new, empty volume/,
  );
});

it("other files stop only the deploy that would create the volume", () => {
  const paths = directory({ others: ["PG_VERSION", "base/1"] });
  assert.throws(
    () => planData([], paths, EMPTY),
    /2 files that Git does not track: PG_VERSION[^]*--copy-untracked[^]*absolute path[^]*git add[^]*docker volume create shop_data/,
  );
  assert.deepEqual(planData([], paths, { ...EMPTY, volumes: having("shop_data") }).lines, [
    "  ./data: the volume shop_data; 2 untracked files not sent: PG_VERSION, base/1",
  ]);
  const volumes = new Map([
    ["shop_data", { hasFiles: false, labels: { [UNTRACKED_LABEL]: "key" } }],
  ]);
  assert.throws(() => planData([], paths, { ...EMPTY, volumes }), /Pass --copy-untracked again/);
});

it("a new volume hides no files of an outer one, and a copy without Git removes no tracked files", () => {
  const inner = directory({ outer: ["shop_all"] });
  assert.throws(
    () => planData([], inner, { ...EMPTY, volumes: having("shop_all") }),
    /hide its present files/,
  );
  const stored = [service([volume("shop_data", "/a"), { Type: "bind", Target: "/a/." }])];
  assert.throws(
    () =>
      planData([], directory({ isInGit: false }), {
        ...EMPTY,
        stored,
        volumes: having("shop_data"),
      }),
    /Deploy from a clone/,
  );
});

it("only the absolute paths that Compose would create are created", () => {
  const binds = ["/srv/a", "/srv/b"].map((Source) => ({ Type: "bind", Source, Target: Source }));
  const { services } = planData([service(binds)], { own: [], created: ["/srv/a"] }, EMPTY);
  assert.deepEqual(
    services.flatMap(mountsIn).map(({ BindOptions }) => BindOptions),
    [{ CreateMountpoint: true }, undefined],
  );
});

it("a VOLUME gives a converted service a fixed host name, unless it runs with one of its own names", () => {
  const { TaskTemplate, ...plain } = service();
  const spec = {
    ...plain,
    Labels: { [COMPOSE_SERVICE_LABEL]: "db" },
    TaskTemplate: { ...TaskTemplate, Networks: [{ Aliases: ["db"] }] },
  };
  const hostnameOf = (written: Json, Hostname?: string, cluster = POSTGRES) => {
    const stored = [withContainer(written, { Hostname })];
    const [planned = {}] = planData([written], NO_PATHS, { ...cluster, stored }).services;
    return containerIn(planned)["Hostname"];
  };
  assert.deepEqual(
    [hostnameOf(spec), hostnameOf(spec, "removed"), hostnameOf(spec, "db")],
    ["shop-db-{{.Task.Slot}}", "shop-db-{{.Task.Slot}}", "db"],
  );
  assert.equal(hostnameOf(service()), undefined);
  assert.equal(hostnameOf(spec, undefined, { ...POSTGRES, imageVolumes: new Map() }), undefined);
});

it("a converted service keeps its host name when its volume becomes read-only", () => {
  const hostnameOf = (mount: Json) => {
    const spec = {
      ...service([{ ...mount, ReadOnly: true }]),
      Labels: { [COMPOSE_SERVICE_LABEL]: "db" },
    };
    return containerIn(planData([spec], NO_PATHS, EMPTY).services[0] ?? {})["Hostname"];
  };
  assert.equal(hostnameOf(volume("shop_data", "/data")), "shop-db-{{.Task.Slot}}");
  assert.equal(hostnameOf({ Type: "bind", Source: "/etc/ssl", Target: "/ssl" }), undefined);
});

it("the plan calls the files of a VOLUME stored files, as the manual does", () => {
  assert.match(
    planData([service()], NO_PATHS, POSTGRES).lines.join(),
    /With stored files, the task/,
  );
});
