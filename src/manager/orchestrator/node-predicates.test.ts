/** Compares the predicates for nodes with `nodeStateOf` and `presenceOf`, over all combinations of their fields. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { defined } from "../../base/data/defined.ts";
import {
  canHostTasks,
  isDrainedOrGone,
  nodeStateOf,
  presenceOf,
  STATUS_MESSAGES,
  servesNothing,
} from "../../shared/cluster/nodes/node-state.ts";
import {
  NODE_AVAILABILITIES,
  type Node,
  TASK_STATES,
  type Task,
} from "../../shared/cluster/objects.ts";
import { isExpected } from "../../shared/cluster/tasks/failover.ts";
import * as old from "../../shared/cluster/tasks/task-lifecycle.ts";
import { isConnecting } from "./placement/drain-handover.ts";
import { isOutOfReach } from "./slots/slots.ts";

const LISTS = [undefined, [], ["task"], ["other"]];
const DESCRIPTIONS = [undefined, "no Engine"].flatMap((runtimeProblem) =>
  LISTS.map((survivingTasks) => defined({ runtimeProblem, survivingTasks })),
);

function* allNodes(): Iterable<Node | undefined> {
  yield undefined;
  for (const state of ["ready", "unknown", "down", "disconnected"])
    for (const message of [
      undefined,
      "heartbeat failure",
      "no Engine",
      ...Object.values(STATUS_MESSAGES),
    ])
      for (const lostTasks of LISTS)
        for (const availability of NODE_AVAILABILITIES)
          for (const description of [undefined, ...DESCRIPTIONS])
            yield {
              spec: { availability },
              status: { state, message, lostTasks },
              description,
            } as unknown as Node;
}

function differences(task: Task, node: Node | undefined): string[] {
  const state = nodeStateOf(node);
  const presence = presenceOf(task, node);
  const pairs = {
    isUsable: [old.isUsable(node), canHostTasks(node)],
    isExpected: [isExpected(node), !isDrainedOrGone(node)],
    isAway: [old.isAway(node), state.kind === "unreachable" || state.kind === "Engine away"],
    isAwayWith: [old.isAwayWith(task, node), presence === "absent"],
    isOutOfReach: [isOutOfReach(task, new Map(node && [["node", node]])), presence === "absent"],
    isDownWith: [old.isDownWith(task, node), presence !== "present"],
    ...(node && {
      isOutOfService: [old.isOutOfService(node), servesNothing(state)],
      isUnattended: [old.isUnattended(node), state.kind === "daemon away"],
      isConnecting: [isConnecting(node), state.kind === "reconnecting"],
      isSpared: [old.isSpared(node), "isHostSilent" in state && state.isHostSilent],
      isHung: [old.isHung(node), state.kind === "unreachable" && state.isHung],
      hasLeft: [old.hasLeft(node), state.kind === "left"],
      lacksRuntime: [old.lacksRuntime(node), state.kind === "Engine away"],
      hasNeverConnected: [old.hasNeverConnected(node), state.kind === "never connected"],
    }),
  };
  return Object.entries(pairs).flatMap(([name, [a, b]]) =>
    a === b ? [] : `${state.kind}: ${name}`,
  );
}

/** No release stores `disconnected`. A session describes its node, and only a node with a mesh answers probes. */
function isNeverStored({ status, description }: Node): boolean {
  const hadSession =
    status.state === "ready" ||
    status.lostTasks !== undefined ||
    status.message === STATUS_MESSAGES.left ||
    status.message === STATUS_MESSAGES.hung;
  return status.state === "disconnected" || (description === undefined && hadSession);
}

test("the predicates differ from the states only for removed nodes and failed joins", () => {
  const found = [...allNodes()]
    .filter((node) => node === undefined || !isNeverStored(node))
    .flatMap((node) =>
      TASK_STATES.flatMap((state) =>
        differences({ id: "task", nodeID: "node", status: { state } } as Task, node),
      ),
    );
  assert.deepEqual(
    [...new Set(found)],
    [
      // The predicate takes the task of a removed node for a running one.
      "removed: isDownWith",
      // These two expect a node back with its tasks, although it has never had one.
      "never connected: isSpared",
      "never connected: isAway",
    ],
  );
});
