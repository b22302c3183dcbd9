import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { processorTime } from "../../base/testing/processor-time.ts";
import { EMPTY_QUEUE, enqueue, hasBroadcast, isEmpty, takeBroadcasts } from "./broadcast-queue.ts";
import type { Message } from "./messages.ts";

const about = (node: string, incarnation: number): Message => ({
  kind: "suspect",
  incarnation,
  node,
  from: "n0",
});

test("the newest announcement of each subject is sent, each as often as allowed", async () => {
  const anyNode = fc.constantFrom("a", "b", "c", "d");
  await fc.assert(
    fc.property(fc.array(fc.option(anyNode), { maxLength: 40 }), (steps) => {
      let queue = EMPTY_QUEUE;
      const left = new Map<string, { incarnation: number; times: number }>();
      for (const [at, node] of steps.entries()) {
        if (node !== null) {
          queue = enqueue(queue, node, about(node, at));
          left.set(node, { incarnation: at, times: 2 });
          continue;
        }
        const taken = takeBroadcasts(queue, 100_000, 2, 2);
        queue = taken.queue;
        const most = Math.max(0, ...[...left.values()].map(({ times }) => times));
        assert.equal(taken.messages.length, Math.min(2, left.size));
        for (const message of taken.messages) {
          assert.ok(message.kind === "suspect");
          const expected = left.get(message.node);
          assert.equal(message.incarnation, expected?.incarnation);
          assert.ok(expected !== undefined && expected.times >= most - 1, "least sent first");
          expected.times -= 1;
          if (expected.times === 0) left.delete(message.node);
        }
      }
      assert.equal(isEmpty(queue), left.size === 0);
      for (const node of ["a", "b", "c", "d"]) {
        assert.equal(hasBroadcast(queue, node), left.has(node));
      }
    }),
  );
});

test("a cluster whose members all join at once is not slower for each of them", () => {
  const timeOf = (count: number) => {
    const usedMs = processorTime();
    let queue = EMPTY_QUEUE;
    for (let at = 0; at < count; at++) queue = enqueue(queue, `n${at}`, about(`n${at}`, at));
    assert.equal(takeBroadcasts(queue, 1_000, 10, 4).messages.length, 10);
    return usedMs();
  };
  timeOf(1_000);
  const [few, many] = [timeOf(2_000), timeOf(20_000)];
  // Ten times the members: a hundred times the work if each addition copied the queue.
  assert.ok(many < 40 * Math.max(few, 5), `${few} ms, ${many} ms`);
});
