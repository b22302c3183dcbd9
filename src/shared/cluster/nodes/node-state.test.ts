import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import type { Node, NodeDescription, NodeStatus } from "../objects.ts";
import { makeNode, makeTask } from "../testing/factories.ts";
import { nodeStateOf, presenceOf } from "./node-state.ts";

function stored(
  status: Omit<NodeStatus, "addr">,
  description: Partial<NodeDescription> = {},
): Node {
  return { ...makeNode({ id: "n1", description }), status: { ...status, addr: "192.0.2.1" } };
}

function undescribed({ description: _description, ...node }: Node): Node {
  return node;
}

const TASKS = [
  makeTask({ id: "a", nodeID: "n1", state: "running" }),
  makeTask({ id: "b", nodeID: "n1", state: "running" }),
  makeTask({ id: "c", nodeID: "n1", state: "preparing" }),
];
const NO_ENGINE = { runtimeProblem: "no Engine" };
const RESTORED = { ...NO_ENGINE, survivingTasks: ["a"] };

const ROWS: readonly [string, Node | undefined, string][] = [
  ["with a session", stored({ state: "ready" }), "ready: present present present"],
  [
    "in its join",
    undescribed(stored({ state: "unknown" })),
    "never connected: present present present",
  ],
  [
    "after a failed join",
    undescribed(stored({ state: "down" })),
    "never connected: absent absent absent",
  ],
  ["whose daemon restarts", stored({ state: "unknown" }), "reconnecting: present present present"],
  [
    "that restarts without an Engine",
    stored({ state: "unknown" }, NO_ENGINE),
    "reconnecting: absent absent absent",
  ],
  [
    "without a daemon",
    stored({ state: "unknown", lostTasks: ["b"] }),
    "daemon away: present absent absent",
  ],
  [
    "without a daemon and an Engine",
    stored({ state: "unknown", lostTasks: [] }, RESTORED),
    "daemon away: present absent absent",
  ],
  [
    "without an Engine",
    stored({ state: "down", message: "no Engine" }, NO_ENGINE),
    "Engine away: absent absent absent",
  ],
  [
    "with live-restore",
    stored({ state: "down", message: "no Engine" }, RESTORED),
    "Engine away: present absent absent",
  ],
  [
    "that dies after its Engine",
    stored({ state: "down", message: "heartbeat failure" }, RESTORED),
    "unreachable: absent absent absent",
  ],
  [
    "that has left",
    stored({ state: "down", message: "the node left the swarm" }),
    "left: orphaned orphaned orphaned",
  ],
  ["that was removed", undefined, "removed: orphaned orphaned orphaned"],
];

for (const [name, node, expected] of ROWS) {
  it(`a node ${name} is ${expected}`, () => {
    const presences = TASKS.map((task) => presenceOf(task, node));
    assert.equal(`${nodeStateOf(node).kind}: ${presences.join(" ")}`, expected);
  });
}

it("a task without a node is no orphan", () => {
  assert.equal(presenceOf(makeTask({ state: "pending" }), undefined), "present");
});

it("reads the messages that managers of 0.5.0 store", () => {
  const hung = "the node hangs: its kernel answers, its programs do not";
  const silent = "the node does not answer, and keeps its tasks for three heartbeat periods";
  assert.deepEqual(nodeStateOf(stored({ state: "down", message: hung })), {
    kind: "unreachable",
    isHung: true,
    isSuspected: false,
  });
  assert.deepEqual(nodeStateOf(stored({ state: "unknown", message: silent })), {
    kind: "unreachable",
    isHung: false,
    isSuspected: true,
  });
});

it("no other function compares a node's stored message", () => {
  const cwd = join(import.meta.dirname, "../../..");
  const readers = globSync("**/*.ts", { cwd, exclude: ["**/*.test.ts"] }).filter((file) =>
    /[!=]==\s+STATUS_MESSAGES|node\??\.status\.message\s+[!=]==/.test(
      readFileSync(join(cwd, file), "utf8"),
    ),
  );
  assert.deepEqual(readers, ["shared/cluster/stored-texts.ts"]);
});
