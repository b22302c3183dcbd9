/** The plan and the commit of a deploy, and a stack's addresses. */
import assert from "node:assert/strict";
import { it } from "node:test";
import type { CommitAnswer, PlanAnswer } from "../../../../manager/releases/plan-answer.ts";
import { isReleaseRecord } from "../../../../manager/store/records/releases.ts";
import { testApi } from "../../testing/test-api.ts";
import type { PlanRequest } from "./stack-answers.ts";

const api = testApi();

const service = (
  key: string,
  { labels = {}, container = {}, ...more }: Record<string, object> = {},
) => ({
  Name: `shop_${key}`,
  Labels: { "com.docker.stack.namespace": "shop", ...labels },
  TaskTemplate: { ContainerSpec: { Image: "app:latest", ...container } },
  ...more,
});
const port = (PublishedPort: number) => ({
  EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort }] },
});
const config = (text: string) => ({
  Name: "shop_page",
  Data: Buffer.from(text).toString("base64"),
});
const reader = (ConfigID: string) =>
  service("web", {
    container: { Configs: [{ ConfigID, ConfigName: "shop_page", File: { Name: "/page" } }] },
  });

async function create(...specs: readonly object[]): Promise<void> {
  for (const spec of specs) await api.post("/services/create", spec);
}

async function deploy(request: Partial<PlanRequest>): Promise<CommitAnswer> {
  return (await api.post("/weft/stacks/shop/releases", request)) as unknown as CommitAnswer;
}

const stored = (key: string) =>
  api.backend.store
    .view()
    .list("service")
    .find(({ spec }) => spec.name === `shop_${key}`) ?? assert.fail(`no service ${key}`);

/** Also asserts that the store stays as it is. */
async function plan(request: Partial<PlanRequest>): Promise<readonly string[]> {
  const { revision } = api.backend.store.view();
  const { Services, Refusals } = (await api.post(
    "/weft/stacks/shop/plan",
    request,
  )) as unknown as PlanAnswer;
  assert.equal(api.backend.store.view().revision, revision);
  if (Refusals.length > 0) return Refusals;
  return Services.map(({ Name, Action, Fields = [] }) => [Name, Action, ...Fields].join(" "));
}

it("a plan says what happens to each service", async () => {
  const job = service("job", { Mode: { ReplicatedJob: {} } });
  await create(service("same"), service("web"), service("old"), job);
  const Services = [
    service("same"),
    service("web", { container: { Env: ["A=1"] }, ...port(8080) }),
    service("new"),
    job,
  ];
  assert.deepEqual(await plan({ Services }), [
    "shop_job run",
    "shop_new create",
    "shop_old left",
    "shop_same keep",
    "shop_web change environment ports",
  ]);
  assert.equal((await plan({ Services, Prune: true }))[2], "shop_old remove");
});

it("a config's content counts, whatever ID the request has", async () => {
  assert.deepEqual(await plan({ Configs: [config("a")], Services: [reader("x")] }), [
    "shop_web create",
  ]);
  const { ID } = await api.post("/configs/create", config("a"));
  await create(reader(ID as unknown as string));
  assert.deepEqual(await plan({ Configs: [config("a")], Services: [reader("x")] }), [
    "shop_web keep",
  ]);
  assert.deepEqual(await plan({ Configs: [config("b")], Services: [reader("x")] }), [
    "shop_web change configs",
  ]);
});

it("a plan takes configs that are together larger than another request", async () => {
  const Configs = [1, 2, 3, 4].map((at) => ({
    ...config("x".repeat(1_000_000)),
    Name: `shop_${at}`,
  }));
  assert.deepEqual(await plan({ Configs, Services: [service("web")] }), ["shop_web create"]);
});

