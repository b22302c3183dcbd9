import assert from "node:assert/strict";
import { test } from "node:test";
import { type Clock } from "../../base/clock.ts";
import type { Json } from "../../base/data/decode.ts";
import { pacedClock } from "../../base/testing/paced-clock.ts";
import type { EngineClient } from "../../node/engine/docker/engine-client.ts";
import { decodeServiceSpec } from "../../shared/docker/swarm-objects.ts";
import { type StartRequest, startServices } from "./start-step.ts";

const VOLUME = { Mounts: [{ Type: "volume", Source: "data", Target: "/data" }] };

/** A cluster with the service `db`. Its only task follows its definition, on the node `home`. */
class Cluster {
  spec: Json;
  /** Whether the task is wanted, after each update. */
  readonly updates: boolean[] = [];
  readonly states = new Map<string, string>();
  labels: Json = {};
  availability = "active";
  info: Json = { LocalNodeState: "active", NodeID: "old-manager", ControlAvailable: true };
  status: Json = { State: "running" };
  /** Called before each answer. */
  onCall: (path: string) => void = () => {};
  readonly #home: string;

  constructor(hostnames: readonly string[], home: string, container: Json) {
    for (const hostname of hostnames) this.states.set(hostname, "ready");
    this.#home = home;
    const TaskTemplate = { ContainerSpec: { Image: "db", ...container } };
    this.spec = { Name: "db", Labels: {}, Mode: { Replicated: { Replicas: 1 } }, TaskTemplate };
  }

  get isWanted(): boolean {
    return decodeServiceSpec(this.spec).Mode.Replicated?.Replicas === 1 && this.#hold === undefined;
  }

