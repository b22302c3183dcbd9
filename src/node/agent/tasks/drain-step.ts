/**
 * Decides which connections delay a task's stop signal. Pure.
 *
 * Requests and transfers delay it until they end. A kept connection delays it for IDLE_MS, in which its next response
 * can ask the client to close it. A connection in constant use always has a request. The drain therefore counts in
 * rounds: a round ends when the requests from its start are answered. After a short round, such connections delay the
 * signal no longer.
 */
import type { ConnectionState } from "../../datapath/index.ts";
import { type ConnectionFlow, followFlow, isTransfer } from "./connection-flow.ts";
import { answersOf, hasRequest, IDLE_MS, isIdle } from "./connection-use.ts";
import type { ConnectionKey } from "./task-requests.ts";

/** Until this time, the drain waits for a moment in which no connection has a request. */
export const CONSTANT_USE_MS = IDLE_MS + 500;
/** A longer round had a slow request, so the next requests may be slow too. */
const SHORT_ROUND_MS = 1_000;

/** A task's open connections at one moment. */
export interface Observation {
  /** Time since the wait began. */
  readonly ageMs: number;
  /** The state is undefined for SCTP, for connections that the client has half closed, and where the kernel does not list it. */
  readonly connections: ReadonlyMap<ConnectionKey, ConnectionState | undefined>;
}

export interface DrainState {
  /** The wait's time limit. */
  readonly timeoutMs: number;
  readonly histories: ReadonlyMap<ConnectionKey, History>;
  readonly round: Round;
}

/** What a wait has seen of a connection. */
export interface History {
  readonly first: ConnectionState;
  readonly flow: ConnectionFlow;
}

/** The time since a wait began, and its limit. */
type WaitTime = Pick<Observation, "ageMs"> & Pick<DrainState, "timeoutMs">;

interface Round {
  readonly startMs: number;
  /** The last time at which the round was seen unfinished. */
  readonly openMs: number;
  /** The connections that had a request at the start, with their `answersOf`. */
  readonly answers: ReadonlyMap<ConnectionKey, number>;
}

/**
 * - `request`: a request or a transfer is in progress, or may be.
 * - `constant`: a kept connection has a further request.
 * - `kept`: the connection was in use a moment ago.
 */
export type DelayCause = "request" | "constant" | "kept";

export function startDrain(timeoutMs: number): DrainState {
  return { timeoutMs, histories: new Map(), round: { startMs: 0, openMs: 0, answers: new Map() } };
}

export function stepDrain(
  before: DrainState,
  { ageMs, connections }: Observation,
): { readonly state: DrainState; readonly delays: ReadonlyMap<ConnectionKey, DelayCause> } {
  const { timeoutMs } = before;
  const histories = new Map<ConnectionKey, History>();
  const answers = new Map<ConnectionKey, number>();
  const delays = new Map<ConnectionKey, DelayCause>();
  for (const [key, connection] of connections) {
    if (connection === undefined) {
      delays.set(key, "request");
      continue;
    }
    const history = historyWith(before.histories.get(key), connection, { ageMs, timeoutMs });
    histories.set(key, history);
    const isAsked = hasRequest(connection, timeoutMs + ageMs);
    if (isAsked) answers.set(key, answersOf(connection));
    if (isTransfer(history.flow)) delays.set(key, "request");
    else if (isAsked)
      delays.set(key, isInConstantUse(history.first, connection) ? "constant" : "request");
    else if (ageMs < IDLE_MS && !isIdle(connection)) delays.set(key, "kept");
  }

  const { round } = before;
  const isOpen = [...round.answers].some(([key, count]) => answers.get(key) === count);
  if (isOpen)
    return { state: { timeoutMs, histories, round: { ...round, openMs: ageMs } }, delays };
  const wasShort = round.answers.size > 0 && round.openMs - round.startMs < SHORT_ROUND_MS;
  if (wasShort && ageMs >= CONSTANT_USE_MS) {
    for (const [key, delay] of delays) if (delay === "constant") delays.delete(key);
  }
  return {
    state: { timeoutMs, histories, round: { startMs: ageMs, openMs: ageMs, answers } },
    delays,
  };
}

export function historyWith(
  history: History | undefined,
  connection: ConnectionState,
  { ageMs, timeoutMs }: WaitTime,
): History {
  const flow = followFlow(history?.flow, connection, timeoutMs + ageMs);
  return { first: history?.first ?? connection, flow };
}

/** Whether the client went on during the drain. In HTTP/1, its first further request may still be asked to close. */
function isInConstantUse(first: ConnectionState, connection: ConnectionState): boolean {
  const { record } = connection;
  if (record?.protocol === "unsure") return false;
  if (record?.protocol !== "http1")
    return connection.received > first.received || connection.sent > first.sent;
  const earlier = first.record?.protocol === "http1" ? first.record.requests : 0;
  return record.requests > earlier + 1;
}

/**
 * Whether a connection still has the request or the transfer that it had at first. In another protocol than HTTP/1, it
 * may have a transfer until an exchange shows otherwise, for IDLE_MS at most.
 */
export function continuesSince({ first, flow }: History, { ageMs, timeoutMs }: WaitTime): boolean {
  const connection = flow.last;
  const isAsked = hasRequest(connection, timeoutMs + ageMs);
  if (isAsked && answersOf(connection) === answersOf(first)) return true;
  if (connection.record?.protocol === "http1" || isIdle(connection)) return false;
  return isTransfer(flow) || (ageMs < IDLE_MS && flow.start === first);
}
