/** Starts a held service in Weft and ends the old one, or the reverse. */

import { delay } from "../../base/clock.ts";
import type { Json } from "../../base/data/decode.ts";
import { messageOf, UnavailableError } from "../../base/errors.ts";
import type { EngineClient } from "../../node/engine/docker/engine-client.ts";
import { LABELS, type Setting } from "../../shared/cluster/labels/label-table.ts";
import { decodeValue } from "../../shared/cluster/objects/schema.ts";
import { serviceSpec } from "../../shared/cluster/objects.ts";
import { keepsData } from "../../shared/cluster/tasks/failover.ts";
import {
  decodeServiceSpec,
  type SwarmService,
  type SwarmServiceSpec,
} from "../../shared/docker/swarm-objects.ts";
import { localVolumes } from "./copied-service.ts";
import { editService, inspectService } from "./edit-service.ts";
import {
  hostnameOf,
  isDown,
  presentHostnames,
  readNodes,
  runsIn,
  type SwarmSnapshot,
} from "./swarm-snapshot.ts";
import { countTasks, ended, prepared, running, type WaitInit } from "./task-waits.ts";

/** A label of the old service, with its mode and task template from before it was ended, in JSON. */
const MODE_LABEL = "weft.import.mode";
/** Attempts of each step after a failure. Ctrl-C also ends the connections over SSH, so the first one may fail. */
const ATTEMPTS = 3;
const RETRY_MS = 500;
/** The time for unwanted tasks to end after a failure. Then the service is started beside them. */
const STOP_MS_MAX = 60_000;

export interface SwitchInit extends WaitInit {
  readonly weft: EngineClient;
  readonly old: EngineClient;
  readonly swarm: SwarmSnapshot;
}

/** A service in one of the two clusters. */
interface Side {
  /** As "Weft". */
  readonly cluster: string;
  readonly client: EngineClient;
  readonly start: () => Promise<void>;
  /** Resolves when its tasks have ended. */
  readonly stop: (wait: WaitInit) => Promise<void>;
}

function sidesOf(name: string, { weft, old, swarm }: SwitchInit) {
  const here: Side = {
    cluster: "Weft",
    client: weft,
    start: () => hold(weft, name, "false"),
    stop: async (wait) => {
      await hold(weft, name, "true");
      const lost = (await readNodes(weft)).filter(isDown).map(({ ID }) => ID);
      await ended(weft, name, wait, lost);
    },
  };
  const there: Side = {
    cluster: "the old Swarm",
    client: old,
    start: () => resume(old, name),
    stop: async (wait) => {
      await end(old, name);
      await ended(old, name, wait, await goneNodes(weft, swarm));
    },
  };
  return { here, there };
}

/** The old Swarm's nodes that have moved or are lost. It may never record the end of their tasks. */
async function goneNodes(weft: EngineClient, swarm: SwarmSnapshot): Promise<readonly unknown[]> {
  const moved = presentHostnames(await readNodes(weft));
  return swarm.nodes
    .filter((node) => isDown(node) || moved.has(hostnameOf(node)))
    .map(({ ID }) => ID);
}

/** Starts a service in Weft. Resolves with the result for the user, in one line. */
export async function startHere(name: string, init: SwitchInit): Promise<string> {
  const { weft, old, swarm } = init;
  const { here, there } = sidesOf(name, init);
  const before = swarm.services.find((service) => service.Spec.Name === name);
  if (before !== undefined && isJob(before)) {
    const { left } = await countTasks(old, name, await goneNodes(weft, swarm));
    if (left > 0) {
      throw new UnavailableError("this job still runs in the old Swarm: start it here afterwards");
    }
  }
  if (before === undefined || isJob(before)) return await startOnlyHere(name, weft, init);
  if (endsFirst(before)) await prepare(name, init);
  // The host of a volume has moved already.
  const canReturn = runsIn(swarm, before) && localVolumes(before).length === 0;
  const move = { from: there, to: here, canReturn, endsFirst: endsFirst(before) };
  return `${await moveTasks(name, move, init)} run here; the old one has ended`;
}

export async function startThere(name: string, init: SwitchInit): Promise<string> {
  const { weft, swarm } = init;
  const { here, there } = sidesOf(name, init);
  const service = swarm.services.find((each) => each.Spec.Name === name);
  if (service === undefined) throw new UnavailableError(`the old Swarm has no service ${name}`);
  const canReturn = !isHeld(await inspectService(weft, name));
  const isFirst = endsFirst({ ...service, Spec: resumed(service.Spec) });
  const move = { from: here, to: there, canReturn, endsFirst: isFirst };
  return `${await moveTasks(name, move, init)} run in the old Swarm; it is held here`;
}

/** Starts a service in Weft that has no tasks in an old Swarm. */
export async function startOnlyHere(
  name: string,
  weft: EngineClient,
  wait: WaitInit,
): Promise<string> {
  await hold(weft, name, "false");
  if (isJob(await inspectService(weft, name))) return "the job runs here";
  return `${await running(weft, name, wait)} run here`;
}

