import assert from "node:assert/strict";
import { test } from "node:test";
import { makeService } from "../../../shared/cluster/testing/factories.ts";
import { testApi, textOf } from "../testing/test-api.ts";

const api = testApi();

test("a creation, an update and `weft why` name a taken path and an empty header", async () => {
  const rule = "Host(`a.test`) && PathPrefix(`/api`)";
  await api.put(
    makeService({ name: "edge", spec: { labels: { "weft.http.default": "80" } } }),
    makeService({ name: "orders", spec: { labels: { "traefik.http.routers.api.rule": rule } } }),
  );
  const Labels = {
    "weft.http.host": "a.test",
    "weft.http.port": "80",
    "weft.http.response-header.Server": "",
  };
  const spec = { Name: "shop", Labels, TaskTemplate: { ContainerSpec: { Image: "nginx" } } };
  const created = await api.post("/services/create", spec);
  const version = textOf((await api.get("/services/shop"))["Version"]?.["Index"]);
  const updated = await api.post(`/services/shop/update?version=${version}`, spec);
  for (const answer of [created, updated, await api.get("/weft/why?service=shop")]) {
    assert.match(textOf(answer), /a\.test\/api go to service shop, but .* for service orders/);
    assert.match(textOf(answer), /write weft\.http\.response-header\.Server=-/);
  }
});
