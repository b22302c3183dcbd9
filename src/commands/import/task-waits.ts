/** Waits until a service's tasks run or have ended, in either cluster, and shows the progress. */

import { type Clock, delay } from "../../base/clock.ts";
import { UnavailableError } from "../../base/errors.ts";
import { command } from "../../base/text/shell-command.ts";
import type { EngineClient } from "../../node/engine/docker/engine-client.ts";
import { isTaskError } from "../../shared/cluster/stored-texts.ts";
import { decodeTasks, type SwarmTask } from "../../shared/docker/swarm-objects.ts";
import { inspectService } from "./edit-service.ts";

const POLL_MS = 200;
const RUNNING_MS_MAX = 10 * 60_000;
/** A wait for tasks fails after this time if one of them has no suitable node. */
const UNPLACED_MS_MAX = 15_000;

export interface WaitInit {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly onProgress: (text: string) => void;
}

/** Waits until all wanted tasks run. Resolves with their number. */
export function running(client: EngineClient, name: string, init: WaitInit): Promise<string> {
  return reached("runs", client, name, init);
}

/** Waits until all wanted tasks can start at once. */
export async function prepared(client: EngineClient, name: string, init: WaitInit): Promise<void> {
  await reached("prepared", client, name, init);
}

const VERBS = { runs: "run", prepared: "are prepared" };

function reached(
  state: keyof typeof VERBS,
  client: EngineClient,
  name: string,
  init: WaitInit,
): Promise<string> {
  // The first problem. Later ones often differ only in a client's port, and would each be printed.
  let reason: string | undefined;
  return poll(client, name, init, {
    resultOf: ({ wanted, [state]: count }) =>
      wanted !== undefined && count >= wanted ? `${count} of ${wanted}` : undefined,
    textOf: ({ wanted, problem, [state]: reachedBy }) => {
      reason ??= problem;
      const count = wanted === undefined ? "starts" : `${reachedBy} of ${wanted} ${VERBS[state]}`;
      return reason === undefined ? count : `${count}: ${reason}`;
    },
  });
}

/** Waits until no task is left, except on the nodes in `gone`. */
export async function ended(
  client: EngineClient,
  name: string,
  init: WaitInit,
  gone: readonly unknown[],
): Promise<void> {
  await poll(client, name, init, {
    gone,
    resultOf: ({ left }) => (left === 0 ? "none" : undefined),
    textOf: ({ left }) => `${left} old tasks have not ended yet`,
  });
}

interface TaskCounts {
  /** Tasks that run, and completed ones that are not restarted. */
  readonly runs: number;
  /** These, and tasks with a container that can start at once. */
  readonly prepared: number;
  /** Undefined while a global service has no task yet. */
  readonly wanted: number | undefined;
  /** Tasks whose container may still run. */
  readonly left: number;
  /** Why a task does not run. Undefined without a known reason. */
  readonly problem: string | undefined;
  /** Whether a task has no suitable node. */
  readonly isUnplaced: boolean;
}

interface PollInit {
  readonly gone?: readonly unknown[];
  /** Undefined while there is more to wait for. */
  readonly resultOf: (counts: TaskCounts) => string | undefined;
  readonly textOf: (counts: TaskCounts) => string;
}

async function poll(
  client: EngineClient,
  name: string,
  { clock, signal, onProgress }: WaitInit,
  { gone = [], resultOf, textOf }: PollInit,
): Promise<string> {
  const until = clock.monotonic() + RUNNING_MS_MAX;
  let shown = "";
  let placedAt = clock.monotonic();
  for (;;) {
    signal.throwIfAborted();
    const counts = await countTasks(client, name, gone);
    const result = resultOf(counts);
    if (result !== undefined) return result;
    const text = `${name}: ${textOf(counts)}`;
    if (text !== shown) onProgress(text);
    shown = text;
    if (!counts.isUnplaced) placedAt = clock.monotonic();
    if (clock.monotonic() - placedAt > UNPLACED_MS_MAX) throw new UnavailableError(textOf(counts));
    if (clock.monotonic() > until) {
      throw new UnavailableError(
        `${textOf(counts)} after 10 min: see ${command("docker", "service", "ps", name)}`,
      );
    }
    await delay(clock, "service", POLL_MS, signal);
  }
}

const OVER = ["complete", "shutdown", "failed", "rejected", "remove", "orphaned"];

/** Counts the service's tasks. A task without a node has never run. Tasks on the nodes in `gone` do not count as left. */
export async function countTasks(
  client: EngineClient,
  name: string,
  gone: readonly unknown[],
): Promise<TaskCounts> {
  const service = await inspectService(client, name);
  const query = { filters: JSON.stringify({ service: [name] }) };
  const tasks = decodeTasks(await client.call("GET", "/tasks", { query }));
  const wanted = tasks.filter(({ DesiredState }) => ["ready", "running"].includes(DesiredState));
  const replicas = service.Spec.Mode.Replicated?.Replicas;
  const { Condition = "any" } = service.Spec.TaskTemplate.RestartPolicy;
  const placeOf = ({ Slot, NodeID }: SwarmTask) => Slot ?? NodeID;
  const places = new Set(wanted.map(placeOf));
  const isDone = (task: SwarmTask) =>
    Condition !== "any" && task.Status.State === "complete" && !places.has(placeOf(task));
  const done = new Set(tasks.filter(isDone).map(placeOf)).size;
  const missing = new Set(wanted.filter((task) => task.Status.State !== "running").map(placeOf));
  // The newest task of a place may only just have replaced the one that failed.
  const [problem] = tasks
    .filter((task) => missing.has(placeOf(task)))
    .toSorted((a, b) => b.CreatedAt.localeCompare(a.CreatedAt))
    .flatMap((task) => task.Status.Err || []);
  const countOf = (...states: readonly string[]) =>
    wanted.filter((task) => states.includes(task.Status.State)).length + done;
  return {
    runs: countOf("running"),
    prepared: countOf("ready", "starting", "running"),
    wanted: replicas ?? (wanted.length + done || undefined),
    left: tasks.filter(
      ({ NodeID, Status }) =>
        NodeID !== "" && !gone.includes(NodeID) && !OVER.includes(Status.State),
    ).length,
    problem,
    isUnplaced: wanted.some(
      ({ Status }) => Status.State === "pending" && isTaskError("unplaced", Status.Err),
    ),
  };
}
