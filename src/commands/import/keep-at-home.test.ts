import assert from "node:assert/strict";
import { test } from "node:test";
import type { EngineClient } from "../../node/engine/docker/engine-client.ts";
import { keepAtHome } from "./keep-at-home.ts";
import { decodeSnapshot } from "./swarm-snapshot.ts";

const service = (ID: string, Mounts: readonly object[]) => ({
  ID,
  Version: { Index: 7 },
  Spec: {
    Name: ID,
    Mode: { Replicated: { Replicas: 1 } },
    TaskTemplate: { ContainerSpec: { Mounts }, Placement: { Constraints: ["node.role==worker"] } },
  },
});
const VOLUME = { Type: "volume", Source: "data", Target: "/data" };
const SERVICES = [service("db", [VOLUME]), service("other", [VOLUME]), service("web", [])];

test("an old service stays on the host of its volume when the host is drained", async () => {
  const sent: unknown[] = [];
  const call = async (method: string, path: string, init?: object) => {
    if (method === "POST") sent.push([path, init]);
    return SERVICES.find(({ ID }) => path.endsWith(ID));
  };
  const tasks = SERVICES.map(({ ID }) => ({
    ServiceID: ID,
    NodeID: "two",
    DesiredState: "running",
  }));
  const nodes = [
    { ID: "one", Description: { Hostname: "n1" } },
    { ID: "two", Description: { Hostname: "n2" } },
  ];
  const swarm = decodeSnapshot({ nodes, tasks, services: SERVICES });
  const copied = ["db", "web"].map((oldID) => ({ kind: "service" as const, oldID }));
  const old = { call } as unknown as EngineClient;
  await keepAtHome(copied, { swarm, old });
  const [db] = SERVICES;
  const Placement = { Constraints: ["node.role==worker", "node.hostname==n2"] };
  const TaskTemplate = { ...db?.Spec.TaskTemplate, Placement };
  assert.deepEqual(sent, [
    ["/services/db/update", { query: { version: 7 }, body: { ...db?.Spec, TaskTemplate } }],
  ]);
});
