/** What the search for causes knows of one service. */
import { shortList } from "../../base/text/short-list.ts";
import type { Node, Service, Task } from "../../shared/cluster/objects.ts";
import { isDownWith, isWanted } from "../../shared/cluster/task-lifecycle.ts";
import { type Slot, slotsOf } from "../orchestrator/slots.ts";
import type { Snapshot } from "../store/store.ts";
import { nodeName } from "./node-causes.ts";

/** Nodes that a sentence names. It only counts the others. */
const NAMED_MAX = 3;

export interface Subject {
  readonly snapshot: Snapshot;
  readonly nowMs: number;
  readonly service: Service;
  /** Of a job, only those of its present iteration. */
  readonly slots: readonly Slot[];
  /** The tasks that should run. */
  readonly wanted: readonly Task[];
  /** The wanted tasks that run on a node that is not away. */
  readonly running: readonly Task[];
}

export function subjectOf(snapshot: Snapshot, service: Service, nowMs: number): Subject {
  const all = snapshot.tasksOfService(service.id);
  const iteration = service.jobStatus?.jobIteration;
  const tasks =
    iteration === undefined ? all : all.filter(({ jobIteration }) => jobIteration === iteration);
  const wanted = tasks.filter(isWanted);
  const running = wanted.filter(
    (task) => task.status.state === "running" && !isDownWith(task, nodeOf(snapshot, task)),
  );
  return { snapshot, nowMs, service, slots: slotsOf(tasks), wanted, running };
}

export function nodeOf(snapshot: Snapshot, { nodeID }: Task): Node | undefined {
  return nodeID === undefined ? undefined : snapshot.get("node", nodeID);
}

/** The fields by which a cause names tasks and their nodes. */
export function concerning(tasks: readonly Task[]) {
  return {
    taskIDs: tasks.map(({ id }) => id),
    nodeIDs: [...new Set(tasks.flatMap(({ nodeID }) => nodeID ?? []))],
  };
}

/** As "n1, n2, n3 and 4 more". */
export function namesOf(nodes: readonly Node[]): string {
  return shortList([...new Set(nodes)].map(nodeName).sort(), ", ", NAMED_MAX);
}

/** As "1 task" or "2 tasks". */
export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}
