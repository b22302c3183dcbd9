import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { UnavailableError } from "../../base/errors.ts";
import { silentLogger } from "../../base/logger.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import type { ReplicatedStore } from "../../manager/etcd/replicated-store.ts";
import { createMemoryStore } from "../../manager/store/testing/memory-store.ts";
import { makeNode } from "../../shared/cluster/testing/factories.ts";
import { ManagerMembers } from "./manager-members.ts";

const LEADER = "m1";
const ABSENT = "m2";

test("a manager that never appeared is given up after a minute", async () => {
  await using cluster = await ClusterWithLearner.start();
  assert.equal(await cluster.after(59_000), true);
  assert.equal(await cluster.after(2_000), false);
  assert.equal(cluster.statusOf(ABSENT), undefined);
});

test("a manager that never appeared makes room for one that waits after ten seconds", async () => {
  await using cluster = await ClusterWithLearner.start();
  cluster.candidates.push("m3");
  assert.equal(await cluster.after(9_000), true);
  assert.equal(await cluster.after(2_000), false);
});

test("a manager that has appeared keeps its place while another one waits", async () => {
  await using cluster = await ClusterWithLearner.start();
  cluster.candidates.push("m3");
  cluster.isReachable = true;
  assert.equal(await cluster.after(30_000), true);
});

test("a manager that copies a large store has more time", async () => {
  await using cluster = await ClusterWithLearner.start();
  cluster.isReachable = true;
  cluster.quota.usedBytes = 100_000_000;
  assert.equal(await cluster.after(159_000), true);
  assert.equal(await cluster.after(2_000), false);
});

test("a manager gets no vote before it is ready", async () => {
  await using cluster = await ClusterWithLearner.start();
  const isPromotedWith = async (refusal?: Error) => {
    [cluster.refusal, cluster.promotions] = [refusal, 0];
    await cluster.after(2_000);
    return cluster.promotions > 0;
  };
  assert.equal(await isPromotedWith(new UnavailableError("not yet")), false);
  assert.equal(await isPromotedWith(), true);
});

test("a manager that asks again is not given up for its earlier attempt", async () => {
  await using cluster = await ClusterWithLearner.start();
  await cluster.after(55_000);
  cluster.candidates.push(ABSENT);
  assert.equal(await cluster.after(10_000), true);
  // It has another member now.
  cluster.candidates.pop();
  cluster.learnerID = 3n;
  assert.equal(await cluster.after(55_000), true);
  assert.notEqual(cluster.statusOf(ABSENT), undefined);
});

test("a manager whose etcd sends data is reachable unless it answers that it does not follow", async () => {
  await using cluster = await ClusterWithLearner.start();
  cluster.isReachable = true;
  cluster.hasVote = true;
  for (const [follows, reachability] of [
    [async () => ({ follows: false }), "unreachable"],
    [async () => ({ follows: true }), "reachable"],
    [() => Promise.reject(new Error("it does not know this call")), "reachable"],
  ] as const) {
    cluster.follows = follows;
    await cluster.after(12_000);
    assert.equal(cluster.statusOf(ABSENT)?.reachability, reachability);
  }
});

/** The leader, and a manager whose member has no vote yet. */
class ClusterWithLearner implements AsyncDisposable {
  readonly candidates: string[] = [];
  readonly quota = { usedBytes: 0 };
  isReachable = false;
  hasVote = false;
  follows = async () => ({ follows: true });
  /** Its answer to the call `ready`. */
  refusal: Error | undefined;
  promotions = 0;
  learnerID: bigint | undefined = 2n;
  readonly #clock = new FakeClock();
  readonly #store = createMemoryStore();
  #members: ManagerMembers | undefined;

  static async start(): Promise<ClusterWithLearner> {
    const cluster = new ClusterWithLearner();
    await cluster.#start();
    return cluster;
  }

  async #start(): Promise<void> {
    await this.#store.update((tx) => {
      for (const id of [LEADER, ABSENT]) {
        const managerStatus = {
          leader: id === LEADER,
          reachability: "reachable",
          addr: "",
        } as const;
        tx.put("node", makeNode({ id, role: "manager", managerStatus }));
      }
    });
    const replicated = {
      managers: { [LEADER]: "", [ABSENT]: "" },
      isReachable: (id: string) => id === LEADER || this.isReachable,
      quota: this.quota,
      membership: {
        admissions: 0,
        candidates: this.candidates,
        list: async () => this.#list(),
        tryPromote: async () => {
          this.promotions += 1;
          return false;
        },
        remove: async (_nodeID: string, id: bigint) => {
          if (id === this.learnerID) this.learnerID = undefined;
        },
      },
    } as unknown as ReplicatedStore;
    const call = async (_nodeID: string, name: string) => {
      if (name === "follows") return (await this.follows()) as never;
      if (this.refusal !== undefined) throw this.refusal;
      return {} as never;
    };
    this.#members = new ManagerMembers({
      nodeID: LEADER,
      store: this.#store,
      replicated,
      onAlone: () => {},
      clock: this.#clock,
      log: silentLogger,
      others: { nodeIDs: [ABSENT], lost: [], call },
    });
    this.#members.start();
    await settled();
  }

  #list() {
    const learner = { id: this.learnerID ?? 0n, nodeID: ABSENT, hasVote: this.hasVote };
    const leader = { id: 1n, nodeID: LEADER, hasVote: true };
    return this.learnerID === undefined ? [leader] : [leader, learner];
  }

  statusOf(nodeID: string) {
    return this.#store.view().get("node", nodeID)?.managerStatus;
  }

  /** Whether the manager still has its member after this time. */
  async after(ms: number): Promise<boolean> {
    for (let passed = 0; passed < ms; passed += 500) {
      this.#clock.advance(500);
      await settled();
    }
    return this.learnerID !== undefined;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#members?.stop();
  }
}

async function settled(): Promise<void> {
  for (let turn = 0; turn < 10; turn++) await setImmediate();
}
