/** The frames of a connection, in place of HTTP/2's. A simulated socket delivers each write in one piece. */
import { status } from "@grpc/grpc-js";
import type { Socket } from "../net.ts";

/** `ready` stands for the server's SETTINGS, and `end` for the end of the client's messages. */
const KINDS = ["ready", "open", "message", "end", "cancel", "status"] as const;
const HEADER_BYTES = 5;

export interface Frame {
  readonly kind: (typeof KINDS)[number];
  readonly callID: number;
  readonly body: Buffer;
}

export interface Status {
  readonly code: status;
  readonly details: string;
}

export const OK: Status = { code: status.OK, details: "OK" };
/** gRPC's default limit for received messages. */
const MESSAGE_BYTES_MAX = 4 * 1024 * 1024;

export interface Options {
  readonly "grpc.max_receive_message_length"?: number;
  readonly "grpc.initial_reconnect_backoff_ms"?: number;
  readonly "grpc.max_reconnect_backoff_ms"?: number;
  readonly "grpc.ssl_target_name_override"?: string;
}

export function writeFrame(
  socket: Socket,
  { kind, callID, body = "" }: Omit<Frame, "body"> & { readonly body?: Uint8Array | string },
  onWritten: () => void = () => {},
): void {
  if (!socket.writable) return onWritten();
  const header = Buffer.allocUnsafe(HEADER_BYTES);
  header.writeUInt32BE(callID, header.writeUInt8(KINDS.indexOf(kind)));
  const bytes = typeof body === "string" ? Buffer.from(body) : body;
  socket.write(Buffer.concat([header, bytes]), () => onWritten());
}

export function readFrames(socket: Socket, onFrame: (frame: Frame) => void): void {
  socket.on("data", (bytes: Buffer) => {
    const kind = KINDS[bytes.readUInt8()] as Frame["kind"];
    onFrame({ kind, callID: bytes.readUInt32BE(1), body: bytes.subarray(HEADER_BYTES) });
  });
}

/** The message, or the status with which its call ends. */
export function decode(
  body: Buffer,
  deserialize: (bytes: Buffer) => unknown,
  { "grpc.max_receive_message_length": max = MESSAGE_BYTES_MAX }: Options,
): { readonly message: unknown } | Status {
  if (body.length > max) {
    const details = `Received message larger than max (${body.length} vs ${max})`;
    return { code: status.RESOURCE_EXHAUSTED, details };
  }
  try {
    return { message: deserialize(body) };
  } catch (error) {
    return { code: status.INTERNAL, details: `Error deserializing message: ${String(error)}` };
  }
}
