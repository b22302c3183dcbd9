/** The forms that no recorded store has. src/daemon/recorded-files.test.ts has the others. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { networkProblemsOf } from "../../shared/cluster/nodes/network-problems.ts";
import type { Node, Task } from "../../shared/cluster/objects.ts";
import { makeNode, makeTask } from "../../shared/cluster/testing/factories.ts";
import { migratedObject } from "./object-migrations.ts";

const readNode = (stored: object) => migratedObject("node", stored).object as Node;
const readTask = (stored: object) => migratedObject("task", stored).object as Task;

test("a task of 0.2.0 has its SCTP ports among the others", () => {
  const task = makeTask();
  const status = { ...task.status, ipv6Ports: ["tcp/80"], ipv6PortsSCTP: ["sctp/3868"] };
  assert.deepEqual(readTask({ ...task, status }).status, {
    ...task.status,
    ipv6Ports: ["tcp/80", "sctp/3868"],
  });
});

test("a template's error of 0.3.0 keeps only its place, if its task has secrets", () => {
  const task = makeTask();
  const errorOf = (err: string, secrets: readonly object[]) => {
    const spec = { containerSpec: { image: "web", secrets } };
    return readTask({ ...task, spec, status: { ...task.status, err } }).status.err;
  };
  const quoting = `template: expansion:1:9: executing "expansion" at <.>: can't iterate over hush`;
  const hidden = "template: expansion:1:9: the reason is hidden, because it may quote a secret";
  const other = "starting container failed: template: x";
  const secrets = [{ secretID: "s1", secretName: "key" }];
  assert.deepEqual(
    [quoting, hidden, other].map((err) => errorOf(err, secrets)),
    [hidden, hidden, other],
  );
  assert.equal(errorOf(quoting, []), quoting);
});

test("the network problems of 0.6.0 get their kinds, and stored kinds stay", () => {
  const kinds = {
    "the network loses packets to tunnel2": "loss",
    "4789/udp is closed from n1 to n2": "tunnel",
    "7946/tcp is closed from tunnel1 to tunnel2": "other",
    "the leader does not reach it": "path",
  };
  const networkProblemKinds = { "the leader does not reach it": "path" };
  const node = readNode({
    ...makeNode(),
    networkProblems: Object.keys(kinds),
    networkProblemKinds,
  });
  assert.deepEqual(
    networkProblemsOf(node).map(({ kind }) => kind),
    Object.values(kinds),
  );
});

test("only a node that has returned to 0.6.0 loses its stored records", () => {
  const node = { ...makeNode(), copyRecords: [{ volume: "data" }] };
  assert.deepEqual(readNode(node), node);
  const description = { ...node.description, features: ["volume-policy"] };
  assert.equal(readNode({ ...node, description }).copyRecords, undefined);
});

test("a damaged object is read as it is", () => {
  for (const kind of ["service", "task", "node"])
    for (const object of [{ id: "a" }, { id: "a", status: { err: "template: x" } }])
      assert.deepEqual(migratedObject(kind, object), { kind, object });
});