it("an image of the manager is a change only if its content is new", async () => {
  const build = (id: string, layer: string) =>
    api.engine.answers.set("GET /images/app%3Alatest/json", [
      200,
      JSON.stringify({
        Id: `sha256:${id.repeat(64)}`,
        Created: "2030-01-01T00:00:00Z",
        Architecture: "amd64",
        RootFS: { Layers: [layer] },
      }),
    ]);
  build("1", "first");
  await api.get("/services/create", {
    method: "POST",
    body: JSON.stringify(service("web")),
    headers: { "User-Agent": "Docker-Client/29.0.0" },
  });
  build("2", "first");
  assert.deepEqual(await plan({ Services: [service("web")] }), ["shop_web keep"]);
  build("3", "second");
  assert.deepEqual(await plan({ Services: [service("web")] }), ["shop_web change image"]);
});

it("a plan has the refusals of all services, new and old", async () => {
  await create(service("old"), { ...service("other", port(8080)), Labels: {} });
  const refusals = await plan({
    Services: [
      service("good"),
      service("old", { labels: { "weft.http.hots": "a.test" } }),
      service("port", port(8080)),
      service("zone", { container: { Labels: { "weft.http.host": "a.test" } } }),
    ],
  });
  assert.equal(refusals.length, 3);
  assert.match(
    refusals.join("\n"),
    /^service shop_old: .*write weft.http.host\nservice shop_port: .*8080.*\nservice shop_zone: .*under deploy.labels/,
  );
  assert.match(
    (await plan({ Configs: [config("")] })).join(),
    /^config shop_page: .*larger than 0/,
  );
  assert.match(
    (await plan({ Networks: [{ Name: "a b", Driver: "overlay" }] })).join(),
    /^network a b: /,
  );
});

it("two services exchange their ports and host names in one deploy", async () => {
  const site = (key: string, number: number, host: string) =>
    service(key, { ...port(number), labels: { "weft.http.host": host, "weft.http.port": "80" } });
  await create(site("a", 8080, "a.test"), site("b", 8081, "b.test"));
  const Services = [site("a", 8081, "b.test"), site("b", 8080, "a.test")];
  for (const order of [Services, Services.toReversed()])
    assert.deepEqual(await plan({ Services: order }), [
      "shop_a change labels ports",
      "shop_b change labels ports",
    ]);
  assert.match((await plan({ Services: [Services[0], site("b", 8081, "a.test")] })).join(), /8081/);
});

it("a deploy is one transaction, and a refused one writes nothing", async () => {
  const events: string[][] = [];
  api.backend.store.subscribe(({ changes }) => events.push(changes.map(({ kind }) => kind)));
  const Networks = [{ Name: "shop_default", Driver: "overlay" }];
  const request = { Networks, Configs: [config("a")], Services: [reader("x"), service("db")] };
  const wrong = service("wrong", { labels: { "weft.http.hots": "a.test" } });
  const body = JSON.stringify({ ...request, Services: [...request.Services, wrong] });
  const [status] = await api.refusal("/weft/stacks/shop/releases", { method: "POST", body });
  assert.deepEqual([status, events], [400, []]);
  await deploy(request);
  assert.deepEqual(events, [["network", "config", "service", "service", "secret"]]);
});

it("a deploy writes no unchanged service, and one without a change writes nothing", async () => {
  const web = (Env: readonly string[]) => service("web", { container: { Env } });
  const Configs = [config("a")];
  await deploy({ Configs, Services: [web(["A=1"]), service("worker")] });
  const worker = stored("worker");
  const second = { Configs, Services: [web(["A=2"]), service("worker")] };
  assert.equal((await deploy(second)).Release, 2);
  assert.deepEqual(stored("worker"), worker);
  const { revision } = api.backend.store.view();
  const { Release, IsNew } = await deploy(second);
  assert.deepEqual([Release, IsNew, api.backend.store.view().revision], [2, false, revision]);
});

