import assert from "node:assert/strict";
import { test } from "node:test";
import { type Clock } from "../../base/clock.ts";
import { pacedClock } from "../../base/testing/paced-clock.ts";
import type { EngineClient } from "../../node/engine/docker/engine-client.ts";
import { decodeSnapshot } from "./swarm-snapshot.ts";
import { startHere } from "./switch-service.ts";

/** A cluster with one service. `onList` is called whenever its tasks are listed. */
function clusterWith(Spec: object, tasks: readonly object[], onList = () => {}): EngineClient {
  const call = async (_method: string, path: string) => {
    if (path === "/tasks") {
      onList();
      return tasks;
    }
    return path === "/nodes" ? [] : { ID: "s", Version: { Index: 1 }, Spec };
  };
  return { call } as unknown as EngineClient;
}

/** Starts a service with these tasks in Weft. Rejects if the start still waits when it has looked three times. */
function start(
  Spec: object,
  tasks: readonly object[],
  onProgress: (text: string) => void = () => {},
): Promise<string> {
  const old = { ID: "s", Spec: { ...Spec, Name: "web" } };
  const waiting = new AbortController();
  let looks = 0;
  const onList = () => {
    if (++looks === 3) waiting.abort();
  };
  const timer: Clock["timer"] = (name, _ms, run) => pacedClock.timer(name, 0, run);
  return startHere("web", {
    weft: clusterWith(Spec, tasks, onList),
    old: clusterWith(Spec, []),
    swarm: decodeSnapshot({ services: [old] }),
    clock: { ...pacedClock, timer },
    signal: waiting.signal,
    onProgress,
  });
}

const replicated = (Replicas: number, Condition = "any") => ({
  Mode: { Replicated: { Replicas } },
  TaskTemplate: { RestartPolicy: { Condition } },
});
const task = (Slot: number, State: string, DesiredState = "running") => ({
  Slot,
  NodeID: "n",
  Status: { State },
  DesiredState,
});

test("a service that is scaled to zero is started at once", async () => {
  assert.equal(await start(replicated(0), []), "0 of 0 run here; the old one has ended");
});

test("a service whose task has done its work is started", async () => {
  const tasks = [task(1, "complete", "shutdown"), task(2, "running")];
  assert.match(await start(replicated(2, "on-failure"), tasks), /^2 of 2 run here/);
});

test("a service is not started while a task is missing", async () => {
  await assert.rejects(start(replicated(2), [task(1, "running"), task(2, "preparing")]));
  await assert.rejects(start(replicated(1), [task(1, "complete", "shutdown")]));
  await assert.rejects(start({ Mode: { Global: {} } }, []));
});

test("the reason why a task does not run is shown once", async () => {
  const failed = (port: number) => ({
    ...task(1, "rejected", "shutdown"),
    Status: { State: "rejected", Err: `No such image: app:1 (read udp 10.0.0.1:${port})` },
  });
  const shown: string[] = [];
  const tasks = [{ ...failed(1), CreatedAt: "2026-01-01" }, task(1, "preparing")];
  const progress = (text: string) => {
    shown.push(text);
    tasks[0] = { ...failed(2), CreatedAt: "2026-01-02" };
  };
  await assert.rejects(start(replicated(1), tasks, progress));
  const reasons = shown.filter((text) => text.includes("No such image"));
  assert.deepEqual(reasons, ["web: 0 of 1 run: No such image: app:1 (read udp 10.0.0.1:1)"]);
});

/** A cluster that records each update, and whose only task follows the service's definition. */
function recording(spec: object, log: string[], stateOf: (spec: Spec) => string | undefined) {
  let now = spec as Spec;
  const call = async (method: string, path: string, init?: { readonly body?: unknown }) => {
    if (method === "POST") {
      now = init?.body as Spec;
      log.push(`${now.Labels?.["weft.hold"] ?? "released"}, ${now.Mode.Replicated.Replicas} tasks`);
    }
    if (path === "/nodes") return [];
    if (path !== "/tasks") return { ID: "s", Version: { Index: 1 }, Spec: now };
    const state = stateOf(now);
    return state === undefined ? [] : [task(1, state, state === "ready" ? "ready" : "running")];
  };
  return { call } as unknown as EngineClient;
}

interface Spec {
  readonly Labels?: Readonly<Record<string, string>>;
  readonly Mode: { readonly Replicated: { readonly Replicas: number } };
}

function switching(spec: object, prepared: string) {
  const log: string[] = [];
  const held = { ...spec, Name: "web", Labels: { "weft.hold": "true" } };
  const states: Readonly<Record<string, string>> = { prepared, true: "" };
  const weft = recording(held, log, ({ Labels }) => {
    const state = states[Labels?.["weft.hold"] ?? ""] ?? "running";
    return state === "" ? undefined : state;
  });
  const before = { ID: "s", Spec: { ...spec, Name: "web" } };
  const old = recording(before.Spec, log, ({ Mode }) =>
    Mode.Replicated.Replicas === 0 ? undefined : "running",
  );
  const waiting = new AbortController();
  const started = startHere("web", {
    weft,
    old,
    swarm: decodeSnapshot({ services: [before] }),
    clock: pacedClock,
    signal: waiting.signal,
    onProgress: () => waiting.abort(),
  });
  return { log, started };
}

test("an only task without clients ends when its successor is prepared", async () => {
  const { log, started } = switching(replicated(1), "ready");
  assert.equal(await started, "1 of 1 run here; the old one has ended");
  assert.deepEqual(log, ["prepared, 1 tasks", "released, 0 tasks", "released, 1 tasks"]);
});

test("an only task continues if its successor cannot be prepared", async () => {
  const { log, started } = switching(replicated(1), "preparing");
  await assert.rejects(started);
  assert.deepEqual(log, ["prepared, 1 tasks", "true, 1 tasks"]);
});

test("an only task with clients ends when its successor runs", async () => {
  const EndpointSpec = { Ports: [{ TargetPort: 80, PublishedPort: 80 }] };
  const { log, started } = switching({ ...replicated(1), EndpointSpec }, "ready");
  assert.equal(await started, "1 of 1 run here; the old one has ended");
  assert.deepEqual(log, ["released, 1 tasks", "released, 0 tasks"]);
});
