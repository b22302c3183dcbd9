import assert from "node:assert/strict";
import { type IncomingMessage, request } from "node:http";
import { test } from "node:test";
import { NotLeaderError } from "../../../shared/cluster/not-leader.ts";
import type { LeaderRequest, ManagerBackend } from "../request/backend.ts";
import { ask } from "../testing/fake-engine-api.ts";
import { FakeBackend } from "../testing/fake-manager.ts";
import { LoopbackApi } from "../testing/loopback-api.ts";

/** Has the leader's store, and may not write to it. */
class Follower extends FakeBackend {
  readonly #leader: FakeBackend;
  /** The leader's address. Undefined without a leader. */
  leaderHost: string | undefined;
  /** Called when a request finds no leader. */
  onNoLeader: () => void = () => {};
  /** The number of requests that waited for the newest state. */
  refreshes = 0;

  constructor(leader: FakeBackend) {
    super();
    this.#leader = leader;
  }

  override manager(): ManagerBackend | undefined {
    const manager = this.#leader.manager();
    if (manager === undefined) return undefined;
    const store = new Proxy(manager.store, {
      get: (target, name) => {
        if (name === "update") return () => Promise.reject(new NotLeaderError());
        const value: unknown = Reflect.get(target, name);
        return typeof value === "function" ? value.bind(target) : value;
      },
    });
    const requireLeadership = () => {
      throw new NotLeaderError();
    };
    return { ...manager, store, mayWrite: false, requireLeadership };
  }

  override async refresh(): Promise<void> {
    this.refreshes += 1;
  }

  override askLeader({ method, path, headers, body }: LeaderRequest): Promise<IncomingMessage> {
    const socketPath = this.leaderHost?.slice("unix://".length);
    if (socketPath === undefined) {
      this.onNoLeader();
      return Promise.reject(new NotLeaderError());
    }
    return new Promise<IncomingMessage>((resolve, reject) => {
      const sent = request({ socketPath, method, path, headers: { ...headers } as never }, resolve);
      sent.once("error", reject);
      sent.end(body);
    });
  }
}

async function withManagers(
  run: (leader: LoopbackApi, follower: LoopbackApi, backend: Follower) => Promise<void>,
): Promise<void> {
  await using leader = await LoopbackApi.start();
  const backend = new Follower(leader.backend);
  await using follower = await LoopbackApi.start({ backend });
  backend.leaderHost = leader.host;
  await run(leader, follower, backend);
}

const CONFIG = JSON.stringify({ Name: "c1", Data: "eA==" });

test("a manager that does not lead forwards writes and answers reads", () =>
  withManagers(async (leader, follower) => {
    const made = await ask(follower.host, "/v1.41/configs/create", {
      method: "POST",
      body: CONFIG,
    });
    assert.equal(made.status, 201);
    const listed = await ask(follower.host, "/v1.41/configs");
    assert.match(listed.text, /"c1"/);
    assert.equal(leader.backend.store.view().list("config").length, 1);
    const again = await ask(follower.host, "/v1.41/configs/create", {
      method: "POST",
      body: CONFIG,
    });
    assert.equal(again.status, 409, "the leader's refusal is passed on");
  }));

test("the leader accepts the API version of another manager's newer Engine", () =>
  withManagers(async (leader, follower) => {
    const newer = JSON.stringify({ ApiVersion: "1.54", MinAPIVersion: "1.40" });
    follower.engine.answers.set("GET /version", [200, newer]);
    const request = { method: "POST", body: CONFIG };
    assert.equal((await ask(leader.host, "/v1.54/configs/create", request)).status, 400);
    const { status, text } = await ask(follower.host, "/v1.54/configs/create", request);
    assert.equal(status, 201, text);
  }));

test("a change does not wait for the newest state of a manager that does not lead", () =>
  withManagers(async (_leader, follower, backend) => {
    const request = { method: "POST", body: CONFIG };
    assert.equal((await ask(follower.host, "/v1.41/configs/create", request)).status, 201);
    assert.equal(backend.refreshes, 0);
    assert.match((await ask(follower.host, "/v1.41/configs")).text, /"c1"/);
    assert.equal(backend.refreshes, 1);
  }));

test("a write waits for the next leader", () =>
  withManagers(async (leader, follower, backend) => {
    backend.leaderHost = undefined;
    backend.onNoLeader = () => (backend.leaderHost = leader.host);
    const made = await ask(follower.host, "/v1.41/configs/create", {
      method: "POST",
      body: CONFIG,
    });
    assert.equal(made.status, 201);
  }));

test("without a leader a write gets Docker's text, and reads are answered", () =>
  withManagers(async (_leader, follower, backend) => {
    backend.leaderHost = undefined;
    const refused = await ask(follower.host, "/v1.41/configs/create", {
      method: "POST",
      body: CONFIG,
    });
    assert.equal(refused.status, 500);
    assert.match(refused.text, /The swarm does not have a leader/);
    assert.equal((await ask(follower.host, "/v1.41/nodes")).status, 200);
  }));

test("unused networks are removed from the cluster and from this host's Engine alone", () =>
  withManagers(async (leader, follower) => {
    const network = JSON.stringify({ Name: "unused", Driver: "overlay" });
    assert.equal(
      (await ask(follower.host, "/v1.41/networks/create", { method: "POST", body: network }))
        .status,
      201,
    );
    follower.engine.answers.set("GET /v1.41/networks", [200, "[]"]);
    follower.engine.answers.set("GET /networks", [200, "[]"]);
    follower.engine.answers.set("POST /v1.41/networks/prune", [200, "{}"]);
    const pruned = await ask(follower.host, "/v1.41/networks/prune", { method: "POST" });
    assert.match(pruned.text, /"unused"/);
    assert.equal(prunes(follower), 1);
    assert.equal(prunes(leader), 0);
  }));

function prunes({ engine }: LoopbackApi): number {
  return engine.seen.filter(({ url }) => url.includes("/networks/prune")).length;
}
