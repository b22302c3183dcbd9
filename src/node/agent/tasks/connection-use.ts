/** Reads from a connection's counters whether it has a request in progress. Pure. */
import type { ConnectionState } from "../../datapath/index.ts";

/** A connection without data for this time is idle. */
export const IDLE_MS = 2_000;
/** With the rule `answered`, a connection is reset after this silence. */
export const ANSWERED_MS = 1_000;
/**
 * In TLS and HTTP/2, a client acknowledges the task's data with short messages, such as window updates. A message that
 * is this long, or comes this late, is a request.
 */
export const REQUEST_BYTES_MIN = 80;
const ACKNOWLEDGEMENT_MS_MAX = 500;

export function isIdle({ receivedMs, sentMs }: ConnectionState): boolean {
  return Math.min(receivedMs, sentMs) >= IDLE_MS;
}

/**
 * Whether a request may be in progress. Outside HTTP/1, a message without an answer counts for `unansweredMs`, because
 * not every message gets one.
 */
export function hasRequest(connection: ConnectionState, unansweredMs: number): boolean {
  const { record, unreadBytes, unsentBytes, receivedMs } = connection;
  if (unreadBytes + unsentBytes > 0 || record?.protocol === "unsure") return true;
  if (record?.protocol === "http1") return record.requests > record.finished;
  return receivedMs < unansweredMs && isUnanswered(connection);
}

function isUnanswered({ record, received, sent, receivedMs, sentMs }: ConnectionState): boolean {
  if (record === undefined) return received > 0 && (sent === 0 || receivedMs < sentMs);
  const { protocol, unansweredBytes } = record;
  if (unansweredBytes === 0 || protocol === "upgraded") return false;
  const isLate = sentMs - receivedMs > ACKNOWLEDGEMENT_MS_MAX;
  return protocol !== "opaque" || unansweredBytes >= REQUEST_BYTES_MIN || isLate;
}

/** A number that grows when the task answers. It stands still where the kernel cannot tell. */
export function answersOf({ record, sent }: ConnectionState): number {
  if (record?.protocol === "unsure") return 0;
  return record?.protocol === "http1" ? record.finished : sent;
}

/** Whether the task sent the last data, and the client has had it for ANSWERED_MS. */
export function isAnswered({
  record,
  unreadBytes,
  unsentBytes,
  sent,
  sentMs,
}: ConnectionState): boolean {
  if (record === undefined || sent === 0) return false;
  return unreadBytes + unsentBytes + record.unansweredBytes === 0 && sentMs >= ANSWERED_MS;
}
