/** Texts of HTTP/1 messages, and conversations made of them. */
import type { Talk } from "./observed-task.ts";

export const head = (...lines: readonly string[]): string => [...lines, "", ""].join("\r\n");
export const request = (method: string, ...headers: readonly string[]): string =>
  head(`${method} /path HTTP/1.1`, "Host: web", ...headers);
export const response = (status: string, ...headers: readonly string[]): string =>
  head(`HTTP/1.1 ${status}`, "Date: Tue, 15 Nov 1994 08:12:31 GMT", ...headers);
export const chunk = (data: string): string => `${data.length.toString(16)}\r\n${data}\r\n`;

export const KEEP_ALIVE = "Connection: keep-alive";
export const CHUNKED = "Transfer-Encoding: chunked";
export const LAST_CHUNK = "0\r\n\r\n";
export const GET = request("GET");
export const OK = `${response("200 OK", KEEP_ALIVE, "Content-Length: 2")}ok`;
/** The text that replaces "keep-alive". */
export const CLOSE = "     close";

/** One side sends a text. */
export interface Turn {
  readonly side: "ask" | "answer";
  readonly text: string;
}

export const asks = (text: string): Turn => ({ side: "ask", text });
export const answers = (text: string): Turn => ({ side: "answer", text });

/** Sends the turn in segments of this size, and returns what has arrived. */
export function take(talk: Talk, { side, text }: Turn, segmentBytes = text.length): string {
  let arrived = "";
  for (let at = 0; at < text.length; at += segmentBytes) {
    arrived += talk[side](text.slice(at, at + segmentBytes));
  }
  return arrived;
}

const HANDSHAKE = [
  asks(request("GET", "Connection: Upgrade", "Upgrade: websocket")),
  answers(response("101 Switching Protocols", KEEP_ALIVE, "Upgrade: websocket")),
];

/** Connections that are not HTTP/1, although they carry its text. */
export const OTHER_PROTOCOLS: Readonly<Record<string, readonly Turn[]>> = {
  "an echo of responses": [asks(OK), answers(OK)],
  "an echo of a request and a response": [asks(GET + OK), answers(GET), answers(OK)],
  "a store of responses": [asks("GET page\r\n"), answers(OK)],
  "a store whose commands look like requests": [asks(GET), answers("VALUE 0\r\n"), answers(OK)],
  "a server that speaks first": [answers(OK)],
  "a server that answers half a request line": [asks("GET /"), answers(OK), asks(GET.slice(5))],
  RTSP: [asks(head("OPTIONS * RTSP/1.0")), answers(OK)],
  "a status of two digits": [asks(GET), answers(OK.replace("200", "20"))],
};

/** They carry requests that the programs cannot see. */
export const OPAQUE_PROTOCOLS: Readonly<Record<string, readonly Turn[]>> = {
  TLS: [asks("\x16\x03\x01\x00\x02\x01\x00"), answers(OK)],
  "HTTP/2": [asks("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"), answers(OK)],
  "a WebSocket": HANDSHAKE,
  "a WebSocket after a request": [asks(GET), answers(response("204 No Content")), ...HANDSHAKE],
  "a tunnel": [asks(head("CONNECT web:80 HTTP/1.1")), answers(response("200 OK", KEEP_ALIVE))],
  "HTTP/2 whose server speaks first": [
    answers("\0\0\0\x04\0\0\0\0\0"),
    asks("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
  ],
};
