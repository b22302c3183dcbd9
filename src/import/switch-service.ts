/** Starts a held service in Weft and ends the old one, or the reverse. */
import { decodeValue } from "../api/wire/schema.ts";
import { serviceSpec } from "../api/wire/service.ts";
import { type Clock, delay } from "../base/clock.ts";
import { UnavailableError } from "../base/errors.ts";
import { keepsData } from "../cluster/failover.ts";
import { HOLD_LABEL, type Hold } from "../cluster/service-labels.ts";
import { type Json, listOf, numberOf, recordOf, stringOf } from "../runtime/docker/decode.ts";
import type { EngineClient } from "../runtime/docker/engine-client.ts";
import { hostsOf, localVolumes } from "./copied-service.ts";
import { editService, inspectService } from "./edit-service.ts";
import { hostnameOf, nameOf, type SwarmSnapshot, specOf } from "./swarm-snapshot.ts";

/** A label of the old service, with its mode and task template from before it was ended, in JSON. */
const MODE_LABEL = "weft.import.mode";
const POLL_MS = 200;
const RUNNING_MS_MAX = 10 * 60_000;

export interface SwitchInit {
  readonly weft: EngineClient;
  readonly old: EngineClient;
  readonly swarm: SwarmSnapshot;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly onProgress: (text: string) => void;
}

/** Starts a service in Weft. Resolves with the result for the user, in one line. */
export async function startHere(name: string, init: SwitchInit): Promise<string> {
  const { weft, old, swarm } = init;
  const release = () => hold(weft, name, "false");
  const before = swarm.services.find((service) => nameOf(service) === name);
  if (before !== undefined && isJob(before)) {
    const { left } = await countTasks(old, name, []);
    if (left > 0) {
      throw new UnavailableError("this job still runs in the old Swarm: start it here afterwards");
    }
    await release();
    return "the job runs here";
  }
  const isOldFirst = before !== undefined && endsFirst(before);
  if (isOldFirst) {
    await prepare(name, init);
    await end(old, name, init);
  }
  await release();
  const count = await running(weft, name, init);
  if (before !== undefined && !isOldFirst) await end(old, name, init);
  return `${count} run here${before === undefined ? "" : "; the old one has ended"}`;
}

export async function startThere(name: string, init: SwitchInit): Promise<string> {
  const { weft, old, swarm } = init;
  const service = swarm.services.find((each) => nameOf(each) === name);
  if (service === undefined) throw new UnavailableError(`the old Swarm has no service ${name}`);
  if (endsFirst(service)) {
    await hold(weft, name, "true");
    await ended(weft, name, init);
  }
  await editService(old, name, (spec) => {
    const labels = recordOf(spec["Labels"]);
    const mode = labels[MODE_LABEL];
    if (typeof mode !== "string") return spec;
    return { ...spec, ...(JSON.parse(mode) as Json), Labels: without(labels, MODE_LABEL) };
  });
  const count = await running(old, name, init);
  await hold(weft, name, "true");
  return `${count} run in the old Swarm; it is held here`;
}

export function isJob(service: Json): boolean {
  const { Mode } = specOf(service);
  return ["ReplicatedJob", "GlobalJob"].some((mode) => recordOf(Mode)[mode] !== undefined);
}

/**
 * Whether the old task has to end before the new one may start. A service's only task may run twice for a moment under the
 * same conditions as on a drained node (docs/decisions/0007). Host-mode ports allow it too, because the two clusters have
 * different hosts.
 */
export function endsFirst(service: Json): boolean {
  if (localVolumes(service).length > 0) return true;
  const { taskTemplate, mode, updateConfig, endpointSpec } = decodeValue(
    serviceSpec,
    specOf(service),
  );
  if (mode.replicated?.replicas !== 1 || updateConfig?.order === "start-first") return false;
  return (endpointSpec?.ports ?? []).length === 0 || keepsData(taskTemplate);
}

/**
 * Pulls a held service's images and creates its containers, so that only their start is left when the old tasks have
 * ended.
 */
async function prepare(name: string, init: SwitchInit): Promise<void> {
  const { weft } = init;
  if (!isHeld(await inspectService(weft, name))) return;
  await hold(weft, name, "prepared");
  try {
    await prepared(weft, name, init);
  } catch (error) {
    await hold(weft, name, "true");
    throw error;
  }
}

/** Whether the service has not been started in Weft. */
export function isHeld(service: Json): boolean {
  const labels = recordOf(specOf(service)["Labels"]);
  return (labels[HOLD_LABEL] ?? "false") !== "false";
}

function hold(weft: EngineClient, name: string, value: Hold): Promise<void> {
  return editService(weft, name, (spec) => {
    const labels = without(recordOf(spec["Labels"]), HOLD_LABEL);
    return { ...spec, Labels: value === "false" ? labels : { ...labels, [HOLD_LABEL]: value } };
  });
}

/** The host of the service's volume, if that host has not joined Weft yet. */
export async function missingHost(
  service: Json,
  { weft, swarm }: Pick<SwitchInit, "weft" | "swarm">,
): Promise<string | undefined> {
  const volumes = localVolumes(service);
  if (volumes.length === 0) return undefined;
  const here = await hostnamesIn(weft);
  const missing = hostsOf(service, swarm).filter((hostname) => !here.has(hostname));
  return missing.length === 0
    ? undefined
    : `${missing.join(", ")}: volume ${volumes.join(", ")} is there`;
}

