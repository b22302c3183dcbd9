/** States of connections, for tests of the drain. */
import type { ConnectionState } from "../../datapath/requests/connection-state.ts";

const LONG_AGO_MS = 60_000;
const HTTP1 = { protocol: "http1", unansweredBytes: 0 } as const;

/** A TLS connection that was last used a minute ago. */
export function tlsConnection({
  unansweredBytes = 0,
  ...changes
}: Partial<ConnectionState> & { unansweredBytes?: number } = {}): ConnectionState {
  return {
    received: 500,
    receivedSegments: 1,
    sent: 500,
    sentSegments: 1,
    unreadBytes: 0,
    unsentBytes: 0,
    receivedMs: LONG_AGO_MS,
    sentMs: LONG_AGO_MS,
    record: { protocol: "opaque", unansweredBytes },
    ...changes,
  };
}

/** An HTTP/1 connection whose last data passed `silentMs` ago. */
export function httpConnection(
  requests: number,
  finished: number,
  silentMs = LONG_AGO_MS,
): ConnectionState {
  const record = { ...HTTP1, requests, finished, isStreaming: false };
  return tlsConnection({ record, receivedMs: silentMs, sentMs: silentMs });
}

/** An HTTP/1 connection with a response that has no declared length. */
export function httpStream(): ConnectionState {
  return tlsConnection({ record: { ...HTTP1, requests: 1, finished: 0, isStreaming: true } });
}
