/** Estimates the memory of a decoded message: two bytes on the wire can become an object of two hundred. */
import type { DescMessage } from "@bufbuild/protobuf";
import { BinaryReader, WireType } from "@bufbuild/protobuf/wire";
import { onceForEach } from "../../../base/data/memo.ts";

/** Counts all fields, including those of inner messages. Stops soon after `max`. */
export function countFields(schema: DescMessage, bytes: Uint8Array, max: number): number {
  return countUntil(bytes.length, new BinaryReader(bytes), schema, max);
}

function countUntil(end: number, reader: BinaryReader, schema: DescMessage, max: number): number {
  const inner = messagesIn(schema);
  let count = 0;
  while (reader.pos < end && count <= max) {
    const [number, wireType] = reader.tag();
    const message = wireType === WireType.LengthDelimited ? inner.get(number) : undefined;
    count += 1;
    if (message === undefined) {
      reader.skip(wireType, number);
      continue;
    }
    const length = reader.uint32();
    count += countUntil(reader.pos + length, reader, message, max - count);
  }
  return count;
}

/** By the field's number. */
const messagesIn = onceForEach(
  (schema: DescMessage): ReadonlyMap<number, DescMessage> =>
    new Map(
      schema.fields.flatMap(({ number, message }) =>
        message === undefined ? [] : [[number, message] as const],
      ),
    ),
);
