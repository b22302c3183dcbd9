import assert from "node:assert/strict";
import { test } from "node:test";
import { fromBinary, toBinary } from "@bufbuild/protobuf";
import * as fc from "fast-check";
import type { Secret } from "../../shared/cluster/objects.ts";
import { makeTask, makeTaskSpec } from "../../shared/cluster/testing/factories.ts";
import { AssignmentsSchema } from "../../shared/protocol/gen/weft_pb.ts";
import { AssignmentsInbox, type ReceivedTasks } from "../../shared/protocol/inbox.ts";
import { MESSAGE_BYTES_MAX } from "../../shared/protocol/rpc.ts";
import { createMemoryStore } from "../store/testing/memory-store.ts";
import { assignmentFrames, type SentAssignments } from "./assignment-frames.ts";
import { assignmentsOfNode, payloadsOfNode } from "./node-assignments.ts";

const TASKS = new Map(["t1", "t2", "t3"].map((id) => [id, { task: makeTask({ id }) }]));
const dataOf = (...ids: readonly string[]) =>
  new Map(ids.map((id) => [id, Buffer.from(`data of ${id}`).toString("base64")]));
const SECRETS = dataOf("a", "b");
const CONFIGS = dataOf("c", "d");
const TEMPLATES = new Set(["b", "d"]);

function some<V>(all: ReadonlyMap<string, V>): fc.Arbitrary<ReadonlyMap<string, V>> {
  return fc.subarray([...all]).map((entries) => new Map(entries));
}
const sent: fc.Arbitrary<SentAssignments> = fc.record({
  tasks: some(TASKS),
  secrets: some(SECRETS),
  configs: some(CONFIGS),
  templates: fc.constant(TEMPLATES),
});

test("a node that received each change has the complete assignment", async () => {
  await fc.assert(
    fc.property(fc.array(sent, { minLength: 1, maxLength: 6 }), (sets) => {
      const inbox = new AssignmentsInbox();
      let sequence = 0;
      let before: SentAssignments | undefined;
      let known: ReceivedTasks | undefined;
      for (const set of sets) {
        for (const frame of assignmentFrames(before, set).frames) {
          const bytes = toBinary(AssignmentsSchema, frame);
          const received = inbox.receive(fromBinary(AssignmentsSchema, bytes), ++sequence);
          if (received.kind === "set") known = received.value;
        }
        before = set;
        assert.deepEqual(
          known?.tasks.map(({ task }) => task.id).sort((a, b) => a.localeCompare(b)),
          [...set.tasks.keys()].sort((a, b) => a.localeCompare(b)),
        );
        const sentNow = [...set.secrets.keys(), ...set.configs.keys()];
        const templates = new Set(sentNow.filter((id) => TEMPLATES.has(id)));
        assert.deepEqual(known?.payloads.templates, templates);
        for (const kind of ["secrets", "configs"] as const) {
          const payloads: ReadonlyMap<string, Uint8Array> = known?.payloads[kind] ?? new Map();
          const texts = [...payloads].map(([id, data]): [string, string] => [
            id,
            Buffer.from(data).toString("base64"),
          ]);
          assert.deepEqual(new Map(texts), set[kind]);
        }
      }
    }),
  );
});

test("large data goes in frames of its own, before the tasks that read it", () => {
  const large = Buffer.alloc(1_000_000, "x").toString("base64");
  const configs = new Map(["a", "b", "c"].map((id) => [id, large]));
  const { frames } = assignmentFrames(undefined, {
    tasks: TASKS,
    secrets: new Map(),
    configs,
    templates: new Set(),
  });
  assert.deepEqual(
    frames.map(({ complete, more, put, putConfigs }) => [
      complete,
      more,
      put.length,
      putConfigs.length,
    ]),
    [
      [true, true, 0, 1],
      [false, true, 0, 1],
      [false, false, 3, 1],
    ],
  );
});

const NO_PAYLOADS = { secrets: new Map(), configs: new Map(), templates: new Set<string>() };

function taskWithEnvironment(id: string, bytes: number) {
  const containerSpec = { image: "busybox", env: [`DATA=${"x".repeat(bytes)}`] };
  return makeTask({ id, spec: makeTaskSpec({ containerSpec }) });
}

test("tasks with large definitions are spread over frames that a node accepts", () => {
  const tasks = new Map(
    Array.from({ length: 100 }, (_, at) => {
      const id = `t${at}`;
      return [id, { task: taskWithEnvironment(id, 170_000) }] as const;
    }),
  );
  const { frames, oversized } = assignmentFrames(undefined, { tasks, ...NO_PAYLOADS });
  const sizes = frames.map((frame) => toBinary(AssignmentsSchema, frame).length);
  assert.ok(Math.max(...sizes) < MESSAGE_BYTES_MAX / 8, `${Math.max(...sizes)}`);
  assert.equal(frames.flatMap(({ put }) => put).length, 100);
  assert.deepEqual(oversized, []);
});

test("a task that no message can hold is named, and the others are sent", () => {
  const large = taskWithEnvironment("large", MESSAGE_BYTES_MAX);
  const tasks = new Map([["large", { task: large }], ...TASKS]);
  const { frames, oversized } = assignmentFrames(undefined, { tasks, ...NO_PAYLOADS });
  assert.equal(frames.flatMap(({ put }) => put).length, TASKS.size);
  assert.deepEqual(
    oversized.map(({ name }) => name),
    [`a task of service ${large.serviceAnnotations.name}`],
  );
});

test("a secret is sent only to nodes whose task may still run", async () => {
  const store = createMemoryStore();
  const file = { name: "key", uid: "0", gid: "0", mode: 0o400 };
  const containerSpec = {
    image: "busybox",
    secrets: [{ secretID: "s1" as Secret["id"], secretName: "key", file }],
  };
  const spec = makeTaskSpec({ containerSpec });
  await store.update((tx) => {
    tx.put("secret", { id: "s1" as Secret["id"], spec: { name: "key", labels: {}, data: "aGk=" } });
    tx.put("task", makeTask({ id: "t1", nodeID: "n1", state: "assigned", spec }));
    tx.put("task", makeTask({ id: "t2", nodeID: "n2", state: "running" }));
    tx.put("task", makeTask({ id: "t3", nodeID: "n3", state: "failed", spec }));
    tx.put("task", makeTask({ id: "t4", nodeID: "n4", desiredState: "shutdown", spec }));
  });
  const secretsOf = (nodeID: string) => {
    const snapshot = store.view();
    const leaving = { delayed: new Set<never>(), last: new Map<never, never>() };
    return [...payloadsOfNode(snapshot, assignmentsOfNode(snapshot, nodeID, leaving)).secrets];
  };
  assert.deepEqual(secretsOf("n1"), [["s1", "aGk="]]);
  for (const other of ["n2", "n3", "n4"]) assert.deepEqual(secretsOf(other), []);
});
