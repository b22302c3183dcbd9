import assert from "node:assert/strict";
import { buffer } from "node:stream/consumers";
import { test } from "node:test";
import * as fc from "fast-check";
import { filesAnswer, lineOf, PartReader } from "./volume-files.ts";

function readerOf(bytes: Buffer, chunkLength: number): PartReader {
  const count = Math.ceil(bytes.length / chunkLength);
  const chunkAt = (_: unknown, at: number) =>
    bytes.subarray(at * chunkLength, (at + 1) * chunkLength);
  return new PartReader(ReadableStream.from(Array.from({ length: count }, chunkAt)));
}

test("archives are split by their sizes in any chunks, and a cut one is an error", () =>
  fc.assert(
    fc.asyncProperty(
      fc.array(fc.uint8Array({ minLength: 1 }), { minLength: 1 }),
      fc.integer({ min: 1, max: 100 }),
      async (archives, chunkLength) => {
        const sizes = archives.map(({ length }) => length);
        const whole = Buffer.concat([Buffer.from(lineOf({ sizes })), ...archives]);
        const read = async (reader: PartReader) => {
          const parts = [];
          for (const size of (await reader.line(filesAnswer)).sizes)
            parts.push(new Uint8Array(await buffer(reader.bytes(size))));
          return parts;
        };
        assert.deepEqual(await read(readerOf(whole, chunkLength)), archives);
        await assert.rejects(read(readerOf(whole.subarray(0, -1), chunkLength)), /ended early/);
      },
    ),
    { numRuns: 30 },
  ));
