/**
 * The server's end of a WebSocket that only sends (RFC 6455). A browser opens six HTTP connections to an address for all
 * its tabs together, so a stream in each tab would block further requests. WebSockets do not count against that limit.
 */

import { createHash } from "node:crypto";
import type { Duplex } from "node:stream";

/** RFC 6455 §1.3 */
const KEY_SUFFIX = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
const WHOLE_TEXT = 0x81;
const CLOSE_FRAME = Buffer.of(0x88, 0);

/** `key` is the request's Sec-WebSocket-Key. */
export function acceptWebSocket(socket: Duplex, key: string): void {
  const accept = createHash("sha1").update(`${key}${KEY_SUFFIX}`).digest("base64");
  socket.write(
    `HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: ${accept}\r\n\r\n`,
  );
  // The page sends no message, so its only frame closes the socket.
  for (const event of ["data", "end"]) socket.on(event, () => closeWebSocket(socket));
}

/** Returns false if the caller should wait for "drain". */
export function sendMessage(socket: Duplex, message: unknown): boolean {
  const text = Buffer.from(JSON.stringify(message));
  return socket.writable && socket.write(Buffer.concat([frameHead(text.length), text]));
}

export function closeWebSocket(socket: Duplex): void {
  if (socket.writable) socket.end(CLOSE_FRAME, () => socket.destroy());
}

/** RFC 6455 §5.2. The length has the shortest of three forms. */
function frameHead(length: number): Buffer {
  if (length < 126) return Buffer.of(WHOLE_TEXT, length);
  if (length < 2 ** 16) return Buffer.of(WHOLE_TEXT, 126, length >> 8, length & 0xff);
  const head = Buffer.of(WHOLE_TEXT, 127, 0, 0, 0, 0, 0, 0, 0, 0);
  head.writeBigUInt64BE(BigInt(length), 2);
  return head;
}
