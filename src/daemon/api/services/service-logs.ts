/** `/services/{id}/logs`, `/tasks/{id}/logs` and `/weft/logs`: log lines of the tasks, from all nodes. */

import { once } from "node:events";
import type { ServerResponse } from "node:http";
import { defined } from "../../../base/data/defined.ts";
import {
  InvalidParameterError,
  SystemError,
  UnavailableError,
  WeftError,
} from "../../../base/errors.ts";
import { newID } from "../../../base/ids.ts";
import { nodeName, slotName } from "../../../manager/causes/words.ts";
import { rpcError } from "../../../manager/control/rpc-errors.ts";
import { incompleteLog } from "../../../manager/dispatcher/log-broker.ts";
import { findService, findTask } from "../../../manager/store/queries/finders.ts";
import type { StoreEvent } from "../../../manager/store/store.ts";
import type { Task } from "../../../shared/cluster/objects.ts";
import { logErrorIn, logErrorLine } from "../../../shared/cluster/stored-texts.ts";
import type { LogSubscription, TaskLogMessage } from "../../../shared/protocol/assignment.ts";
import type { ManagerBackend } from "../request/backend.ts";
import { type Answer, type ApiCall, boolParam, param } from "../request/call.ts";
import { knowsVersion } from "../request/client-version.ts";
import { requireLeader } from "../request/manager.ts";
import { servicesNamed, standsFor } from "../weft/reports/why-scope.ts";

type LogOptions = Omit<LogSubscription, "id" | "taskIDs">;

const FRAME_HEADER_BYTES = 8;
/** The first API version with a media type of its own for streams with frames. */
const MULTIPLEXED_SINCE = 42;

export function serviceLogs(call: ApiCall): Promise<Answer> {
  const options = readOptions(call.query);
  const manager = requireLeader(call.context);
  const snapshot = manager.store.view();
  const service = findService(snapshot, param(call, "id"));
  const tasks = snapshot.tasksOfService(service.id).filter(isPlaced);
  const isTty = service.spec.taskTemplate.containerSpec.tty === true;
  const later = (task: Task) => task.serviceID === service.id && isPlaced(task);
  return new LogStream(call, manager, options, isTty).run(tasks, later);
}

export function taskLogs(call: ApiCall): Promise<Answer> {
  const options = readOptions(call.query);
  const manager = requireLeader(call.context);
  const task = findTask(manager.store.view(), param(call, "id"));
  const isTty = task.spec.containerSpec.tty === true;
  return new LogStream(call, manager, options, isTty).run([task], () => false);
}

/**
 * Streams the logs of named services. It is one stream for any number of services, because each further one would need a
 * connection of its own.
 */
export function namedLogs(call: ApiCall): Promise<Answer> {
  const options = readOptions(call.query);
  return logsOfNames(call, options.follow ? options : { ...options, isOrdered: true });
}

/** Follows the same log from behind the lines that the client has, so that no clock decides which lines are new. */
export function furtherLogs(call: ApiCall): Promise<Answer> {
  const after = Object.fromEntries(call.query.getAll("after").map(positionOf));
  return logsOfNames(call, { ...readOptions(call.query), follow: true, after });
}

function positionOf(text: string): readonly [taskID: string, time: string] {
  const [, taskID, time = ""] = /^(\w+),(\d{4}-\d\d-\d\dT[\d:]{8}\.\d{9}Z)$/.exec(text) ?? [];
  if (taskID !== undefined && !Number.isNaN(Date.parse(time))) return [taskID, time];
  throw new InvalidParameterError("after needs a task's ID, a comma, and the time of its line");
}

function logsOfNames(call: ApiCall, options: LogOptions): Promise<Answer> {
  const manager = requireLeader(call.context);
  const snapshot = manager.store.view();
  const names = call.query.getAll("name");
  const services = new Set(names.flatMap((name) => servicesNamed(snapshot, name)));
  const tasks = [...services].flatMap(({ id }) => snapshot.tasksOfService(id)).filter(isPlaced);
  const later = (task: Task) => {
    const service = manager.store.view().get("service", task.serviceID);
    if (service === undefined || !isPlaced(task)) return false;
    const isKnown = [...services].some(({ id }) => id === service.id);
    return isKnown || names.some((name) => standsFor(name, service));
  };
  const sourceOf = (task: Task) => {
    const node = manager.store.view().get("node", task.nodeID ?? "");
    const name = `${slotName(task)}@${node === undefined ? task.nodeID : nodeName(node)}`;
    return `${task.id} ${name.replaceAll(/\s/g, "_")}`;
  };
  return new LogStream(call, manager, options, false, sourceOf).run(tasks, later);
}