/** Starts a service in the old Swarm after Weft's cluster has ended. */
export async function startOnlyThere(
  name: string,
  old: EngineClient,
  wait: WaitInit,
): Promise<string> {
  await resume(old, name);
  return `${await running(old, name, wait)} run in the old Swarm`;
}

interface Move {
  readonly from: Side;
  readonly to: Side;
  readonly endsFirst: boolean;
  /** Whether the service ran in `from`, and can run there again. */
  readonly canReturn: boolean;
}

/** Resolves with the number of new tasks. After a failure or an interruption, the service is started in a cluster. */
async function moveTasks(name: string, move: Move, wait: WaitInit): Promise<string> {
  const { from, to } = move;
  wait.signal.throwIfAborted();
  try {
    if (move.endsFirst) await from.stop(wait);
    await to.start();
    const count = await running(to.client, name, wait);
    if (!move.endsFirst) await from.stop(wait);
    return count;
  } catch (error) {
    // The earlier tasks still run, or the new ones do.
    if (!move.endsFirst) throw error;
    const [kept, other] = move.canReturn ? [from, to] : [to, from];
    wait.onProgress(`${name}: ${messageOf(error)}; wait until it is started in ${kept.cluster}`);
    throw new UnavailableError(await startOnlyIn(kept, other, wait), { cause: error });
  }
}

/** Ignores an interruption. Starts the service also if the other cluster does not answer. Resolves with the result. */
async function startOnlyIn(kept: Side, other: Side, wait: WaitInit): Promise<string> {
  const failureOf = async (step: () => Promise<void>) => {
    for (let attempt = 1; ; attempt++) {
      try {
        await step();
        return undefined;
      } catch (error) {
        if (attempt === ATTEMPTS) return messageOf(error);
        await delay(wait.clock, "service", RETRY_MS);
      }
    }
  };
  const signal = AbortSignal.timeout(STOP_MS_MAX);
  const notStopped = await failureOf(() => other.stop({ ...wait, signal }));
  const notStarted = await failureOf(kept.start);
  if (notStarted !== undefined) {
    return `it may run nowhere, repeat the command: ${kept.cluster} fails with: ${notStarted}`;
  }
  const twice =
    notStopped === undefined ? "" : `, and may run in ${other.cluster} too: ${notStopped}`;
  return `it is started in ${kept.cluster}${twice}`;
}

export function isJob({ Spec }: SwarmService): boolean {
  return Spec.Mode.ReplicatedJob !== undefined || Spec.Mode.GlobalJob !== undefined;
}

/**
 * Whether the old task has to end before the new one may start. A service's only task may run twice for a moment under the
 * same conditions as on a drained node (docs/internals/decisions/0007). Host-mode ports allow it too, because the two clusters have
 * different hosts.
 */
export function endsFirst(service: SwarmService): boolean {
  if (localVolumes(service).length > 0) return true;
  const { taskTemplate, mode, updateConfig, endpointSpec } = decodeValue(
    serviceSpec,
    service.Spec.raw,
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
export function isHeld({ Spec }: SwarmService): boolean {
  return LABELS.hold.of(Spec.Labels) !== "false";
}

function hold(weft: EngineClient, name: string, value: Setting<"hold">): Promise<void> {
  return editService(weft, name, (spec) => {
    const { [LABELS.hold.name]: _, ...labels } = spec.Labels;
    return {
      ...spec.raw,
      Labels: value === "false" ? labels : { ...labels, [LABELS.hold.name]: value },
    };
  });
}

/** Ends the old service's tasks. Its definition is kept, so that the service can be started there again. */
async function end(old: EngineClient, name: string): Promise<void> {
  await editService(old, name, (spec) => {
    if (MODE_LABEL in spec.Labels) return spec.raw;
    const { Mode, TaskTemplate } = spec.raw;
    const Labels = { ...spec.Labels, [MODE_LABEL]: JSON.stringify({ Mode, TaskTemplate }) };
    if (spec.Mode.Replicated !== undefined) {
      return { ...spec.raw, Labels, Mode: { Replicated: { Replicas: 0 } } };
    }
    // A global service has one task on each node that meets its constraints. No node meets this one.
    const Placement = { Constraints: ["node.id==moved-to-weft"] };
    return { ...spec.raw, Labels, TaskTemplate: { ...spec.TaskTemplate.raw, Placement } };
  });
}

function resume(old: EngineClient, name: string): Promise<void> {
  return editService(old, name, (spec) => resumed(spec).raw);
}

/** The old service's definition from before it was ended. */
export function resumed(spec: SwarmServiceSpec): SwarmServiceSpec {
  const { [MODE_LABEL]: mode, ...Labels } = spec.Labels;
  if (mode === undefined) return spec;
  return decodeServiceSpec({ ...spec.raw, ...(JSON.parse(mode) as Json), Labels });
}
