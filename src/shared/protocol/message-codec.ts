/**
 * Encodes and decodes the messages of calls. Idle sessions repeat the same few bytes, a heartbeat and its answer, so those are
 * encoded and decoded once.
 */
import type { DescMessage, MessageShape } from "@bufbuild/protobuf";
import { fromBinary, toBinary } from "@bufbuild/protobuf";
import { InvalidParameterError } from "../../base/errors.ts";
import { countFields } from "./wire/field-count.ts";

/**
 * Fields in one message to a manager, counted before it is decoded. A message with more ends the call. A report of 65,536
 * port conflicts has fewer.
 */
const REQUEST_FIELDS_MAX = 300_000;
/** Longer messages are always decoded. */
const REPEATED_BYTES_MAX = 16;

/** An encoded message. */
interface Encoded {
  encode(): Buffer;
}

const repeatedBytes = new WeakMap<object, Buffer>();

/** Encodes a message that is sent again and again. It must not change afterwards. */
export function repeated<S extends DescMessage>(
  schema: S,
  message: MessageShape<S>,
): MessageShape<S> {
  repeatedBytes.set(message, bytesOf(schema, message));
  return message;
}

export function serializer<T extends object>(
  schema: DescMessage,
): (message: T | Encoded) => Buffer {
  return (message) => {
    if (isEncoded(message)) return message.encode();
    return repeatedBytes.get(message) ?? bytesOf(schema, message as MessageShape<DescMessage>);
  };
}

/** For managers, which check messages before they decode them. */
export function requestDeserializer<T>(schema: DescMessage): (bytes: Buffer) => T {
  return rememberingLast((bytes) => {
    if (countFields(schema, bytes, REQUEST_FIELDS_MAX) <= REQUEST_FIELDS_MAX) {
      return fromBinary(schema, bytes) as T;
    }
    throw new InvalidParameterError(`a message of more than ${REQUEST_FIELDS_MAX} fields`);
  });
}

export function deserializer<T>(schema: DescMessage): (bytes: Buffer) => T {
  return rememberingLast((bytes) => fromBinary(schema, bytes) as T);
}

/** Returns the last short message again for the same bytes. So receivers must not change a message. */
function rememberingLast<T>(decode: (bytes: Buffer) => T): (bytes: Buffer) => T {
  let last: { readonly bytes: Buffer; readonly message: T } | undefined;
  return (bytes) => {
    if (bytes.length > REPEATED_BYTES_MAX) return decode(bytes);
    if (last === undefined || !last.bytes.equals(bytes)) {
      const own = Buffer.from(bytes);
      last = { bytes: own, message: decode(own) };
    }
    return last.message;
  };
}

function bytesOf(schema: DescMessage, message: MessageShape<DescMessage>): Buffer {
  const bytes = toBinary(schema, message);
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

function isEncoded(message: unknown): message is Encoded {
  return typeof (message as Partial<Encoded>).encode === "function";
}
