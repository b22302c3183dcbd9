/**
 * Brings log lines from the nodes to readers: asks the nodes' sessions, and receives what they publish. Lines are not
 * stored, and a slow reader slows the nodes down.
 */

import type { Clock, Timer } from "../../base/clock.ts";
import { ForbiddenError, NotFoundError, UnavailableError } from "../../base/errors.ts";
import { newID } from "../../base/ids.ts";
import { shortList } from "../../base/text/short-list.ts";
import { isTerminal } from "../../shared/cluster/objects.ts";
import type { LogSubscription, TaskLogMessage } from "../../shared/protocol/assignment.ts";
import type { PublishLogsRequest } from "../../shared/protocol/gen/weft_pb.ts";
import { inOrderOfTime } from "../../shared/protocol/log-times.ts";
import { decodeLogLine } from "../../shared/protocol/wire/objects.ts";
import type { Snapshot, Store } from "../store/store.ts";
import { LineQueue } from "./line-queue.ts";
import type { NodeSession } from "./node-session.ts";

/** Bytes of lines that wait for one reader. At the bound the nodes' streams are not read. */
const BUFFER_BYTES_MAX = 1_048_576;
/** The same for each node of an ordered log. */
const NODE_BUFFER_BYTES_MAX = 131_072;
/** Time for the last lines of tasks that are gone from the store. A node that does not know such a task sends none. */
const LAST_LINES_MS_MAX = 10_000;

/** A request to one node for one reader. */
interface NodeStream {
  readonly id: string;
  readonly nodeID: string;
  readonly taskIDs: ReadonlySet<string>;
  readonly queue: LineQueue;
  readonly reader: Reader;
}

export interface LogBrokerComponents {
  readonly store: Store;
  readonly clock: Clock;
  readonly sessionOf: (nodeID: string) => NodeSession | undefined;
}

export class LogBroker {
  readonly #store: Store;
  readonly #clock: Clock;
  readonly #sessionOf: (nodeID: string) => NodeSession | undefined;
  readonly #streams = new Map<string, NodeStream>();
  /** Readers that follow the log. */
  readonly #followers = new Set<Reader>();

  constructor(components: LogBrokerComponents) {
    this.#store = components.store;
    this.#clock = components.clock;
    this.#sessionOf = components.sessionOf;
  }

  /**
   * Batches of lines as they arrive, until every node has sent all. If a node could not be asked or went away, an error with
   * Docker's text names it at the end. A follower asks such a node again when it is back, and ends with the tasks.
   */
  async *logs(
    subscription: LogSubscription,
    signal: AbortSignal,
  ): AsyncIterable<readonly TaskLogMessage[]> {
    const reader = new Reader(subscription);
    if (subscription.follow) this.#followers.add(reader);
    const own = new Set<string>(subscription.taskIDs);
    const unsubscribe = this.#store.subscribe(({ changes }) => {
      const isOwn = changes.some(({ kind, object }) => kind === "task" && own.has(object.id));
      if (!subscription.follow || !isOwn) return;
      this.#askNodes(reader);
      this.#endWhenDone(reader);
    });
    const onAbort = () => reader.end();
    signal.addEventListener("abort", onAbort, { once: true });
    try {
      if (signal.aborted) return;
      this.#askNodes(reader);
      this.#endWhenDone(reader);
      yield* reader.lines();
      if (!signal.aborted && !subscription.follow) reader.throwIfIncomplete();
    } finally {
      unsubscribe();
      this.#followers.delete(reader);
      signal.removeEventListener("abort", onAbort);
      reader.lastLines?.cancel();
      reader.end();
      this.#dropStreams(reader);
    }
  }

  /** A node's answer to one request. Resolves when it is read, and rejects when its reader is gone. */
  async publish(nodeID: string, requests: AsyncIterable<PublishLogsRequest>): Promise<void> {
    let stream: NodeStream | undefined;
    try {
      for await (const request of requests) {
        stream = this.#streams.get(request.subscriptionId);
        if (stream === undefined) throw new NotFoundError("no reader is left for these lines");
        if (stream.nodeID !== nodeID)
          throw new ForbiddenError("these lines were requested from another node");
        const { taskIDs, reader, queue } = stream;
        const own = request.lines.filter(({ taskId }) => taskIDs.has(taskId));
        const lines = own.map((line) => decodeLogLine(line, nodeID));
        for (const line of lines) if (!line.isError) reader.last.set(line.taskID, line.timestamp);
        await queue.push(lines);
      }
      if (stream !== undefined) this.#finish(stream);
    } catch (error) {
      if (stream?.nodeID === nodeID) this.#fail(stream);
      throw error;
    }
  }

  /** The node's session is over, and its missing lines will not come. */
  sessionClosed(nodeID: string): void {
    for (const stream of [...this.#streams.values()]) {
      if (stream.nodeID === nodeID) this.#fail(stream);
    }
  }

  /** The node has a new session, so the last one is over. Followers continue with it. */
  sessionOpened(nodeID: string): void {
    this.sessionClosed(nodeID);
    for (const reader of this.#followers) this.#askNodes(reader);
  }

  #askNodes(reader: Reader): void {
    for (const [nodeID, taskIDs] of unaskedTasks(this.#store.view(), reader)) {
      const session = this.#sessionOf(nodeID);
      if (session === undefined) reader.missing.set(nodeID, `node ${nodeID} is not available`);
      else this.#ask(session, reader, taskIDs);
    }
  }

  /** Requests the lines behind those that the reader has. */
  #ask(session: NodeSession, reader: Reader, taskIDs: readonly string[]): void {
    for (const taskID of taskIDs) reader.asked.add(taskID);
    const stream: NodeStream = {
      id: newID(),
      nodeID: session.nodeID,
      taskIDs: new Set(taskIDs),
      queue: reader.queue(),
      reader,
    };
    this.#streams.set(stream.id, stream);
    const after = Object.fromEntries([...reader.last].filter(([id]) => stream.taskIDs.has(id)));
    session.subscribeLogs({ ...reader.subscription, id: stream.id, taskIDs, after });
  }

  #finish(stream: NodeStream): void {
    this.#streams.delete(stream.id);
    if (stream.reader.subscription.isOrdered) stream.queue.end();
    this.#endWhenDone(stream.reader);
  }

  #fail(stream: NodeStream): void {
    const { nodeID, reader } = stream;
    if (!this.#streams.has(stream.id)) return;
    reader.missing.set(nodeID, `node ${nodeID} disconnected unexpectedly`);
    if (reader.subscription.follow) for (const id of stream.taskIDs) reader.asked.delete(id);
    this.#finish(stream);
  }

  #endWhenDone(reader: Reader): void {
    const { follow, taskIDs } = reader.subscription;
    const isWaiting = [...this.#streams.values()].some((stream) => stream.reader === reader);
    const tasks = taskIDs.flatMap((taskID) => this.#store.view().get("task", taskID) ?? []);
    const mayGoOn = follow && tasks.some(({ status }) => !isTerminal(status.state));
    if (!isWaiting && !mayGoOn) reader.end();
    else if (follow && tasks.length === 0) {
      reader.lastLines ??= this.#clock.timer("last lines", LAST_LINES_MS_MAX, () => reader.end());
    }
  }

  #dropStreams(reader: Reader): void {
    for (const stream of [...this.#streams.values()]) {
      if (stream.reader !== reader) continue;
      this.#streams.delete(stream.id);
      this.#sessionOf(stream.nodeID)?.unsubscribeLogs(stream.id);
    }
  }
}

