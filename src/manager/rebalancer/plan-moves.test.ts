import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { atOnce } from "../../base/in-parts.ts";
import type { Move, Node, Task } from "../../shared/cluster/objects.ts";
import {
  makeNode,
  makePort,
  makeService,
  makeTask,
  type NodeInit,
  type ServiceInit,
} from "../../shared/cluster/testing/factories.ts";
import { Replica } from "../store/replica.ts";
import { nextStep } from "./next-step.ts";
import { MOVES_MAX, planMoves } from "./plan-moves.ts";

const GIB = 1024 ** 3;
const BY_ZONE = { preferences: [{ spread: { spreadDescriptor: "node.labels.zone" } }] };

/** A service, and the number of its tasks on n1, n2 and so on. */
type Placed = readonly [init: ServiceInit, counts: readonly number[]];

function clusterOf(nodes: readonly NodeInit[], services: readonly Placed[]): Replica {
  let replica = Replica.empty();
  for (const [at, init] of nodes.entries()) {
    replica = replica.with("node", makeNode({ ...init, id: `n${at + 1}` }));
  }
  for (const [at, [init, counts]] of services.entries()) {
    const service = makeService({ ...init, id: `s${at + 1}`, name: `s${at + 1}` });
    replica = replica.with("service", service);
    const nodeIDs = counts.flatMap((count, node) => Array<string>(count).fill(`n${node + 1}`));
    for (const [slot, nodeID] of nodeIDs.entries()) {
      const { id: serviceID, spec } = service;
      const task = makeTask({ id: `${serviceID}.${slot + 1}`, serviceID, nodeID, slot: slot + 1 });
      replica = replica.with("task", { ...task, spec: spec.taskTemplate });
    }
  }
  return replica;
}

function planOf(replica: Replica) {
  return atOnce(planMoves(replica, replica.list("service")));
}

/** Makes the moves. The rebalancer must agree to each one. */
function after(before: Replica, moves: readonly Move[]): Replica {
  return moves.reduce((replica, move) => {
    assert.equal(nextStep(replica, { id: "", moves: [move], results: [] }, 0).kind, "begin");
    const task = replica.get("task", `${move.serviceID}.${move.slot}`) as Task;
    return replica.with("task", { ...task, nodeID: move.to });
  }, before);
}

/** The number of tasks on each node after the plan, and the number of moves. */
function outcome(nodes: readonly NodeInit[], ...services: readonly Placed[]) {
  const before = clusterOf(nodes, services);
  const { moves } = planOf(before);
  const replica = after(before, moves);
  return [nodes.map((_, at) => replica.tasksOfNode(`n${at + 1}`).length), moves.length];
}

const THREE = [{}, {}, {}];

test("a service spreads with the fewest moves, and a difference of one task stays", () => {
  assert.deepEqual(outcome(THREE, [{}, [3, 3, 0]]), [[2, 2, 2], 2]);
  assert.deepEqual(outcome(THREE, [{}, [7, 0, 0]]), [[3, 2, 2], 4]);
  assert.deepEqual(outcome(THREE, [{}, [1, 2, 1]]), [[1, 2, 1], 0]);
});

test("services with one replica leave the fullest node", () => {
  const on = (count: number, counts: readonly number[]) => Array<Placed>(count).fill([{}, counts]);
  assert.deepEqual(outcome(THREE, ...on(9, [1])), [[3, 3, 3], 6]);
  assert.deepEqual(outcome(THREE, ...on(5, [0, 1]), ...on(10, [1])), [[5, 5, 5], 5]);
});

test("a service does not give up its own spread for the nodes' totals", () => {
  const pinned: Placed = [{ spec: { labels: { "weft.rebalance": "never" } } }, [6]];
  assert.deepEqual(outcome([{}, {}], pinned, [{}, [1, 1]]), [[7, 1], 0]);
});

test("spread preferences come before the numbers on the nodes", () => {
  const zones = ["a", "b", "b", "b"].map((zone) => ({ labels: { zone } }));
  const task = { placement: BY_ZONE };
  assert.deepEqual(outcome(zones, [{ task }, [3, 1, 1, 1]]), [[3, 1, 1, 1], 0]);
  assert.deepEqual(outcome(zones, [{ task }, [0, 2, 2, 2]]), [[3, 1, 1, 1], 3]);
});

test("constraints, limits for each node and reservations apply", () => {
  const constraints = ["node.id!=n2"];
  assert.deepEqual(outcome(THREE, [{ task: { placement: { constraints } } }, [6]]), [[3, 0, 3], 3]);
  assert.deepEqual(outcome(THREE, [{ task: { placement: { maxReplicas: 1 } } }, [6]]), [
    [4, 1, 1],
    2,
  ]);
  const small = { description: { resources: { memoryBytes: GIB } } };
  const resources = { reservations: { memoryBytes: GIB } };
  assert.deepEqual(outcome([{}, small], [{ task: { resources } }, [6]]), [[5, 1], 1]);
  const refused = planOf(clusterOf([{}, {}], [[{ task: { placement: { constraints } } }, [2]]]));
  assert.equal(
    refused.staying[0]?.reason,
    "no suitable node (scheduling constraints not satisfied on 1 node)",
  );
});