async function hostnamesIn(client: EngineClient): Promise<ReadonlySet<string>> {
  const nodes = listOf(await client.call("GET", "/nodes")).map(recordOf);
  return new Set(nodes.map(hostnameOf));
}

/** Ends the old service's tasks. Its definition is kept, so that the service can be started there again. */
async function end(old: EngineClient, name: string, init: SwitchInit): Promise<void> {
  await editService(old, name, (spec) => {
    const labels = recordOf(spec["Labels"]);
    if (labels[MODE_LABEL] !== undefined) return spec;
    const { Mode, TaskTemplate } = spec;
    const Labels = { ...labels, [MODE_LABEL]: JSON.stringify({ Mode, TaskTemplate }) };
    if (recordOf(Mode)["Replicated"] !== undefined) {
      return { ...spec, Labels, Mode: { Replicated: { Replicas: 0 } } };
    }
    // A global service has one task on each node that meets its constraints. No node meets this one.
    const Placement = { Constraints: ["node.id==moved-to-weft"] };
    return { ...spec, Labels, TaskTemplate: { ...recordOf(TaskTemplate), Placement } };
  });
  await ended(old, name, init);
}

function without(labels: Json, key: string): Json {
  return Object.fromEntries(Object.entries(labels).filter(([name]) => name !== key));
}

/** Waits until all wanted tasks run. Resolves with their number. */
function running(client: EngineClient, name: string, init: SwitchInit): Promise<string> {
  return reached("runs", client, name, init);
}

/** Waits until all wanted tasks can start at once. */
async function prepared(client: EngineClient, name: string, init: SwitchInit): Promise<void> {
  await reached("prepared", client, name, init);
}

const VERBS = { runs: "run", prepared: "are prepared" };

function reached(
  state: keyof typeof VERBS,
  client: EngineClient,
  name: string,
  init: SwitchInit,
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

async function ended(client: EngineClient, name: string, init: SwitchInit): Promise<void> {
  await poll(client, name, init, {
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
}

interface PollInit {
  /** Undefined while there is more to wait for. */
  readonly resultOf: (counts: TaskCounts) => string | undefined;
  readonly textOf: (counts: TaskCounts) => string;
}

async function poll(
  client: EngineClient,
  name: string,
  { weft, swarm, clock, signal, onProgress }: SwitchInit,
  { resultOf, textOf }: PollInit,
): Promise<string> {
  const until = clock.monotonic() + RUNNING_MS_MAX;
  let shown = "";
  const here = await hostnamesIn(weft);
  const moved = swarm.nodes.filter((node) => here.has(hostnameOf(node))).map(({ ID }) => ID);
  for (;;) {
    signal.throwIfAborted();
    const counts = await countTasks(client, name, moved);
    const result = resultOf(counts);
    if (result !== undefined) return result;
    const text = `${name}: ${textOf(counts)}`;
    if (text !== shown) onProgress(text);
    shown = text;
    if (clock.monotonic() > until) {
      throw new UnavailableError(`${text} after 10 min: see 'docker service ps ${name}'`);
    }
    await delay(clock, "service", POLL_MS, signal);
  }
}

const OVER = ["complete", "shutdown", "failed", "rejected", "remove", "orphaned"];

/**
 * Counts the service's tasks. A task without a node has never run. A host moves only without tasks, but the old Swarm
 * may not have recorded their end, so tasks on moved hosts do not count as left.
 */
async function countTasks(
  client: EngineClient,
  name: string,
  moved: readonly unknown[],
): Promise<TaskCounts> {
  const service = await inspectService(client, name);
  const query = { filters: JSON.stringify({ service: [name] }) };
  const tasks = listOf(await client.call("GET", "/tasks", { query })).map(recordOf);
  const stateOf = (task: Json) => String(recordOf(task["Status"])["State"]);
  const wanted = tasks.filter(({ DesiredState }) =>
    ["ready", "running"].includes(String(DesiredState)),
  );
  const { Mode, TaskTemplate } = specOf(service);
  const replicas = numberOf(recordOf(recordOf(Mode)["Replicated"])["Replicas"]);
  const { Condition = "any" } = recordOf(recordOf(TaskTemplate)["RestartPolicy"]);
  const placeOf = ({ Slot, NodeID }: Json) => Slot ?? NodeID;
  const places = new Set(wanted.map(placeOf));
  const isDone = (task: Json) =>
    Condition !== "any" && stateOf(task) === "complete" && !places.has(placeOf(task));
  const done = new Set(tasks.filter(isDone).map(placeOf)).size;
  const missing = new Set(wanted.filter((task) => stateOf(task) !== "running").map(placeOf));
  // The newest task of a place may only just have replaced the one that failed.
  const [problem] = tasks
    .filter((task) => missing.has(placeOf(task)))
    .toSorted((a, b) => String(b["CreatedAt"]).localeCompare(String(a["CreatedAt"])))
    .flatMap((task) => stringOf(recordOf(task["Status"])["Err"]) || []);
  const countOf = (...states: readonly string[]) =>
    wanted.filter((task) => states.includes(stateOf(task))).length + done;
  return {
    runs: countOf("running"),
    prepared: countOf("ready", "starting", "running"),
    wanted: replicas ?? (wanted.length + done || undefined),
    left: tasks.filter(
      (task) =>
        task["NodeID"] !== undefined &&
        task["NodeID"] !== "" &&
        !moved.includes(task["NodeID"]) &&
        !OVER.includes(stateOf(task)),
    ).length,
    problem,
  };
}
