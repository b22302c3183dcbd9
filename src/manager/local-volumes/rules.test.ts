/** The rules of README.md: every state of a copy meets every event, under both policies. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { ConflictError, NotFoundError } from "../../base/errors.ts";
import { setNodeReachable } from "../dispatcher/nodes/node-writes.ts";
import type { SimulatedCluster } from "../orchestrator/testing/simulated-cluster.ts";
import {
  claims,
  DATA,
  database,
  deploy,
  listVolumes,
  READ_ONLY,
  remove,
  removeNode,
  STAY,
  scale,
  setPolicy,
  shutDown,
} from "../orchestrator/testing/volume-clusters.ts";
import { findNode } from "../store/queries/finders.ts";
import { returnToUsableCopy } from "../volume-moves/move-writes.ts";
import { type CopyState, copyOn } from "./copies.ts";
import { putMarks } from "./move-marks.ts";
import { forgetCopies } from "./volume-choices.ts";
import { locationOf, spareStateOf } from "./volume-claims.ts";

type Act = (cluster: SimulatedCluster) => Promise<unknown>;

/** The states, with a current copy on a removed node and both kinds of spare ones. */
type State = Exclude<CopyState, "spare"> | "lost" | "forgotten" | "unwritten";

const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;

const forget: Act = ({ store }) => store.update((tx) => forgetCopies(tx, "data", new Set(["n1"])));
const prune: Act = (cluster) => listVolumes(cluster, { n1: [] });

const diverge: Act = async (cluster) => {
  await cluster.changeNode("n1", { availability: "drain" });
  await start(cluster);
  await scale(cluster, "db", 0);
  await cluster.changeNode("n1", { availability: "active" });
};

const giveUp: Act = (cluster) => diverge(cluster).then(() => forget(cluster));

const unclaim: Act = async (cluster) => {
  await giveUp(cluster);
  await prune(cluster);
  await listVolumes(cluster, { n1: ["data"] });
};

const read: Act = async (cluster) => {
  await giveUp(cluster);
  await prune(cluster);
  const task = {
    containerSpec: { image: "v1", mounts: [READ_ONLY] },
    placement: { constraints: ["node.id==n1"] },
  };
  await cluster.createService({ id: "reader", task });
  await listVolumes(cluster, { n1: ["data"] });
  await remove(cluster, "reader");
};

const marked =
  (state: "stale" | "partial"): Act =>
  async (cluster) => {
    await unclaim(cluster);
    await cluster.store.update((tx) =>
      putMarks(tx, [
        { volume: "data", place: locationOf(findNode(tx, "n1")), state, moveID: "move" },
      ]),
    );
  };

/** Each gives the copy on n1 its state, while `db` has no replica. From `diverged` on, n2 has the current copy. */
const STATES: Record<State, Act> = {
  current: async () => {},
  missing: prune,
  lost: (cluster) => removeNode(cluster, "n1"),
  diverged: diverge,
  unknown: unclaim,
  forgotten: giveUp,
  unwritten: read,
  stale: marked("stale"),
  partial: marked("partial"),
};

/** Nothing happens to a node that was removed. */
const onN1 =
  (act: Act): Act =>
  async (cluster) =>
    cluster.store.view().get("node", "n1") && (await act(cluster));

const EVENTS = {
  "new leader": (cluster) => cluster.restart(),
  "n1 drained": onN1((cluster) => cluster.changeNode("n1", { availability: "drain" })),
  "n2 drained": (cluster) => cluster.changeNode("n2", { availability: "drain" }),
  "n1 fails": onN1((cluster) => cluster.changeNode("n1", { state: "down" })),
  "n1 reboots": onN1((cluster) => shutDown(cluster, "n1")),
  "n1 removed": onN1((cluster) => removeNode(cluster, "n1")),
  pruned: onN1(prune),
  listed: onN1((cluster) => listVolumes(cluster, { n1: ["data"] })),
  forget,
  return: onN1(({ store }) =>
    store
      .update((tx) => returnToUsableCopy(tx, "data", findNode(tx, "n1"), false))
      .catch((error: unknown) =>
        assert.ok(error instanceof ConflictError || error instanceof NotFoundError),
      ),
  ),
  "stack removed": async (cluster) => {
    await remove(cluster, "db");
    await deploy(cluster, "db", { mode: { replicated: { replicas: 0 } } });
  },
} satisfies Record<string, Act>;