/** The log stream of one client. When it follows a service, new tasks are added. */
class LogStream {
  readonly #call: ApiCall;
  readonly #manager: ManagerBackend;
  readonly #options: LogOptions;
  readonly #isTty: boolean;
  /** Names a task before each of its lines, in the place of Docker's details. */
  readonly #sourceOf: ((task: Task) => string) | undefined;
  /** The tasks in the stream. The CLI looks up each line's task, which may be removed by then. */
  readonly #tasks = new Map<
    string,
    { readonly serviceID: string; readonly source: string | undefined }
  >();
  /** Why the logs of single tasks cannot be read. */
  readonly #errors: string[] = [];
  readonly #leadership: AbortSignal;
  /** Aborted when the client leaves, or this manager's leadership ends. */
  readonly #signal: AbortSignal;
  /** Writes one batch after the other, so that only one waits for a slow client. */
  #writing: Promise<void> = Promise.resolve();

  constructor(
    call: ApiCall,
    manager: ManagerBackend,
    options: LogOptions,
    isTty: boolean,
    sourceOf?: (task: Task) => string,
  ) {
    this.#call = call;
    this.#manager = manager;
    this.#options = options;
    this.#isTty = isTty;
    this.#sourceOf = sourceOf;
    this.#leadership = manager.leadership();
    this.#signal = AbortSignal.any([call.signal, this.#leadership]);
  }

  async run(tasks: readonly Task[], later: (task: Task) => boolean): Promise<Answer> {
    const { response, url } = this.#call;
    const signal = this.#signal;
    const isNamed = !this.#isTty && knowsVersion(url, MULTIPLEXED_SINCE);
    const format = isNamed ? "multiplexed-stream" : "raw-stream";
    response.writeHead(200, { "Content-Type": `application/vnd.docker.${format}` });
    response.flushHeaders();
    const unsubscribe = this.#options.follow
      ? this.#manager.store.subscribe((event) => this.#onEvent(event, later))
      : () => {};
    try {
      await this.#read(tasks, this.#options);
      // A client that follows a service waits for its next task until it disconnects.
      if (this.#options.follow && !signal.aborted) await once(signal, "abort");
      if (this.#leadership.aborted) throw new UnavailableError("the leader has changed");
      if (this.#errors.length > 0) throw incompleteLog(this.#errors);
    } catch (error) {
      // The answer has started, so the error is its last line.
      if (!(error instanceof WeftError)) throw error;
      await this.#writeError(error);
    } finally {
      unsubscribe();
    }
    response.end();
    return undefined;
  }

  #onEvent(event: StoreEvent, later: (task: Task) => boolean): void {
    const fresh = event.changes.flatMap((change) =>
      change.kind === "task" && change.action !== "remove" && later(change.object)
        ? [change.object]
        : [],
    );
    // All lines of a new task are new to the client, whatever `tail` it asked for.
    const { tail: _, ...options } = this.#options;
    this.#read(fresh, options).catch((error: unknown) =>
      this.#call.context.log.warn("a followed log lacks the lines of a later task", { error }),
    );
  }

  async #read(tasks: readonly Task[], options: LogOptions): Promise<void> {
    const fresh = tasks.filter(({ id }) => !this.#tasks.has(id));
    if (fresh.length === 0) return;
    for (const task of fresh)
      this.#tasks.set(task.id, { serviceID: task.serviceID, source: this.#sourceOf?.(task) });
    const taskIDs = fresh.map(({ id }) => id);
    const subscription = { ...options, id: newID<string>(), taskIDs };
    for await (const messages of this.#manager.logs(subscription, this.#signal)) {
      this.#writing = this.#writing.then(() => this.#write(messages));
      await this.#writing;
    }
  }

  async #write(messages: readonly TaskLogMessage[]): Promise<void> {
    const { response, query } = this.#call;
    if (response.destroyed || response.writableEnded) return;
    const [hasTime, hasDetails] = [boolParam(query, "timestamps"), boolParam(query, "details")];
    const frames = messages.flatMap((message) => {
      const error = message.isError ? this.#errorFrames(message) : undefined;
      if (error !== undefined) return error;
      const prefix =
        (hasTime ? `${message.timestamp} ` : "") + (hasDetails ? `${this.#details(message)} ` : "");
      const framed = frame(message.stream, message.data, prefix);
      return this.#isTty ? framed.subarray(FRAME_HEADER_BYTES) : framed;
    });
    await writeAll(response, Buffer.concat(frames));
  }