it("no answer shows a release's secrets, variables or logins", async () => {
  const Secrets = [{ Name: "shop_key", Data: Buffer.from("open sesame").toString("base64") }];
  const Services = [service("web", { container: { Env: ["PASSWORD=swordfish"] } })];
  await deploy({ Secrets, Services, Logins: { shop_web: "bG9naW4" }, User: "ada@laptop" });
  assert.equal(stored("web").registryAuth, "bG9naW4");
  const listed = JSON.stringify(await api.get("/weft/stacks/shop/releases"));
  assert.match(listed, /ada@laptop/);
  assert.doesNotMatch(listed, /swordfish|bG9naW4/);
  const [record] = api.backend.store.view().list("secret").filter(isReleaseRecord);
  const content = Buffer.from(record?.spec.data ?? assert.fail(), "base64").toString();
  assert.doesNotMatch(content, new RegExp(`bG9naW4|${Secrets[0]?.Data}`));
  assert.equal((await api.list("/secrets")).length, 1);
  assert.equal((await api.refusal(`/secrets/${record?.id}`))[0], 404);
});

it("a deploy keeps a stored login, unless the image needs none", async () => {
  const Services = [service("web")];
  await deploy({ Services, Logins: { shop_web: "bG9naW4" } });
  await deploy({ Services });
  assert.equal(stored("web").registryAuth, "bG9naW4");
  const { IsNew } = await deploy({ Services, Logins: { shop_web: "" } });
  assert.deepEqual([stored("web").registryAuth, IsNew], [undefined, false]);
});

it("only a changed build gives a service its new name, and a missing one is refused", async () => {
  const nameOf = (tag: string) => `weft.invalid/shop/web:${tag}`;
  const request = (tag: string, layer?: string) => {
    const image = JSON.stringify({ Id: `sha256:${tag.repeat(64)}`, RootFS: { Layers: [layer] } });
    const path = `GET /images/${encodeURIComponent(nameOf(tag))}/json`;
    if (layer !== undefined) api.engine.answers.set(path, [200, image]);
    return { Services: [service("web", { container: { Image: nameOf(tag) } })] };
  };
  const image = () => stored("web").spec.taskTemplate.containerSpec.image;
  await deploy(request("1", "first"));
  assert.deepEqual(await plan(request("2")), ["shop_web keep"]);
  await assert.rejects(deploy(request("2")), /lacks the build/);
  assert.deepEqual([(await deploy(request("2", "first"))).IsNew, image()], [false, nameOf("1")]);
  assert.deepEqual([(await deploy(request("3", "second"))).IsNew, image()], [true, nameOf("3")]);
});

it("each request of a deploy inspects an image once, for all its services", async () => {
  const Services = ["a", "b", "c"].map((key) => service(key));
  const inspections = () => api.engine.seen.filter(({ url }) => url.includes("/images/")).length;
  await plan({ Services });
  assert.equal(inspections(), 1);
  await deploy({ Services });
  assert.equal(inspections(), 2);
});

it("a deploy's pull reaches the node with its login, and no invalid name does", async () => {
  await api.post("/weft/images/pull", { Image: "lan:5000/app:1", Login: "bG9naW4" });
  await assert.rejects(api.post("/weft/images/pull", { Image: "../info" }), /no name of an image/);
  assert.deepEqual(api.backend.calls, ["pull lan:5000/app:1 with bG9naW4"]);
});

it("other files than last time need the stack's name", async () => {
  const apps = { Services: [service("web")], Files: ["apps.yml"], Prune: true };
  await create(service("db"));
  assert.match((await plan(apps)).join(), /--prune would remove all its services, shop_db/);
  await deploy({ Services: [service("db")], Files: ["db.yml"] });
  assert.match(
    (await plan(apps)).join(),
    /last deployed from db.yml. Confirm it with --stack shop/,
  );
  assert.deepEqual(await plan({ ...apps, IsNamed: true }), ["shop_db remove", "shop_web create"]);
});

it("so do another repository and a missing .env, but no further .env and no missing remote", async () => {
  const bare = { Services: [service("web")], Files: ["compose.yaml"] };
  await deploy(bare);
  const whole = { ...bare, EnvFiles: [".env"], Remotes: ["ada/shop", "team/shop"] };
  await deploy(whole);
  assert.match((await plan({ ...whole, EnvFiles: [] })).join(), /last deployed with \.env,/);
  await deploy({ ...whole, Remotes: [] });
  assert.match(
    (await plan({ ...whole, Remotes: ["team/blog"] })).join(),
    /the repository ada\/shop or/,
  );
  assert.deepEqual(await plan({ ...whole, Remotes: ["team/shop"] }), ["shop_web keep"]);
});

