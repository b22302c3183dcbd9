/** Reads JSON from another host and refuses unexpected values with one class of error. `what` names the part. */
import { InvalidParameterError } from "../../../base/errors.ts";
import { plainText } from "../../../base/text/plain-text.ts";
import { PORT_PROTOCOLS } from "../../cluster/objects/ports.ts";
import type { MeshProtocol } from "../../mesh/mesh.ts";

export function parseRecord(bytes: Uint8Array, what?: string): Readonly<Record<string, unknown>> {
  let value: unknown;
  try {
    value = JSON.parse(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString());
  } catch (cause) {
    throw malformed("it is not JSON", cause);
  }
  return recordOf(value, what);
}

export function recordOf(value: unknown, what?: string): Readonly<Record<string, unknown>> {
  if (typeof value === "object" && value !== null && !Array.isArray(value)) {
    return value as Readonly<Record<string, unknown>>;
  }
  throw wrong(value, what);
}

export function listOf(value: unknown, what?: string): readonly unknown[] {
  if (Array.isArray(value)) return value;
  throw wrong(value, what);
}

export function numberOf(value: unknown): number {
  if (typeof value !== "number") throw wrong(value);
  return value;
}

export function stringOf(value: unknown, what?: string): string {
  if (typeof value !== "string") throw wrong(value, what);
  return value;
}

/** A text that is shown to users. */
export function textOf(value: unknown, what?: string): string {
  return plainText(stringOf(value, what));
}

export function textsOf(value: unknown, what?: string): readonly string[] {
  return listOf(value, what).map((text) => textOf(text, what));
}

export function flagOf(value: unknown): boolean {
  if (typeof value !== "boolean") throw wrong(value);
  return value;
}

export function protocolOf(value: unknown): MeshProtocol {
  const known = PORT_PROTOCOLS.find((one) => one === value);
  if (known === undefined) throw wrong(value);
  return known;
}

/** The error for an unexpected value. Without a name, it quotes the value. */
export function wrong(value: unknown, what?: string): InvalidParameterError {
  if (what !== undefined) return malformed(what);
  return new InvalidParameterError(`not as expected: ${JSON.stringify(value)?.slice(0, 100)}`);
}

export function malformed(what: string, cause?: unknown): InvalidParameterError {
  return new InvalidParameterError(`malformed message: ${what}`, { cause });
}