test("paused, drained and absent nodes neither get nor give tasks", () => {
  for (const init of [{ availability: "pause" }, { availability: "drain" }, { state: "down" }]) {
    assert.deepEqual(outcome([{}, init as NodeInit], [{}, [4]]), [[4, 0], 0]);
    assert.deepEqual(outcome([init as NodeInit, {}], [{}, [4]]), [[4, 0], 0]);
  }
});

test("tasks that must not run twice stay, with the reason", () => {
  const mounting = (type: "volume" | "bind" | "cluster", readOnly: boolean): ServiceInit => ({
    task: {
      containerSpec: { image: "x", mounts: [{ type, source: "/a", target: "/a", readOnly }] },
    },
  });
  const labelled = (labels: Record<string, string>) => ({ spec: { labels } });
  const cases: readonly (readonly [ServiceInit, RegExp])[] = [
    [mounting("volume", false), /writable mount/],
    [mounting("bind", false), /writable mount/],
    [{ ports: [makePort({ publishMode: "host" })] }, /host-mode port/],
    [
      { task: { containerSpec: { image: "x", labels: { "weft.container.devices": "/dev/sdb" } } } },
      /device/,
    ],
    [{ task: { networks: [{ target: "host" }] } }, /host's network/],
    [labelled({ "weft.failover.after": "never" }), /must not run twice/],
    [labelled({ "weft.failover.after": "5m" }), /must not run twice/],
    [labelled({ "weft.rebalance": "never" }), /weft.rebalance=never/],
    [{ task: { restartPolicy: { condition: "none" } } }, /restart condition/],
    [{ updateStatus: { state: "paused", message: "" } }, /update/],
  ];
  for (const [init, reason] of cases) {
    const { moves, staying } = planOf(clusterOf(THREE, [[init, [3]]]));
    assert.deepEqual(moves, []);
    assert.match(staying[0]?.reason ?? "", reason);
    assert.deepEqual(planOf(clusterOf(THREE, [[init, [1, 1, 1]]])).staying, []);
  }
  assert.deepEqual(outcome(THREE, [mounting("cluster", true), [3]]), [[3, 0, 0], 0]);
  assert.deepEqual(outcome(THREE, [mounting("bind", true), [3]]), [[1, 1, 1], 2]);
});

test("only chosen nodes get tasks", () => {
  const replica = clusterOf(THREE, [[{}, [4]]]);
  const { moves } = atOnce(planMoves(replica, replica.list("service"), ({ id }) => id === "n3"));
  assert.equal(moves.map(({ to }) => to).join(), "n3,n3");
});

test("every move of a plan is accepted in its turn, and a second plan is empty", async () => {
  const node = fc
    .record({ zone: fc.constantFrom("a", "b", "c"), size: fc.constantFrom(4, 64) })
    .map(({ zone, size }) => ({
      labels: { zone },
      description: { resources: { memoryBytes: size * GIB } },
    }));
  const task = fc.record({
    placement: fc.constantFrom({}, BY_ZONE, { maxReplicas: 2 }, { constraints: ["node.id!=n2"] }),
    resources: fc.constantFrom({}, { reservations: { memoryBytes: GIB } }),
  });
  const service = fc.tuple(fc.record({ task }), fc.array(fc.nat(5), { maxLength: 3 }));
  const nodes = fc.array(node, { minLength: 3, maxLength: 6 });
  await fc.assert(
    fc.property(nodes, fc.array(service, { maxLength: 8 }), (inits, services) => {
      const before = clusterOf(inits, services);
      assert.deepEqual(planOf(after(before, planOf(before).moves)).moves, []);
    }),
    { numRuns: 100 },
  );
});

test("a plan for thousands of tasks pauses often, and has a limit", () => {
  const counts = Array<number>(50).fill(2);
  const replica = clusterOf(Array<NodeInit>(100).fill({}), Array<Placed>(50).fill([{}, counts]));
  const steps = planMoves(replica, replica.list("service"), (node: Node) => node.id !== "n1");
  let pauses = 0;
  let step = steps.next();
  for (; step.done !== true; step = steps.next()) pauses += 1;
  assert.ok(pauses >= 20, `${pauses} pauses`);
  assert.equal(step.value.moves.length, MOVES_MAX);
  assert.match(step.value.staying[0]?.reason ?? "", /1000 moves at most/);
});
