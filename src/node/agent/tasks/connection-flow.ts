/**
 * Distinguishes a transfer from an exchange of short requests, in other protocols than HTTP/1. In a transfer, one side
 * continues to send while the other one is silent or only acknowledges. Pure.
 */
import type { ConnectionState } from "../../datapath/index.ts";
import { hasRequest, isIdle, REQUEST_BYTES_MIN } from "./connection-use.ts";

/** A transfer moves this many times more bytes in one direction than in the other. */
const TRANSFER_RATIO = 50;
/** In an unknown protocol, an acknowledgement looks like a query. Only queries leave such a pause. */
const PAUSE_MS_MIN = 20;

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
  return isOneWay(next) ? next : flowFrom(connection, 0);
}

/** Whether the connection has a download, an upload or a stream that goes on. */
export function isTransfer(flow: ConnectionFlow): boolean {
  const [data] = directionsOf(flow);
  return flow.last.record?.protocol !== "http1" && data.checks >= 2;
}

function flowFrom(start: ConnectionState, checks: number): ConnectionFlow {
  return { start, last: start, receivedChecks: checks, sentChecks: checks };
}

function isOneWay(flow: ConnectionFlow): boolean {
  const [data, replies] = directionsOf(flow);
  if (replies.bytes === 0) return true;
  if (data.bytes <= replies.bytes * TRANSFER_RATIO) return false;
  const protocol = flow.last.record?.protocol;
  if (protocol !== "opaque" && protocol !== "upgraded") return !isPausing(flow.last);
  return replies.segments === 0 || replies.bytes < replies.segments * REQUEST_BYTES_MIN;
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
