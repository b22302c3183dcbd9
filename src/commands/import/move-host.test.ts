import assert from "node:assert/strict";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { ConflictError } from "../../base/errors.ts";
import { pacedClock } from "../../base/testing/paced-clock.ts";
import type { EngineClient } from "../../node/engine/docker/engine-client.ts";
import { type MoveHostInit, moveHost } from "./move-host.ts";

interface Node {
  ID: string;
  Version: { Index: number };
  Spec: { Role: string; Availability: string };
}

/** An Engine in a Swarm, and a Weft daemon in no cluster. */
class Host {
  readonly orders: string[] = [];
  readonly nodes: Node[];

  constructor(managers: readonly string[]) {
    const Spec = { Role: "manager", Availability: "active" };
    this.nodes = managers.map((ID) => ({ ID, Version: { Index: 1 }, Spec: { ...Spec } }));
  }

  init(more: Partial<MoveHostInit> = {}): MoveHostInit {
    const clientOf = (name: string) => {
      const call = async (
        method: string,
        path: string,
        init: { query?: object; body?: object } = {},
      ) => this.#answer(name, method, path, init);
      return { call } as unknown as EngineClient;
    };
    return {
      engine: clientOf("engine"),
      weft: clientOf("weft"),
      clock: pacedClock,
      signal: new AbortController().signal,
      manager: "10.0.0.1:2377",
      token: "token",
      isLast: false,
      backupFile: join(tmpdir(), "never-written.tar"),
      check: async () => {},
      onProgress: () => {},
      ...more,
    };
  }

  #answer(
    name: string,
    method: string,
    path: string,
    { query, body }: { query?: object; body?: object },
  ) {
    const [self] = this.nodes;
    assert.ok(self);
    if (method === "POST") {
      this.orders.push(`${name} ${path} ${JSON.stringify(query ?? {})}`);
      if (path === `/nodes/${self.ID}/update`) self.Spec = body as Node["Spec"];
      return undefined;
    }
    switch (path) {
      case "/info": {
        const ControlAvailable = self.Spec.Role === "manager";
        const Swarm = { LocalNodeState: "active", NodeID: self.ID, ControlAvailable };
        return { Name: "n1", DockerRootDir: "/nowhere", Swarm };
      }
      case "/weft/node":
        return { LocalNodeState: "inactive" };
      case "/nodes":
        return this.nodes;
      case `/nodes/${self.ID}`:
        return self;
      case "/swarm":
        return { Spec: { Labels: {} } };
      default:
        return [];
    }
  }
}

test("one of several managers is drained and demoted, and leaves the old Swarm to the others", async () => {
  const host = new Host(["m1", "m2", "m3"]);
  await moveHost(host.init());
  assert.deepEqual(host.orders, [
    'engine /nodes/m1/update {"version":1}',
    'engine /nodes/m1/update {"version":1}',
    'engine /swarm/leave {"force":false}',
    "weft /swarm/join {}",
  ]);
  assert.deepEqual(host.nodes[0]?.Spec, { Role: "worker", Availability: "drain" });
});

test("the last manager ends its Swarm only when that was requested", async () => {
  const host = new Host(["m1"]);
  await assert.rejects(moveHost(host.init()), /is the last manager.* Add --last to continue/);
  assert.deepEqual(host.orders, []);
  await moveHost(host.init({ isLast: true }));
  assert.equal(host.orders.at(-2), 'engine /swarm/leave {"force":true}');
});

test("a manager whose move is interrupted runs tasks again", async () => {
  const host = new Host(["m1"]);
  const interrupt = new AbortController();
  const onProgress = () => interrupt.abort(new Error("interrupted"));
  const init = host.init({ isLast: true, signal: interrupt.signal, onProgress });
  await assert.rejects(moveHost(init), /interrupted/);
  assert.equal(host.orders.length, 2);
  assert.deepEqual(host.nodes[0]?.Spec, { Role: "manager", Availability: "active" });
});

test("a host that is not ready changes nothing", async () => {
  const host = new Host(["m1", "m2"]);
  const check = () => Promise.reject(new ConflictError("this host is not ready"));
  await assert.rejects(moveHost(host.init({ check })), /not ready/);
  assert.deepEqual(host.orders, []);
});
