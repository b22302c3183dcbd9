/** Log lines of this node's tasks for `service logs`. */

import { messageOf, NotFoundError } from "../../../base/errors.ts";
import { logErrorLine } from "../../../shared/cluster/stored-texts.ts";
import type { LogSubscription, TaskLogMessage } from "../../../shared/protocol/assignment.ts";
import type { Engine, LogFrame } from "../../engine/engine.ts";
import { merge } from "./merge.ts";
import type { TaskMachine } from "./task-machine.ts";
import type { Worker } from "./worker.ts";

/** A timestamp ends at the first space, and within this length. */
const TIMESTAMP_BYTES_MAX = 64;
const SPACE = 0x20;
const EPOCH = "1970-01-01T00:00:00.000000000Z";

export interface TaskLogsComponents {
  readonly nodeID: string;
  readonly engine: Engine;
  readonly worker: Pick<Worker, "machineOf" | "untilMachine">;
}

export class TaskLogs {
  readonly #components: TaskLogsComponents;

  constructor(components: TaskLogsComponents) {
    this.#components = components;
  }

  read(subscription: LogSubscription, signal: AbortSignal): AsyncIterable<TaskLogMessage> {
    return merge(subscription.taskIDs.map((id) => this.#readTask(id, subscription, signal)));
  }

  async *#readTask(
    taskID: string,
    subscription: LogSubscription,
    signal: AbortSignal,
  ): AsyncIterable<TaskLogMessage> {
    const { nodeID, worker } = this.#components;
    // A follower may ask before the task's assignment arrives.
    const machine = subscription.follow
      ? await worker.untilMachine(taskID, signal)
      : worker.machineOf(taskID);
    if (machine === undefined) return;
    let timestamp = EPOCH;
    try {
      for await (const { stream, data } of this.#frames(machine, subscription, signal)) {
        const line = splitLine(data);
        timestamp = line.timestamp ?? timestamp;
        yield { taskID, nodeID, stream, ...line, timestamp };
      }
    } catch (error) {
      // The container was removed while its log was read, so the log is complete.
      if (signal.aborted || error instanceof NotFoundError) return;
      const data = Buffer.from(logErrorLine(messageOf(error)));
      yield { taskID, nodeID, stream: "stderr", timestamp, data };
    }
  }

  async *#frames(
    machine: TaskMachine,
    subscription: LogSubscription,
    signal: AbortSignal,
  ): AsyncIterable<LogFrame> {
    const containerID = subscription.follow ? await machine.container(signal) : machine.containerID;
    if (containerID === undefined || signal.aborted) return;
    const { id: _id, taskIDs: _taskIDs, ...options } = subscription;
    const all = { ...options, timestamps: true, details: true };
    yield* this.#components.engine.logs(containerID, all, signal);
  }
}

/** Splits a frame into time, details and text. Later frames of a long line have only text. */
export function splitLine(frame: Uint8Array): {
  readonly timestamp?: string;
  readonly details?: string;
  readonly data: Uint8Array;
} {
  const space = frame.indexOf(SPACE);
  if (space <= 0 || space > TIMESTAMP_BYTES_MAX) return { data: frame };
  const bytes = Buffer.from(frame.buffer, frame.byteOffset, frame.length);
  const timestamp = bytes.toString("latin1", 0, space);
  if (!/^\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)$/.test(timestamp)) return { data: frame };
  const end = frame.indexOf(SPACE, space + 1);
  const [details, data] = [bytes.toString("latin1", space + 1, end), frame.subarray(end + 1)];
  return details === "" ? { timestamp, data } : { timestamp, details, data };
}