  /**
   * The frames for a log's error. Docker's clients stop at an error, so they get it last. In a log that they follow, it
   * stays a line of its task.
   */
  #errorFrames({ taskID, data }: TaskLogMessage): readonly Buffer[] | undefined {
    const name = this.#tasks.get(taskID)?.source?.split(" ")[1] ?? `task ${taskID}`;
    const reason = `${name}: ${logErrorIn(Buffer.from(data).toString())}`;
    if (this.#sourceOf !== undefined) return [frame("system", Buffer.from(logErrorLine(reason)))];
    if (this.#options.follow) return undefined;
    this.#errors.push(reason);
    return [];
  }

  async #writeError(error: WeftError): Promise<void> {
    const { message } = rpcError("Unknown", error.message);
    const line = Buffer.from(logErrorLine(message));
    await writeAll(this.#call.response, this.#isTty ? line : frame("system", line));
  }

  /** The log driver's details, and those from which the CLI reads the task and the node. */
  #details({ nodeID, taskID, details }: TaskLogMessage): string {
    const { serviceID = "", source } = this.#tasks.get(taskID) ?? {};
    if (source !== undefined) return source;
    // IDs have no character that needs escaping.
    const own = `com.docker.swarm.node.id=${nodeID},com.docker.swarm.service.id=${serviceID},com.docker.swarm.task.id=${taskID}`;
    return details === undefined ? own : `${details},${own}`;
  }
}

const STREAM_NUMBERS = { stdout: 1, stderr: 2, system: 3 } as const;

/**
 * Docker's frame for multiplexed streams: stream, three zeros, length, line. `system` is an error of the answer
 * itself.
 */
export function frame(stream: keyof typeof STREAM_NUMBERS, line: Uint8Array, prefix = ""): Buffer {
  const lineAt = FRAME_HEADER_BYTES + Buffer.byteLength(prefix);
  const framed = Buffer.allocUnsafe(lineAt + line.length);
  framed.writeUInt32LE(STREAM_NUMBERS[stream], 0);
  framed.writeUInt32BE(framed.length - FRAME_HEADER_BYTES, 4);
  framed.write(prefix, FRAME_HEADER_BYTES);
  framed.set(line, lineAt);
  return framed;
}

/** Waits for a slow client, so that the nodes wait as well. */
async function writeAll(response: ServerResponse, bytes: Buffer): Promise<void> {
  if (response.write(bytes)) return;
  await new Promise<void>((resolve) => {
    const done = () => {
      response.off("drain", done).off("close", done);
      resolve();
    };
    response.on("drain", done).on("close", done);
  });
}

function isPlaced(task: Task): boolean {
  return task.nodeID !== undefined;
}

function readOptions(query: URLSearchParams): LogOptions {
  const stdout = boolParam(query, "stdout");
  const stderr = boolParam(query, "stderr");
  if (!stdout && !stderr) {
    throw new SystemError("Bad parameters: you must choose at least one stream");
  }
  const tail = tailParam(query.get("tail") ?? "");
  const since = timeParam(query, "since");
  const until = timeParam(query, "until");
  return {
    stdout,
    stderr,
    follow: boolParam(query, "follow"),
    ...defined({ tail, since, until }),
  };
}

function tailParam(value: string): number | undefined {
  if (value === "" || value.toLowerCase() === "all") return undefined;
  const tail = Number(value);
  if (!/^[+-]?\d+$/.test(value) || !Number.isSafeInteger(tail)) {
    throw new SystemError('tail value must be a positive integer or "all"');
  }
  if (tail < 0) throw new SystemError("negative tail values not supported");
  return tail;
}

/** Seconds since the epoch, with or without a fraction. 0 counts as absent. */
function timeParam(query: URLSearchParams, name: string): string | undefined {
  const value = query.get(name) ?? "";
  if (value === "" || Number(value) === 0) return undefined;
  if (/^\d+(\.\d+)?$/.test(value)) return value;
  throw new SystemError(
    `could not parse ${name} timestamp: strconv.ParseInt: parsing ${JSON.stringify(value)}: invalid syntax`,
  );
}