/** The reader's tasks that were assigned and not requested yet, by node. */
function unaskedTasks(snapshot: Snapshot, reader: Reader): ReadonlyMap<string, string[]> {
  const tasks = reader.subscription.taskIDs
    .filter((taskID) => !reader.asked.has(taskID))
    .flatMap((taskID) => snapshot.get("task", taskID) ?? []);
  const byNode = new Map<string, string[]>();
  for (const task of tasks) {
    if (task.nodeID === undefined) continue;
    byNode.set(task.nodeID, [...(byNode.get(task.nodeID) ?? []), task.id]);
  }
  return byNode;
}

/** One client's lines, and how far each task has come. */
class Reader {
  readonly subscription: LogSubscription;
  readonly asked = new Set<string>();
  /** The reasons why lines are missing, by node. */
  readonly missing = new Map<string, string>();
  /** Runs once the tasks are gone from the store. */
  lastLines: Timer | undefined;
  /** By task, the time of its last line. */
  readonly last: Map<string, string>;
  /** The queue for all nodes, unless the lines are ordered. */
  readonly #shared = new LineQueue(BUFFER_BYTES_MAX);
  readonly #ofNodes: LineQueue[] = [];

  constructor(subscription: LogSubscription) {
    this.subscription = subscription;
    this.last = new Map(Object.entries(subscription.after ?? {}));
  }

  /** The queue for a node's answer. An ordered log asks all of its nodes before its first line. */
  queue(): LineQueue {
    if (!this.subscription.isOrdered) return this.#shared;
    const own = new LineQueue(NODE_BUFFER_BYTES_MAX);
    this.#ofNodes.push(own);
    return own;
  }

  end(): void {
    for (const queue of [this.#shared, ...this.#ofNodes]) queue.end();
  }

  lines(): AsyncIterable<readonly TaskLogMessage[]> {
    if (!this.subscription.isOrdered) return this.#shared.lines();
    return inOrderOfTime(this.#ofNodes.map((queue) => queue.lines()));
  }

  throwIfIncomplete(): void {
    if (this.missing.size > 0) throw incompleteLog([...this.missing.values()]);
  }
}

/** The error of an incomplete log, with Docker's text. */
export function incompleteLog(reasons: readonly string[]): UnavailableError {
  return new UnavailableError(
    "warning: incomplete log stream. some logs could not be retrieved for the following " +
      `reasons: ${shortList(reasons)}`,
  );
}
