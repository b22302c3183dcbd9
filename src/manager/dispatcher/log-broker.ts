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
import { bytesOfLine } from "../../shared/protocol/log-batches.ts";
import { decodeLogLine } from "../../shared/protocol/wire/objects.ts";
import type { Snapshot, Store } from "../store/store.ts";
import type { NodeSession } from "./node-session.ts";

/** Bytes of lines that wait for one reader. At the bound the nodes' streams are not read. */
const BUFFER_BYTES_MAX = 1_048_576;
/** Time for the last lines of tasks that are gone from the store. A node that does not know such a task sends none. */
const LAST_LINES_MS_MAX = 10_000;
/** For a task without lines: earlier than any line. */
const NOTHING_YET = -1n;

/** A request to one node for one reader. */
interface NodeStream {
  readonly id: string;
  readonly nodeID: string;
  /** By task, the time of the last line that has arrived. */
  readonly tasks: ReadonlyMap<string, bigint>;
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
        const { tasks, reader } = stream;
        const own = request.lines.filter(({ taskId }) => tasks.has(taskId));
        const lines = own.map((line) => decodeLogLine(line, nodeID));
        await reader.push(lines.filter((line) => isUnseen(line, tasks.get(line.taskID))));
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
      if (session === undefined) {
        reader.missing.set(nodeID, `node ${nodeID} is not available`);
        continue;
      }
      const [resumed, silent] = [new Map<string, bigint>(), new Map<string, bigint>()];
      for (const taskID of taskIDs) {
        const until = reader.receivedUntil(taskID);
        (until === NOTHING_YET ? silent : resumed).set(taskID, until);
      }
      // Two requests: everything from tasks without lines, and only newer lines from the others.
      for (const tasks of [resumed, silent]) if (tasks.size > 0) this.#ask(session, reader, tasks);
    }
  }

  #ask(session: NodeSession, reader: Reader, tasks: ReadonlyMap<string, bigint>): void {
    const taskIDs = [...tasks.keys()];
    for (const taskID of taskIDs) reader.asked.add(taskID);
    const stream: NodeStream = { id: newID(), nodeID: session.nodeID, tasks, reader };
    this.#streams.set(stream.id, stream);
    const wanted = goingOn(reader.subscription, [...tasks.values()]);
    session.subscribeLogs({ ...wanted, id: stream.id, taskIDs });
  }

  #finish(stream: NodeStream): void {
    this.#streams.delete(stream.id);
    this.#endWhenDone(stream.reader);
  }

  #fail(stream: NodeStream): void {
    const { nodeID, reader } = stream;
    if (!this.#streams.has(stream.id)) return;
    reader.missing.set(nodeID, `node ${nodeID} disconnected unexpectedly`);
    if (reader.subscription.follow) for (const id of stream.tasks.keys()) reader.asked.delete(id);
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

/** A request for the lines after these times. */
function goingOn(asked: LogSubscription, receivedUntil: readonly bigint[]): LogSubscription {
  const first = receivedUntil.reduce((one, other) => (one < other ? one : other));
  if (first === NOTHING_YET) return asked;
  const { tail: _, ...rest } = asked;
  const digits = `${first + 1n}`.padStart(10, "0");
  return { ...rest, since: `${digits.slice(0, -9)}.${digits.slice(-9)}` };
}

function isUnseen({ timestamp }: TaskLogMessage, receivedUntil = NOTHING_YET): boolean {
  return receivedUntil === NOTHING_YET || nanosecondsOf(timestamp) > receivedUntil;
}

/** In nanoseconds since 1970. */
function nanosecondsOf(timestamp: string): bigint {
  const seconds = BigInt(Math.floor(Date.parse(timestamp) / 1_000));
  const [, fraction = ""] = /\.(\d+)/.exec(timestamp) ?? [];
  return seconds * 1_000_000_000n + BigInt(fraction.padEnd(9, "0").slice(0, 9));
}

/** A queue of lines with a limit in bytes and one consumer. */
class Reader {
  readonly subscription: LogSubscription;
  readonly asked = new Set<string>();
  /** By node, why lines are missing. */
  readonly missing = new Map<string, string>();
  /** Runs once the tasks are gone from the store. */
  lastLines: Timer | undefined;
  /** By task, the time of its last line. */
  readonly #last = new Map<string, string>();
  #queue: TaskLogMessage[] = [];
  #bytes = 0;
  #ended = false;
  /** Resolved and replaced at each change: new lines, room, or the end. */
  #changed = Promise.withResolvers<void>();

  constructor(subscription: LogSubscription) {
    this.subscription = subscription;
  }

  /** Resolves when there is room for more. */
  async push(lines: readonly TaskLogMessage[]): Promise<void> {
    for (const line of lines) {
      this.#queue.push(line);
      this.#last.set(line.taskID, line.timestamp);
      this.#bytes += bytesOfLine(line);
    }
    this.#signal();
    while (this.#bytes > BUFFER_BYTES_MAX && !this.#ended) await this.#changed.promise;
  }

  receivedUntil(taskID: string): bigint {
    const last = this.#last.get(taskID);
    return last === undefined ? NOTHING_YET : nanosecondsOf(last);
  }

  end(): void {
    this.#ended = true;
    this.#signal();
  }

  async *lines(): AsyncIterable<readonly TaskLogMessage[]> {
    for (;;) {
      const batch = this.#queue;
      this.#queue = [];
      this.#bytes = 0;
      this.#signal();
      if (batch.length > 0) yield batch;
      if (this.#queue.length > 0) continue;
      if (this.#ended) return;
      await this.#changed.promise;
    }
  }

  throwIfIncomplete(): void {
    if (this.missing.size === 0) return;
    const reasons = shortList([...this.missing.values()]);
    throw new UnavailableError(
      "warning: incomplete log stream. some logs could not be retrieved for the following " +
        `reasons: ${reasons}`,
    );
  }

  #signal(): void {
    const { resolve } = this.#changed;
    this.#changed = Promise.withResolvers<void>();
    resolve();
  }
}
