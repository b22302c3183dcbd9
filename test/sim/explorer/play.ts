/** Plays one sequence of events, and returns the faults. */
import { messageOf } from "../../../src/base/errors.ts";
import type { Change } from "../../../src/manager/store/store.ts";
import { EVENTS, type EventName, isOpen } from "./events.ts";
import { ExploredCluster, type Leader, slotOf } from "./explored-cluster.ts";
import { imageOf } from "./hosts.ts";
import { Judge } from "./judge.ts";
import { isRefusal } from "./refusal.ts";
import type { Shape } from "./shapes.ts";

/** Events, and pauses in seconds. Events without a pause between them share a transaction, so one pass sees them all. */
export type Sequence = readonly (EventName | number)[];

/** The service has this long to reach its final state. */
const PATIENCE_SECONDS = 240;
/** The state after the last event is watched at least this long, which exceeds the limit of a drain. */
const WATCH_SECONDS = 70;
/** The same after a later change. */
const SHORT_WATCH_SECONDS = 10;

interface PlayOptions {
  readonly print?: (line: string) => void;
  /** The first leaders, if they are not of this version. */
  readonly leaders?: readonly Leader[];
  /** Skips the wait for the final state. That is enough to learn whether the events can happen. */
  readonly endsAtLastEvent?: true;
}

/** Resolves to undefined if one of the events cannot happen. */
export async function play(shape: Shape, sequence: Sequence, options: PlayOptions = {}) {
  const { print, leaders, endsAtLastEvent } = options;
  await using cluster = new ExploredCluster(leaders);
  const judge = new Judge(cluster);
  if (print !== undefined) trace(cluster, print);
  const happen = async (names: readonly EventName[]) => {
    print?.(`${cluster.second}s >>> ${names.join(" + ")}`);
    if (names.includes("leader")) await cluster.resign();
    await cluster.store.update((tx) => {
      for (const name of names) judge.record(tx, name, () => EVENTS[name](cluster, tx));
    });
    if (names.includes("leader")) cluster.lead();
  };
  const converge = async (seconds: number, when: string) => {
    await cluster.pass(seconds);
    for (let waited = seconds; waited < PATIENCE_SECONDS && judge.unmet(); waited++)
      await cluster.pass(1);
    const unmet = judge.unmet();
    if (unmet !== undefined) throw new Error(`${unmet} ${when}`);
  };
  try {
    await cluster.begin(shape);
    const together: EventName[] = [];
    for (const step of [...(shape.history ?? []), ...sequence, 0]) {
      if (typeof step === "string") together.push(step);
      else await happen(together.splice(0)).then(() => cluster.pass(step));
    }
    if (endsAtLastEvent) return [...judge.faults];
    await converge(WATCH_SECONDS, "in the end");
    if (!cluster.store.view().list("node").every(isOpen)) {
      await cluster.openAllNodes();
      await converge(SHORT_WATCH_SECONDS, "after all nodes have returned");
    }
    // The sequence has been judged. It must also leave a service that takes the next version.
    await happen(["good"]);
    await converge(SHORT_WATCH_SECONDS, "after one more deploy");
  } catch (error) {
    if (isRefusal(error)) return undefined;
    judge.faults.add(messageOf(error));
  }
  return [...judge.faults, ...cluster.loggedErrors];
}

function trace(cluster: ExploredCluster, print: (line: string) => void): void {
  const last = new Map<string, string>();
  cluster.store.subscribe(({ changes }) => {
    for (const change of changes) {
      const line = lineOf(change);
      if (line === undefined || line === last.get(change.object.id)) continue;
      last.set(change.object.id, line);
      print(`${cluster.second}s ${line}`);
    }
  });
}

function lineOf({ kind, object }: Change): string | undefined {
  if (kind === "service") {
    const { spec, previousSpec, updateStatus } = object;
    const previous = previousSpec && imageOf(previousSpec.taskTemplate);
    return `service ${spec.name}: ${imageOf(spec.taskTemplate)} after ${previous}, ${updateStatus?.state}`;
  }
  if (kind !== "task") return undefined;
  const { id, spec, nodeID = "no node", desiredState, status } = object;
  return `slot ${slotOf(object)} ${id.slice(0, 4)}: ${imageOf(spec)} on ${nodeID}, ${status.state}, desired ${desiredState} ${status.err ?? ""}`;
}
