/**
 * Distinguishes a transfer from an exchange of short requests, in other protocols than HTTP/1. In a transfer, one side
 * continues to send while the other one is silent or only acknowledges. Pure.
 */
import type { ConnectionState } from "../../datapath/index.ts";
import { hasRequest, isIdle, REQUEST_BYTES_MIN } from "./connection-use.ts";

/** A transfer moves this many times more bytes in one direction than in the other. */
const TRANSFER_RATIO = 25;
/** A receiver of HTTP/2 gets at least so many bytes for each of its window updates. */
const WINDOW_BYTES_MIN = 4 * 1024;
/** In an unknown protocol, such as SSH, an acknowledgement looks like a query. Only larger blocks without a pause count. */
const BLOCK_BYTES_MIN = 32 * 1024;
const PAUSE_MS_MIN = 20;
/** Fewer bytes on a WebSocket are no transfer, because its notifications never end. */
const WEBSOCKET_BYTES_MIN = 16 * 1024;

/** A connection's course since its last exchange or silence. */
export interface ConnectionFlow {
  readonly start: ConnectionState;
  readonly last: ConnectionState;
  /** The number of checks that found new data in each direction. One answer shows in one check. */
  readonly receivedChecks: number;
  readonly sentChecks: number;
}

/** The data of one direction in a flow. */
interface Direction {
  readonly bytes: number;
  readonly segments: number;
  readonly checks: number;
}

/** `undecided`: a short message may be the first acknowledgement. */
type Pattern = "one way" | "undecided" | "exchange";

/** Adds a check to the flow. An exchange begins a new flow. */
export function followFlow(
  flow: ConnectionFlow | undefined,
  connection: ConnectionState,
  unansweredMs: number,
): ConnectionFlow {
  // A connection may be in a transfer when it is first seen, and a slow request's answer may be one.
  if (isIdle(connection)) return flowFrom(connection, hasRequest(connection, unansweredMs) ? 1 : 0);
  if (flow === undefined) return flowFrom(connection, 1);
  const next = {
    start: flow.start,
    last: connection,
    receivedChecks: flow.receivedChecks + Number(connection.received > flow.last.received),
    sentChecks: flow.sentChecks + Number(connection.sent > flow.last.sent),
  };
  return patternOf(next) === "exchange" ? flowFrom(connection, 0) : next;
}

/** Whether the connection has a download, an upload or a stream that goes on. */
export function isTransfer(flow: ConnectionFlow): boolean {
  const protocol = flow.last.record?.protocol;
  const [data] = directionsOf(flow);
  if (protocol === "http1" || data.checks < 2 || patternOf(flow) !== "one way") return false;
  return protocol !== "upgraded" || data.bytes >= WEBSOCKET_BYTES_MIN;
}

function flowFrom(start: ConnectionState, checks: number): ConnectionFlow {
  return { start, last: start, receivedChecks: checks, sentChecks: checks };
}

function patternOf(flow: ConnectionFlow): Pattern {
  const [data, replies] = directionsOf(flow);
  if (replies.bytes === 0) return "one way";
  const messages = Math.max(1, replies.segments);
  const isLarger = data.bytes > replies.bytes * TRANSFER_RATIO;
  const protocol = flow.last.record?.protocol;
  if (protocol !== "opaque" && protocol !== "upgraded") {
    const hasBlocks = isLarger && data.bytes >= messages * BLOCK_BYTES_MIN;
    return hasBlocks && !isPausing(flow.last) ? "one way" : "exchange";
  }
  if (replies.segments > 0 && replies.bytes >= messages * REQUEST_BYTES_MIN) return "exchange";
  if (isLarger && data.bytes >= messages * WINDOW_BYTES_MIN) return "one way";
  return messages === 1 ? "undecided" : "exchange";
}

function isPausing({ unreadBytes, unsentBytes, receivedMs, sentMs }: ConnectionState): boolean {
  return unreadBytes + unsentBytes === 0 && Math.min(receivedMs, sentMs) >= PAUSE_MS_MIN;
}

/** The direction with more bytes comes first. */
function directionsOf(flow: ConnectionFlow): readonly [Direction, Direction] {
  const { start, last } = flow;
  const received = {
    bytes: last.received - start.received,
    segments: (last.receivedSegments - start.receivedSegments) >>> 0,
    checks: flow.receivedChecks,
  };
  const sent = {
    bytes: last.sent - start.sent,
    segments: (last.sentSegments - start.sentSegments) >>> 0,
    checks: flow.sentChecks,
  };
  return received.bytes > sent.bytes ? [received, sent] : [sent, received];
}