/** The state of n1's copy a minute after the next start, and the task's node. A pair is for `leave` and `stay`. */
type Outcome = string | readonly [leave: string, stay: string];
type Row = { readonly otherwise: Outcome } & Partial<Record<keyof typeof EVENTS, Outcome>>;

const OUTCOMES: Record<State, Row> = {
  current: {
    "n1 drained": ["diverged n2", "current waits"],
    "n1 fails": ["diverged n2", "current waits"],
    "n1 reboots": "current waits",
    "n1 removed": "diverged n2",
    pruned: ["none n2", "missing waits"],
    forget: "forgotten n2",
    otherwise: "current n1",
  },
  missing: {
    "n2 drained": ["current n1", "missing waits"],
    "n1 removed": "diverged n2",
    listed: "current n1",
    forget: "none n2",
    otherwise: ["none n2", "missing waits"],
  },
  lost: { "n2 drained": "lost waits", forget: "none n2", otherwise: "diverged n2" },
  diverged: {
    "n2 drained": ["current n1", "diverged waits"],
    pruned: "none n2",
    forget: "forgotten n2",
    return: "current n1",
    otherwise: "diverged n2",
  },
  unknown: {
    "n2 drained": ["current n1", "unknown waits"],
    "n1 removed": "none n2",
    pruned: "none n2",
    forget: "forgotten n2",
    return: "current n1",
    otherwise: "unknown n2",
  },
  forgotten: {
    "n2 drained": ["current n1", "forgotten waits"],
    "n1 removed": "none n2",
    pruned: "none n2",
    return: "current n1",
    otherwise: "forgotten n2",
  },
  unwritten: {
    "n2 drained": ["current n1", "unwritten waits"],
    "n1 removed": "none n2",
    pruned: "none n2",
    forget: "forgotten n2",
    return: "current n1",
    otherwise: "unwritten n2",
  },
  // The reaper of moves, which does not run here, ends the mark of a pruned copy.
  stale: { "n2 drained": "stale waits", "n1 removed": "none n2", otherwise: "stale n2" },
  partial: { "n2 drained": "partial waits", "n1 removed": "none n2", otherwise: "partial n2" },
};

/** The task's node creates the volume. */
async function start(cluster: SimulatedCluster): Promise<string> {
  await scale(cluster, "db", 1);
  await cluster.advance(MINUTE_MS);
  const nodeID = cluster.running("db")[0]?.nodeID;
  if (nodeID !== undefined) await listVolumes(cluster, { [nodeID]: ["data"] });
  return nodeID ?? "waits";
}

function stateOnN1({ store }: SimulatedCluster): string | undefined {
  const { state = "none", node } = copyOn(store.view(), "data", "n1") ?? {};
  if (state === "spare") return spareStateOf(node, "data");
  return state === "current" && node === undefined ? "lost" : state;
}

for (const state of Object.keys(STATES) as State[]) {
  for (const event of Object.keys(EVENTS) as (keyof typeof EVENTS)[]) {
    test(`a copy that is ${state} meets the event "${event}"`, async () => {
      const outcomes: string[] = [];
      for (const policy of ["leave", "stay"] as const) {
        await using cluster = await database();
        await listVolumes(cluster, { n1: ["data"], n2: [] });
        await scale(cluster, "db", 0);
        await STATES[state](cluster);
        await setPolicy(cluster, policy);
        assert.equal(stateOnN1(cluster), state);
        await EVENTS[event](cluster);
        const node = await start(cluster);
        outcomes.push(`${stateOnN1(cluster)} ${node}`);
      }
      const expected = OUTCOMES[state][event] ?? OUTCOMES[state].otherwise;
      assert.deepEqual(outcomes, typeof expected === "string" ? [expected, expected] : expected);
    });
  }
}

