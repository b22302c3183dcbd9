import assert from "node:assert/strict";
import { it } from "node:test";
import { testApi, textOf } from "../testing/test-api.ts";

const api = testApi();

function specOf(Name: string, Labels: object, Mode: object) {
  return { Name, Labels, Mode, TaskTemplate: { ContainerSpec: { Image: "nginx" } } };
}

async function warningsOfHold(name: string, hold: string, mode: object): Promise<string> {
  const version = textOf((await api.get(`/services/${name}`))["Version"]?.["Index"]);
  const spec = specOf(name, { "weft.hold": hold }, mode);
  const answer = await api.post(`/services/${name}/update?version=${version}`, spec);
  return JSON.stringify(answer["Warnings"] ?? []);
}

it("the update that holds a service says that its logs are deleted", async () => {
  const mode = { Replicated: { Replicas: 1 } };
  await api.post("/services/create", specOf("web", {}, mode));
  assert.equal(await warningsOfHold("web", "prepared", mode), "[]");
  assert.match(await warningsOfHold("web", "true", mode), /removes the tasks of web.*their logs/);
  assert.equal(await warningsOfHold("web", "true", mode), "[]");
  assert.equal(await warningsOfHold("web", "false", mode), "[]");
});

it("a prepared job loses its logs too", async () => {
  const mode = { ReplicatedJob: {} };
  await api.post("/services/create", specOf("report", {}, mode));
  assert.match(await warningsOfHold("report", "prepared", mode), /their logs/);
});