  get #hold(): unknown {
    return decodeServiceSpec(this.spec).Labels["weft.hold"];
  }

  get client(): EngineClient {
    const call = async (method: string, path: string, init?: { readonly body?: Json }) => {
      this.onCall(path);
      if (method === "GET") return this.#answer(path);
      this.spec = init?.body ?? {};
      return void this.updates.push(this.isWanted);
    };
    return { call } as unknown as EngineClient;
  }

  #answer(path: string): unknown {
    const service = { ID: "s", Version: { Index: 1 }, Spec: this.spec };
    const nodes = [...this.states].map(([Hostname, State]) => ({
      ID: Hostname,
      Description: { Hostname },
      Status: { State },
      Spec: { Availability: this.availability },
    }));
    const answers: Json = {
      "/services": [service],
      "/services/db": service,
      "/nodes": nodes,
      "/info": { Swarm: this.info },
      "/swarm": { Spec: { Labels: this.labels } },
      "/tasks": [{ ServiceID: "s", Slot: 1, NodeID: this.#home, ...this.#task() }],
    };
    return answers[path] ?? [];
  }

  #task(): Json {
    if (this.#hold === "prepared") return { DesiredState: "ready", Status: { State: "ready" } };
    if (this.isWanted) return { DesiredState: "running", Status: this.status };
    // A cluster does not learn that a lost node's task has ended.
    const State = this.states.get(this.#home) === "down" ? "running" : "shutdown";
    return { DesiredState: "shutdown", Status: { State } };
  }
}

/** Weft has n3, and the old Swarm n1. With a volume, its host n2 has moved. */
function migration(container: Json = {}) {
  const hasVolume = container === VOLUME;
  const old = new Cluster(["n1"], hasVolume ? "n2" : "n1", container);
  const weft = new Cluster(["n3", "n2"], hasVolume ? "n2" : "n3", container);
  old.states.set("n2", "down");
  weft.spec = { ...weft.spec, Labels: { "weft.hold": "true" } };
  let interrupt = new AbortController();
  /** Resolves with the exit status and the last line. Each look at the clock takes a second. */
  const start = async (request: Partial<StartRequest> = {}) => {
    interrupt = new AbortController();
    for (const cluster of [old, weft]) cluster.updates.length = 0;
    let [now, last] = [0, ""];
    const timer: Clock["timer"] = (name, _ms, run) => pacedClock.timer(name, 0, run);
    const clock = { ...pacedClock, timer, monotonic: () => (now += 1_000) };
    const clients = { weft: weft.client, source: old.client };
    const status = await startServices(
      { names: ["db"], back: false, ended: false, ...clients, ...request },
      { clock, signal: interrupt.signal, print: (line) => void (last = line) },
    );
    return `${status} ${last}`;
  };
  const interruptWhen = (cluster: Cluster, isTime: () => boolean) => {
    cluster.onCall = () => {
      if (isTime()) interrupt.abort(new Error("interrupted"));
    };
  };
  return { old, weft, start, interruptWhen };
}

test("a service starts after the old Swarm's last manager has moved", async () => {
  const reachesWeft = { LocalNodeState: "active", NodeID: "n2", ControlAvailable: true };
  for (const info of [{ LocalNodeState: "inactive" }, reachesWeft]) {
    const { old, weft, start } = migration(VOLUME);
    old.info = info;
    assert.equal(await start(), "0 db: 1 of 1 run here");
    assert.deepEqual([old.updates, weft.updates], [[], [true]]);
  }
});

test("a service needs --ended while the old Swarm may continue elsewhere", async () => {
  const { old, weft, start } = migration();
  await assert.rejects(start({ source: undefined }), /with --from.* add --ended/);
  old.info = { LocalNodeState: "active", NodeID: "a-worker" };
  await assert.rejects(start(), /name a manager of the old Swarm/);
  old.info = { LocalNodeState: "inactive" };
  weft.labels = { "weft.node.n4": "{}" };
  await assert.rejects(start(), /may continue on n4: .* add --ended/);
  old.onCall = () => assert.fail("no route to host");
  await assert.rejects(start(), /no route to host: .* add --ended/);
  assert.deepEqual(weft.updates, []);
  assert.equal(await start({ ended: true }), "0 db: 1 of 1 run here");
});

test("a service does not start while the host of its volume is down in Weft", async () => {
  const { old, weft, start } = migration(VOLUME);
  weft.states.set("n2", "down");
  assert.equal(await start(), "1 db: waits for n2: volume data is there");
  assert.deepEqual([old.updates, weft.updates], [[], []]);
});

test("a task on a lost host of the old Swarm does not keep a service from starting", async () => {
  const { old, start } = migration();
  old.states.set("n1", "down");
  assert.equal(await start(), "0 db: 1 of 1 run here; the old one has ended");
});

test("a service goes back only after the host of its volume", async () => {
  const { old, weft, start } = migration(VOLUME);
  await start();
  assert.match(await start({ back: true }), /^1 db: waits for n2: .* Move the host back/);
  assert.deepEqual([old.updates, weft.updates], [[], []]);
  old.states.set("n2", "ready");
  weft.states.set("n2", "down");
  assert.equal(await start({ back: true }), "0 db: 1 of 1 run in the old Swarm; it is held here");
});

test("a service is not stopped if the old Swarm has no node for it", async () => {
  const { old, weft, start } = migration();
  const TaskTemplate = { Placement: { Constraints: ["node.hostname==n2"] } };
  old.spec = { ...old.spec, TaskTemplate };
  await start();
  assert.match(await start({ back: true }), /^1 db: stays here: .* node with node\.hostname==n2$/);
  old.states.set("n2", "ready");
  old.availability = "drain";
  assert.match(await start({ back: true }), /^1 db: stays here/);
  assert.deepEqual(weft.updates, []);
});

test("a service that cannot be placed in the old Swarm runs in Weft again", async () => {
  const { old, weft, start } = migration();
  await start();
  old.status = { State: "pending", Err: "no suitable node (insufficient resources on 1 node)" };
  assert.equal(await start({ back: true }), "1 db: it is started in Weft");
  assert.deepEqual([old.isWanted, weft.updates], [false, [false, true]]);
});

test("an interrupted service runs where it was, in both directions", async () => {
  for (const back of [false, true]) {
    for (const moment of ["stopped", "started"]) {
      const { old, weft, start, interruptWhen } = migration();
      if (back) await start();
      const [from, to] = back ? [weft, old] : [old, weft];
      to.status = { State: "preparing" };
      if (moment === "stopped") interruptWhen(from, () => !from.isWanted);
      else interruptWhen(to, () => to.isWanted);
      assert.match(await start({ back }), /^1 db: it is started in /);
      assert.deepEqual([from.isWanted, to.isWanted], [true, false]);
    }
  }
});

test("an interrupted service stays in Weft if the host of its volume has moved", async () => {
  const { old, weft, start, interruptWhen } = migration(VOLUME);
  interruptWhen(old, () => !old.isWanted);
  assert.equal(await start(), "1 db: it is started in Weft");
  assert.deepEqual([old.isWanted, weft.isWanted], [false, true]);
});

test("a service runs in Weft again if the old Swarm is lost during the return", async () => {
  const { old, weft, start } = migration();
  await start();
  old.onCall = () => assert.ok(weft.isWanted, "no route to host");
  assert.match(await start({ back: true }), /^1 db: it is started in Weft, and may run in the old/);
  assert.ok(weft.isWanted);
});

test("a service goes back after Weft's last manager has, with --ended", async () => {
  const { old, weft, start } = migration(VOLUME);
  await start();
  weft.onCall = () => assert.fail("no daemon");
  await assert.rejects(start({ back: true }), /add --ended/);
  assert.equal(await start({ back: true, ended: true }), "0 db: 1 of 1 run in the old Swarm");
  assert.ok(old.isWanted);
});
