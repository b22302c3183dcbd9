import assert from "node:assert/strict";
import { test } from "node:test";
import { testApi } from "../testing/test-api.ts";

const api = testApi();

function spec(name: string, after: string) {
  const Labels = { "com.docker.stack.namespace": "shop", "weft.after": after };
  return { Name: `shop_${name}`, Labels, TaskTemplate: { ContainerSpec: { Image: "nginx" } } };
}

async function refusal(body: object): Promise<string> {
  const init = { method: "POST", body: JSON.stringify(body) };
  return JSON.stringify(await api.refusal("/services/create", init));
}

test("a cycle in weft.after is refused with its services", async () => {
  await api.post("/services/create", spec("a", "b,absent"));
  await api.post("/services/create", spec("b", "shop_C"));
  assert.match(
    await refusal(spec("c", "a")),
    /cycle: shop_c after shop_a after shop_b after shop_c\./,
  );
  assert.match(await refusal(spec("c", "c")), /cycle: shop_c after shop_c\./);
  await api.post("/services/create", spec("d", "a,b"));
});

test("weft.after has to be a list of names", async () => {
  for (const value of ["db migrate", "[db]", "db:5432", "db;cache"])
    assert.match(await refusal(spec("e", value)), /is not a list of services: .* db,migrate/);
});
