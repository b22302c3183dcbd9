/** The state of a task's TCP connection, as its kernel knows it. */
import { type TCPCounters } from "../../../kernel/sockets/socket-diag.ts";

export interface ConnectionState extends TCPCounters {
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
      /** A body without a declared length is in progress, in either direction. It may never end. */
      readonly isStreaming: boolean;
    }
  /** HTTP/1 whose messages the program could not follow. */
  | { readonly protocol: "unsure" }
  /** TLS, HTTP/2 or a tunnel. Clients keep such connections for requests that the program cannot see. */
  | { readonly protocol: "opaque" }
  /** HTTP/1 after `101 Switching Protocols`, mostly a WebSocket. */
  | { readonly protocol: "upgraded" }
  | { readonly protocol: "other" }
);
