/** `weft import start`: starts services here and ends them in the old Swarm, or the reverse. */

import {
  ConflictError,
  InvalidParameterError,
  messageOf,
  UnavailableError,
} from "../../base/errors.ts";
import { expectedHostnames } from "../../manager/store/records/expected-nodes.ts";
import type { EngineClient } from "../../node/engine/docker/engine-client.ts";
import { decodeInfo } from "../../shared/docker/engine-objects.ts";
import {
  decodeServices,
  decodeSwarm,
  decodeTasks,
  type SwarmService,
} from "../../shared/docker/swarm-objects.ts";
import { blockedStarts } from "./blocked-starts.ts";
import { groupsOf, isNamed } from "./copy-plan.ts";
import { readExisting } from "./copy-swarm.ts";
import { type StepContext, weftClient } from "./step-context.ts";
import { readNodes, readSwarm, type SwarmSnapshot } from "./swarm-snapshot.ts";
import { openSource } from "./swarm-source.ts";
import {
  isHeld,
  isJob,
  startHere,
  startOnlyHere,
  startOnlyThere,
  startThere,
} from "./switch-service.ts";

export interface StartStepOptions {
  readonly host: string;
  readonly from: string | undefined;
  readonly back: boolean;
  readonly ended: boolean;
}

export interface StartRequest extends Pick<StartStepOptions, "back" | "ended"> {
  /** Each name is that of a service or a stack. */
  readonly names: readonly string[];
  readonly weft: EngineClient;
  /** The Engine that --from names. */
  readonly source: EngineClient | undefined;
}

const NAME_THE_SWARM =
  "name a manager of the old Swarm with --from, so that no service runs twice. If that Swarm has ended, add --ended";

export async function startStep(
  names: readonly string[],
  options: StartStepOptions,
  context: StepContext,
): Promise<number> {
  await using source = options.from === undefined ? undefined : await openSource(options.from);
  if (source !== undefined && !("client" in source)) {
    throw new InvalidParameterError(`--from is a file: ${NAME_THE_SWARM}`);
  }
  const weft = weftClient(options.host);
  try {
    return await startServices({ ...options, names, weft, source: source?.client }, context);
  } finally {
    weft.close();
  }
}

/** Starts services in Weft, or back in the old Swarm. Resolves with the exit status. */
export async function startServices(request: StartRequest, context: StepContext): Promise<number> {
  const { weft, back, names } = request;
  const { clock, signal, print } = context;
  const wait = { clock, signal, onProgress: print };
  const old = back ? request.source : await runningSwarm(request);
  if (old === undefined) {
    if (back) throw new InvalidParameterError("name a manager of the old Swarm with --from");
    const chosen = await choose(weft, names);
    return await startEach(chosen, (name) => startOnlyHere(name, weft, wait), print);
  }
  if (back && !(await hasWeftCluster(request))) {
    const chosen = await choose(old, names);
    return await startEach(chosen, (name) => startOnlyThere(name, old, wait), print);
  }
  const swarm = await readSwarm(old);
  const chosen = await choose(weft, names);
  const tasks = decodeTasks(await weft.call("GET", "/tasks"));
  const clusters = { old: swarm, weft: { nodes: await readNodes(weft), tasks } };
  const blocked = blockedStarts(chosen, clusters, back);
  const start = async (name: string) => {
    const reason = blocked.get(name);
    if (reason !== undefined) throw new UnavailableError(reason);
    return await (back ? startThere : startHere)(name, { weft, old, swarm, ...wait });
  };
  const status = await startEach(chosen, start, print);
  if (!back) await printSeparated(weft, swarm, print);
  return status;
}

/** The old Swarm's manager. Undefined if the Swarm has ended, and an error if that is not certain. */
async function runningSwarm(request: StartRequest): Promise<EngineClient | undefined> {
  const { weft, source, ended } = request;
  const nodes = await readNodes(weft);
  const info = await source?.call("GET", "/info").catch((error: unknown) => {
    if (ended) return undefined;
    throw new UnavailableError(`${messageOf(error)}: ${NAME_THE_SWARM}`, { cause: error });
  });
  const { LocalNodeState, NodeID, ControlAvailable } = decodeInfo(info).Swarm;
  // After 'weft docker-socket cluster', the same address reaches Weft.
  const isOutsideSwarm = LocalNodeState === "inactive" || nodes.some(({ ID }) => ID === NodeID);
  if (ControlAvailable && !isOutsideSwarm) return source;
  if (ended) return undefined;
  if (!isOutsideSwarm) throw new InvalidParameterError(NAME_THE_SWARM);
  const left = expectedHostnames(decodeSwarm(await weft.call("GET", "/swarm")).Spec.Labels);
  if (left.length === 0) return undefined;
  throw new ConflictError(
    `the host of --from has left the old Swarm, which may continue on ${left.join(", ")}: ${NAME_THE_SWARM}`,
  );
}

/** Whether a manager of Weft's answers. Without --ended it has to. */
async function hasWeftCluster({ weft, ended }: StartRequest): Promise<boolean> {
  try {
    await readNodes(weft);
    return true;
  } catch (error) {
    if (ended) return false;
    const advice = "Run this on a manager of Weft's. If Weft's cluster has ended, add --ended";
    throw new UnavailableError(`${messageOf(error)}\n${advice}`, { cause: error });
  }
}

async function choose(
  client: EngineClient,
  names: readonly string[],
): Promise<readonly SwarmService[]> {
  const services = decodeServices(await client.call("GET", "/services"));
  // The name of a stack does not start its jobs. They have already run, or run at their own time.
  const chosen = services.filter(
    (service) =>
      names.includes(service.Spec.Name) ||
      (!isJob(service) && names.some((name) => isNamed(service, name))),
  );
  if (chosen.length > 0) return chosen;
  throw new InvalidParameterError(`no service here is called ${names.join(", ")}`);
}

/** Starts all at once, since one may wait for another one's name. After an interruption, each finishes its undoing. */
async function startEach(
  services: readonly SwarmService[],
  start: (name: string) => Promise<string>,
  print: (line: string) => void,
): Promise<number> {
  let status = 0;
  const starting = services.map(async ({ Spec: { Name: name } }) => {
    try {
      print(`${name}: ${await start(name)}`);
    } catch (error) {
      status = 1;
      print(`${name}: ${messageOf(error)}`);
    }
  });
  await Promise.all(starting);
  return status;
}

/** Warns about services that share a network but run in different clusters. */
async function printSeparated(
  weft: EngineClient,
  swarm: SwarmSnapshot,
  print: (line: string) => void,
): Promise<void> {
  const { service: here } = await readExisting(weft);
  const running = [...here.values()].filter((service) => !isHeld(service));
  const isHere = (name: string) => running.some(({ Spec }) => Spec.Name === name);
  for (const group of groupsOf(swarm)) {
    const [started, left] = [group.filter(isHere), group.filter((name) => !isHere(name))];
    if (started.length === 0 || left.length === 0) continue;
    print(
      `${started.join(", ")} cannot reach ${left.join(", ")} by name: the clusters do not share networks`,
    );
  }
}
