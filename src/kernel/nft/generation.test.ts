import assert from "node:assert/strict";
import { test } from "node:test";
import { LastReading } from "./generation.ts";
import type { Nft } from "./nft.ts";

function nftWith(generation: () => number | undefined): Nft {
  return {
    version: "fake",
    run: async () => {},
    list: async () => undefined,
    close: async () => {},
    generation,
  };
}

test("the ruleset is read again only after a transaction", async () => {
  let generation: number | undefined = 7;
  const nft = nftWith(() => generation);
  const last = new LastReading<number>();
  let readings = 0;
  const read = () => last.of(nft, async () => ++readings);
  assert.deepEqual([await read(), await read()], [1, 1]);
  generation = 8;
  assert.deepEqual([await read(), await read()], [2, 2]);
  generation = undefined;
  assert.deepEqual([await read(), await read()], [3, 4], "the kernel does not number transactions");
});

test("a transaction during a reading causes another one", async () => {
  let generation = 1;
  const nft = nftWith(() => generation);
  const last = new LastReading<string>();
  const during = await last.of(nft, async () => {
    generation = 2;
    return "half of it";
  });
  assert.equal(during, "half of it");
  assert.equal(await last.of(nft, async () => "all"), "all");
});

test("a large reading does not stay in memory", async () => {
  const nft = nftWith(() => 1);
  const last = new LastReading<string>((value) => value.length < 3);
  assert.equal(await last.of(nft, async () => "large"), "large");
  assert.equal(await last.of(nft, async () => "ab"), "ab");
  assert.equal(await last.of(nft, async () => "cd"), "ab");
});
