/** The state of a task's TCP connection, as its kernel knows it. */

export interface ConnectionState {
  /** Bytes from the client so far. */
  readonly received: number;
  /** The number of segments with those bytes, modulo 2^32. */
  readonly receivedSegments: number;
  /** Bytes to the client that it has acknowledged. */
  readonly sent: number;
  /** Bytes that the task has not read. */
  readonly unreadBytes: number;
  /** Bytes that the task has written, and the client has not acknowledged. */
  readonly unsentBytes: number;
  /** Time since the last data from the client. */
  readonly receivedMs: number;
  /** Time since the last data to the client. */
  readonly sentMs: number;
  /** Undefined unless Weft's eBPF programs have seen the task accept the connection, and its first byte. */
  readonly record: ConnectionRecord | undefined;
}

export type ConnectionRecord = {
  /** Bytes that the client has sent since the task last sent any. */
  readonly unansweredBytes: number;
} & (
  | {
      readonly protocol: "http1";
      /** The number of requests that have begun. */
      readonly requests: number;
      /** The number of requests that are complete, and have a complete response. */
      readonly finished: number;
    }
  /** HTTP/1 whose messages the program could not follow. */
  | { readonly protocol: "unsure" }
  /** TLS, HTTP/2 or a tunnel. Clients keep such connections for requests that the program cannot see. */
  | { readonly protocol: "opaque" }
  /** HTTP/1 after `101 Switching Protocols`, mostly a WebSocket. */
  | { readonly protocol: "upgraded" }
  | { readonly protocol: "other" }
);