for (const [labels, afterDrain, afterFailure] of [
  [{}, "", ""],
  [{ "weft.volumes": "leave" }, "n2:1", "n2:1"],
  [{ "weft.failover.after": "0" }, "n2:1", "n2:1"],
  [{ "weft.failover.after": "5m" }, "", "n2:1"],
  [{ "weft.failover.after": "never" }, "", ""],
] as const) {
  test(`the labels ${JSON.stringify(labels)} win over the policy stay`, async () => {
    for (const [change, spread] of [
      [{ availability: "drain" }, afterDrain],
      [{ state: "down" }, afterFailure],
    ] as const) {
      await using cluster = await database({ labels });
      await setPolicy(cluster, "stay");
      await cluster.changeNode("n1", change);
      await cluster.advance(DAY_MS);
      assert.equal(cluster.spread("db"), spread);
      assert.deepEqual(cluster.store.view().get("service", "db")?.spec.labels, labels);
    }
  });
}

test("a waiting task leaves when the policy becomes leave", async () => {
  await using cluster = await database();
  await setPolicy(cluster, "stay");
  await cluster.changeNode("n1", { availability: "drain" });
  await setPolicy(cluster, "leave");
  assert.equal(cluster.spread("db"), "n2:1");
});

for (const [what, labels, mount, waitMs] of [
  ["a named volume", {}, DATA, 10 * MINUTE_MS],
  ["a bind mount", {}, { type: "bind", source: "/srv", target: "/data" }, 10 * MINUTE_MS],
  ["its own wait", { "weft.failover.after": "1m" }, DATA, MINUTE_MS],
  ["an anonymous volume", {}, { type: "volume", target: "/data" }, 30_000],
  [
    "a plugin's volume",
    {},
    { ...DATA, volumeOptions: { driverConfig: { name: "disks" } } },
    30_000,
  ],
] as const) {
  test(`a task with ${what} waits ${waitMs / 1_000} s for an orderly reboot`, async () => {
    await using cluster = await database({ labels }, [mount]);
    await shutDown(cluster, "n1");
    await cluster.advance(waitMs - 1);
    assert.equal(cluster.spread("db"), "");
    await cluster.advance(1);
    assert.equal(cluster.spread("db"), "n2:1");
  });
}

test("a reboot lasts until the node's Engine answers", async () => {
  await using cluster = await database();
  const { description = assert.fail() } = findNode(cluster.store.view(), "n1");
  await shutDown(cluster, "n1");
  await setNodeReachable(cluster.store, "n1", {
    description: { ...description, runtimeProblem: "it starts" },
  });
  await cluster.settle();
  await cluster.advance(5 * MINUTE_MS);
  await setNodeReachable(cluster.store, "n1", { description });
  await cluster.settle();
  assert.deepEqual(claims(cluster), ["data db.1 n1"]);
  await cluster.changeNode("n1", { state: "down" });
  await cluster.advance(30_000);
  assert.equal(cluster.spread("db"), "n2:1");
});

test("a deploy that overtakes the report of the removed volume gets a fresh start", async () => {
  await using cluster = await database({ labels: STAY });
  await listVolumes(cluster, { n1: ["data"] });
  await remove(cluster, "db");
  cluster.slow.add("n1");
  await deploy(cluster, "db", { labels: STAY });
  const required = () =>
    cluster.store
      .view()
      .tasksOfService("db")
      .map((task) => task.requiredVolumes);
  assert.deepEqual(required(), [["data"]]);
  await prune(cluster);
  assert.deepEqual(required(), [undefined]);
});
