/** Encodes and decodes the messages of calls. */
import type { DescMessage, MessageShape } from "@bufbuild/protobuf";
import { fromBinary, toBinary } from "@bufbuild/protobuf";
import { InvalidParameterError } from "../../base/errors.ts";
import { countFields } from "./wire/field-count.ts";

/**
 * Fields in one message to a manager, counted before it is decoded. A message with more ends the call. A report of 65,536
 * port conflicts has fewer.
 */
const REQUEST_FIELDS_MAX = 300_000;

/** An encoded message. */
interface Encoded {
  encode(): Buffer;
}

export function serializer<T extends object>(
  schema: DescMessage,
): (message: T | Encoded) => Buffer {
  return (message) => {
    if (isEncoded(message)) return message.encode();
    const bytes = toBinary(schema, message as MessageShape<DescMessage>);
    return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  };
}

/** For managers, which check messages before they decode them. */
export function requestDeserializer<T>(schema: DescMessage): (bytes: Buffer) => T {
  return (bytes) => {
    if (countFields(schema, bytes, REQUEST_FIELDS_MAX) <= REQUEST_FIELDS_MAX) {
      return fromBinary(schema, bytes) as T;
    }
    throw new InvalidParameterError(`a message of more than ${REQUEST_FIELDS_MAX} fields`);
  };
}

export function deserializer<T>(schema: DescMessage): (bytes: Buffer) => T {
  return (bytes) => fromBinary(schema, bytes) as T;
}

function isEncoded(message: unknown): message is Encoded {
  return typeof (message as Partial<Encoded>).encode === "function";
}
