/** How services and tasks are shown. Each has a word, and a tone with a colour and a shape of its own. Pure. */
import type {
  OverviewMark,
  OverviewService,
  OverviewTask,
} from "../../../daemon/api/weft/reports/overview-answer.ts";
import type { UIState } from "../ui-state.ts";
import { inOrder } from "./format.ts";

/** The tones, the worst first. */
const TONES = ["failing", "warning", "unknown", "changing", "good", "done", "idle"] as const;
export type Tone = (typeof TONES)[number];

export function worstFirst(a: Tone, b: Tone): number {
  return TONES.indexOf(a) - TONES.indexOf(b);
}

const SERVICE_TONES: Readonly<Record<OverviewService["Condition"], Tone>> = {
  failing: "failing",
  warning: "warning",
  held: "warning",
  starting: "changing",
  updating: "changing",
  healthy: "good",
  complete: "done",
  scheduled: "done",
  stopped: "idle",
};

export function toneOfService({ Condition, Job }: OverviewService): Tone {
  // A tick would claim that a run has succeeded.
  if (Condition === "scheduled" && !Job?.Completed) return "idle";
  // A later version may add a condition.
  return SERVICE_TONES[Condition] ?? "unknown";
}

export interface TaskLook {
  readonly tone: Tone;
  readonly word: string;
}

const FAILED_STATES = new Set(["failed", "rejected", "orphaned"]);
const ENDED_STATES = new Set(["complete", "shutdown", "remove"]);

export function hasEnded({ State }: OverviewTask): boolean {
  return FAILED_STATES.has(State) || ENDED_STATES.has(State);
}

export function lookOf(task: OverviewTask, { nodes, services }: UIState): TaskLook {
  const { ID, State, DesiredState } = task;
  if (FAILED_STATES.has(State)) return { tone: "failing", word: State };
  if (State === "complete") return { tone: "done", word: State };
  if (ENDED_STATES.has(State)) return { tone: "idle", word: "ended" };
  if (task.Lost || nodes[task.NodeID]?.State === "down") return { tone: "unknown", word: "lost" };
  if (DesiredState === "shutdown" || DesiredState === "remove") {
    return { tone: "changing", word: "draining" };
  }
  const word = State === "running" ? State : task.NodeID === "" ? "waiting" : "starting";
  const cause = services[task.ServiceID]?.Causes.find(({ TaskIDs }) => TaskIDs.includes(ID));
  return { tone: cause?.Severity ?? (State === "running" ? "good" : "changing"), word };
}

/** The task's name, as "web.1". A task of a global service or a job has only its service's name. */
export function taskName({ ServiceID, Slot }: OverviewTask, { services }: UIState): string {
  return `${services[ServiceID]?.Name ?? "removed"}${Slot === undefined ? "" : `.${Slot}`}`;
}

const STARTED_STATES = new Set(["starting", "running", "failed", "complete", "shutdown"]);

/** Whether the task may have had a container, on a node that answers. */
export function hasLog({ State, NodeID, Lost }: OverviewTask): boolean {
  return NodeID !== "" && !Lost && STARTED_STATES.has(State);
}

/** The task whose log the page offers. It prefers a failed one, whose last lines explain more than the first lines of its successor. */
export function newestTaskWithLog(tasks: readonly OverviewTask[]): OverviewTask | undefined {
  const isFailed = ({ State }: OverviewTask) => Number(State === "failed");
  return tasks
    .filter(hasLog)
    .sort((a, b) => isFailed(b) - isFailed(a) || Date.parse(b.Since) - Date.parse(a.Since))[0];
}

/** The present tasks by slot and node, those with problems first. Then the ended ones, newest first. */
export function tasksOfService(serviceID: string, state: UIState): readonly OverviewTask[] {
  const all = Object.values(state.tasks).filter(({ ServiceID }) => ServiceID === serviceID);
  const hostOf = ({ NodeID }: OverviewTask) => state.nodes[NodeID]?.Hostname ?? "";
  const isFine = (task: OverviewTask) =>
    Number(worstFirst(lookOf(task, state).tone, "changing") >= 0);
  return [
    ...all
      .filter((task) => !hasEnded(task))
      .sort(
        (a, b) =>
          isFine(a) - isFine(b) || (a.Slot ?? 0) - (b.Slot ?? 0) || inOrder(hostOf(a), hostOf(b)),
      ),
    ...all.filter(hasEnded).sort((a, b) => Date.parse(b.Since) - Date.parse(a.Since)),
  ];
}

/** The service's updates, and the failures and returns of its tasks' nodes. */
export function marksOfService(serviceID: string, state: UIState): readonly OverviewMark[] {
  const tasks = Object.values(state.tasks).filter(({ ServiceID }) => ServiceID === serviceID);
  const ids = new Set([serviceID, ...tasks.map(({ NodeID }) => NodeID)]);
  return state.marks.filter(({ ID }) => ids.has(ID));
}

/** Whether the node sends no traffic counts and no log lines. A removed node sends none. */
export function isSilent(nodeID: string, { nodes, silentNodes }: UIState): boolean {
  return nodes[nodeID]?.State !== "ready" || silentNodes.includes(nodeID);
}

/** The names of the silent nodes that are not down. */
export function silentHosts({ nodes, silentNodes }: UIState): readonly string[] {
  return silentNodes
    .flatMap((id) => nodes[id] ?? [])
    .filter(({ State }) => State !== "down")
    .map(({ Hostname }) => Hostname)
    .sort(inOrder);
}
