/** The plan of a deploy, and a stack's addresses. */
import assert from "node:assert/strict";
import { it } from "node:test";
import { testApi } from "../../testing/test-api.ts";
import type { PlanAnswer, PlanRequest } from "./stack-answers.ts";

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

it("a port passes to another service only after a removal, in whatever order they come", async () => {
  await create(service("a", port(8080)));
  const Services = [service("a"), service("b", port(8080))];
  for (const order of [Services, Services.toReversed()])
    assert.match((await plan({ Services: order })).join(), /^service shop_b: .*8080.*in any order/);
  assert.deepEqual(await plan({ Services: Services.slice(1), Prune: true }), [
    "shop_a remove",
    "shop_b create",
  ]);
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
