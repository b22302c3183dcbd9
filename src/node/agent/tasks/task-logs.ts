/** Log lines of this node's tasks for `service logs`. */

import type { Clock } from "../../../base/clock.ts";
import { defined } from "../../../base/data/defined.ts";
import { ConflictError, messageOf, NotFoundError } from "../../../base/errors.ts";
import { logErrorLine } from "../../../shared/cluster/stored-texts.ts";
import type { LogSubscription, TaskLogMessage } from "../../../shared/protocol/assignment.ts";
import { inOrderOfTime, utcTimeOf } from "../../../shared/protocol/log-times.ts";
import type { Engine } from "../../engine/engine.ts";
import { linesBehind, linesOf, type ReadLog } from "./log-lines.ts";
import { merge } from "./merge.ts";
import type { Worker } from "./worker.ts";

export interface TaskLogsComponents {
  readonly nodeID: string;
  readonly engine: Pick<Engine, "logs">;
  readonly clock: Clock;
  readonly worker: Pick<Worker, "machineOf" | "untilMachine">;
}

export class TaskLogs {
  readonly #components: TaskLogsComponents;

  constructor(components: TaskLogsComponents) {
    this.#components = components;
  }

  read(
    subscription: LogSubscription,
    signal: AbortSignal,
  ): AsyncIterable<readonly TaskLogMessage[]> {
    const tasks = subscription.taskIDs.map((id) => this.#readTask(id, subscription, signal));
    return subscription.isOrdered ? inOrderOfTime(tasks) : merge(tasks);
  }

  async *#readTask(
    taskID: string,
    { stdout, stderr, follow, tail, since, until, after }: LogSubscription,
    signal: AbortSignal,
  ): AsyncIterable<readonly TaskLogMessage[]> {
    const { nodeID, worker, engine, clock } = this.#components;
    // A follower may ask before the task's assignment arrives.
    const machine = follow ? await worker.untilMachine(taskID, signal) : worker.machineOf(taskID);
    const containerID = follow ? await machine?.container(signal) : machine?.containerID;
    if (containerID === undefined || signal.aborted) return;
    const read: ReadLog = (options) => engine.logs(containerID, options, signal);
    const options = { stdout, stderr, follow, ...defined({ tail, since, until }) };
    const known = after?.[taskID];
    const batches =
      known === undefined ? linesOf(read, options) : linesBehind(read, known, options);
    try {
      for await (const lines of batches) yield lines.map((line) => ({ taskID, nodeID, ...line }));
    } catch (error) {
      // The container is removed or being removed, so its log is complete.
      if (signal.aborted || error instanceof NotFoundError || error instanceof ConflictError)
        return;
      const timestamp = utcTimeOf(new Date(clock.now()).toISOString());
      const data = Buffer.from(logErrorLine(messageOf(error)));
      yield [{ taskID, nodeID, stream: "stderr", timestamp, data, isError: true }];
    }
  }
}
