import assert from "node:assert/strict";
import { test } from "node:test";
import { findService } from "../../../manager/store/queries/finders.ts";
import { makeTask, type TaskInit } from "../../../shared/cluster/testing/factories.ts";
import { testApi } from "../testing/test-api.ts";
import { shownUpdateStatus } from "./service-view.ts";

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

test("a failed job shows a paused update, and so do all services that wait for it", async () => {
  const once = { ContainerSpec: { Image: "nginx" }, RestartPolicy: { Condition: "none" } };
  const job = { Name: "shop_migrate", TaskTemplate: once, Mode: { ReplicatedJob: {} } };
  for (const body of [job, spec("api", "migrate"), spec("web", "api"), spec("old", "migrate")])
    await api.post("/services/create", body);
  const { store } = api.backend;
  const deferred = { state: "pending", orchestration: { isDeferred: true } } as const;
  const put = (name: string, init: TaskInit) =>
    store.update((tx) => {
      const { id, spec: own, specVersion } = findService(tx, name);
      tx.put(
        "task",
        makeTask({ id: name, serviceID: id, spec: own.taskTemplate, specVersion, ...init }),
      );
    });
  const shown = () =>
    ["migrate", "api", "web", "old"].map((name) => {
      const status = shownUpdateStatus(findService(store.view(), `shop_${name}`), store.view());
      return status && `${status.state}: ${status.message.split(".")[0]}`;
    });
  await put("shop_api", deferred);
  await put("shop_web", deferred);
  await put("shop_old", {});
  await put("shop_migrate", { jobIteration: 0 });
  assert.deepEqual(shown(), Array(4).fill(undefined));
  await put("shop_migrate", { jobIteration: 0, state: "failed", desiredState: "shutdown" });
  const waits = "paused: the service waits for shop_migrate, which has failed";
  assert.deepEqual(shown(), ["paused: shop_migrate has failed", waits, waits, undefined]);
});