it("a job does not become a service, and the refusal names the way out", async () => {
  await create(service("migrate", { Mode: { ReplicatedJob: {} } }));
  const refusals = await plan({ Services: [service("migrate")] });
  assert.match(refusals.join(), /is a job, .*docker service rm shop_migrate/);
});

it("--prune spares the services of inactive profiles", async () => {
  await create(service("web"), service("debug"), service("old"));
  const request = { Services: [service("web")], Inactive: ["shop_web", "shop_debug"], Prune: true };
  assert.deepEqual(await plan(request), [
    "shop_debug inactive",
    "shop_old remove",
    "shop_web keep",
  ]);
});

const writer = (key: string, Image = "app:latest") =>
  service(key, {
    container: { Image, Mounts: [{ Type: "volume", Source: "data", Target: "/data" }] },
  });

it("a service that has left the file must not write the mount of one that is in it", async () => {
  await create(writer("db"));
  const Services = [writer("postgres")];
  assert.match((await plan({ Services })).join(), /^service shop_db: .*writes data.*--prune/);
  assert.deepEqual(await plan({ Services, Prune: true }), [
    "shop_db remove",
    "shop_postgres create",
  ]);
});

it("services of one file share a mount, unless they are twins at their image's VOLUME", async () => {
  api.engine.answers.set("GET /images/db%3A1/json", [
    200,
    JSON.stringify({ Id: `sha256:${"1".repeat(64)}`, Config: { Volumes: { "/data/": {} } } }),
  ]);
  assert.equal((await deploy({ Services: [writer("a"), writer("b")] })).Release, 1);
  const Services = [writer("a", "db:1"), writer("b", "db:1")];
  assert.match((await plan({ Services })).join(), /^service shop_b: .*same program as shop_a/);
  const Labels = { ...service("b").Labels, "weft.volumes.shared": "true" };
  const sharing = await plan({
    Services: [writer("a", "db:1"), { ...writer("b", "db:1"), Labels }],
  });
  assert.deepEqual(sharing, ["shop_a change image", "shop_b change image labels"]);
  const body = JSON.stringify({ Services });
  assert.equal((await api.refusal("/weft/stacks/shop/releases", { method: "POST", body }))[0], 400);
});

it("a changed network is applied or refused", async () => {
  const Labels = { "com.docker.stack.namespace": "shop" };
  const request = (more: object) => ({
    Networks: [{ Name: "shop_back", Driver: "overlay", Labels, ...more }],
    Services: [service("web")],
  });
  const subnet = (Subnet: string) => ({ IPAM: { Config: [{ Subnet }] } });
  await deploy(request(subnet("10.77.0.0/24")));
  assert.deepEqual(await plan(request(subnet("10.77.0.0/24"))), ["shop_web keep"]);
  for (const [more, keys] of [
    [{ Internal: true, Options: { encrypted: "" } }, "driver_opts, internal"],
    [{ Attachable: true }, "attachable"],
    [subnet("10.78.0.0/24"), "ipam"],
  ] as const)
    assert.match(
      (await plan(request(more))).join(),
      new RegExp(`^network shop_back: .* ${keys}, which`),
    );
  const { Others } = await deploy(request({ Labels: { ...Labels, team: "a" } }));
  assert.deepEqual(Others, ["network shop_back"]);
  assert.equal((await api.get("/networks/shop_back"))["Labels"]?.["team"], "a");
});

it("a name without a certificate has an address with http", async () => {
  const labels = { "weft.http.host": "a.test", "weft.http.port": "80", "weft.http.path": "/api" };
  await create(service("web", { labels }), {
    ...service("other"),
    Labels: { ...labels, "weft.http.host": "b.test" },
  });
  assert.deepEqual(await api.get("/weft/stacks/shop/addresses"), [
    { Service: "shop_web", Address: "http://a.test/api" },
  ]);
});
