import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { inBatches } from "./in-batches.ts";

const batchesOf = (source: AsyncIterable<string>, pause = async () => {}) =>
  inBatches(source, (text) => text.length, 4, pause);

test("items that are ready share a batch, up to its size", async () => {
  async function* source() {
    yield* ["a", "b", "cc", "long one", "d"];
  }
  const seen = [];
  for await (const batch of batchesOf(source())) seen.push(batch);
  assert.deepEqual(seen, [["a", "b", "cc"], ["long one"], ["d"]]);
});

test("an item does not wait for the next one", async () => {
  const later = Promise.withResolvers<void>();
  async function* source() {
    yield "a";
    await later.promise;
    yield "b";
  }
  const seen = [];
  for await (const batch of batchesOf(source())) {
    seen.push(batch);
    later.resolve();
  }
  assert.deepEqual(seen, [["a"], ["b"]]);
});

test("the items of a pause share a batch, but the first item and a full batch do not wait", async () => {
  let pause = Promise.withResolvers<void>();
  async function* source() {
    for (const item of ["a", "b", "ccc", "d", "e", "f"]) {
      yield item;
      if (item === "e") pause.resolve();
      for (let turn = 0; turn < 3; turn += 1) await setImmediate();
    }
  }
  const nextPause = () => {
    pause = Promise.withResolvers();
    return pause.promise;
  };
  const seen = [];
  for await (const batch of batchesOf(source(), nextPause)) seen.push(batch);
  assert.deepEqual(seen, [["a"], ["b", "ccc"], ["d", "e"], ["f"]]);
});

test("the items before a failure arrive, and then the failure", async () => {
  async function* source() {
    yield "a";
    throw new Error("lost");
  }
  const batches = batchesOf(source())[Symbol.asyncIterator]();
  assert.deepEqual((await batches.next()).value, ["a"]);
  await assert.rejects(batches.next(), /lost/);
});

test("a consumer that stops ends the source, which is only one item ahead", async () => {
  const ended = Promise.withResolvers<number>();
  async function* source() {
    let count = 0;
    try {
      while (++count < 100) yield "a";
    } finally {
      ended.resolve(count);
    }
  }
  for await (const _ of batchesOf(source())) break;
  assert.equal(await ended.promise, 5);
});
