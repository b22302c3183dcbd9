/** The page's part of a log, after each batch of messages. Pure. */
import type { OverviewTask } from "../../../daemon/api/weft/reports/overview-answer.ts";
import type { ByID, LogEnd, LogLine, LogMessage, UIState } from "../ui-state.ts";
import { agoText, inOrder } from "./format.ts";
import { hasEnded, isSilent } from "./looks.ts";

/** The number of lines that the page keeps. The oldest ones go first. */
export const LINES_KEPT = 2_000;

export interface LogView {
  readonly lines: readonly LogLine[];
  /** The number of earlier lines that are gone. */
  readonly dropped: number;
  readonly isOpen: boolean;
  /** The number of the server's pauses. */
  readonly pauses: number;
  /** Why no further line comes. */
  readonly end: LogEnd | undefined;
}

export const NO_LOG: LogView = { lines: [], dropped: 0, isOpen: false, pauses: 0, end: undefined };

/** The log after some messages of one stream. Its "open" comes first, and replaces an earlier stream's lines. */
export function logAfter(before: LogView, messages: readonly LogMessage[]): LogView {
  const log = messages[0]?.kind === "open" ? { ...NO_LOG, isOpen: true } : before;
  const lines = [...log.lines, ...messages.flatMap((one) => (one.kind === "line" ? one.line : []))];
  // The nodes send their tasks' earlier lines one after the other. A line without a time stays behind its predecessor.
  let time = "";
  const timed = lines.map((line) => {
    time = line.time || time;
    return { line, time };
  });
  timed.sort((a, b) => Number(a.time > b.time) - Number(a.time < b.time));
  return {
    lines: timed.map(({ line }) => line).slice(-LINES_KEPT),
    dropped: log.dropped + Math.max(0, lines.length - LINES_KEPT),
    isOpen: log.isOpen,
    pauses: log.pauses + messages.filter(({ kind }) => kind === "pause").length,
    end: messages.find((one) => one.kind === "end") ?? log.end,
  };
}

export interface LogSubject {
  readonly serviceID: string;
  /** The task. Undefined for all tasks of the service. */
  readonly taskID: string | undefined;
  readonly state: UIState;
  readonly isOutdated: boolean;
  /** The server has paused a moment ago. */
  readonly isBehind: boolean;
}

function tasksOf({ serviceID, taskID, state }: LogSubject): readonly OverviewTask[] {
  return Object.values(state.tasks).filter(
    ({ ID, ServiceID }) => ServiceID === serviceID && (taskID ?? ID) === ID,
  );
}

/**
 * The names of the nodes from which the log needs lines, by their IDs. A silent node stays among them without a task,
 * because the cluster forgets the tasks of a removed node although their containers may run.
 */
export function sourcesAfter(before: ByID<string>, subject: LogSubject): ByID<string> {
  const { state } = subject;
  const present = tasksOf(subject)
    .filter(({ NodeID }) => NodeID !== "")
    .map(
      ({ NodeID: id }) =>
        [id, state.nodes[id]?.Hostname ?? before[id] ?? "a removed node"] as const,
    );
  const silent = Object.entries(before).filter(([id]) => isSilent(id, state));
  return Object.fromEntries([...silent, ...present]);
}

/** The footer's text: whether the lines are complete and current. The daemon reports no silent node in a followed log. */
export function logStatus(
  { end, isOpen, lines }: LogView,
  subject: LogSubject,
  sources: ByID<string>,
): string {
  const { serviceID, taskID, state } = subject;
  if (end !== undefined) return end.isFinal ? end.reason : `Trying again. ${end.reason}`;
  if (!isOpen) return "Connecting…";
  if (subject.isOutdated) return "The page is outdated, so lines may be missing.";
  if (!(serviceID in state.services)) return "The service was removed.";
  const silent = Object.entries(sources)
    .flatMap(([id, name]) => (isSilent(id, state) ? name : []))
    .sort(inOrder);
  if (silent.length > 0) return `Lines are missing: no answer from ${silent.join(", ")}.`;
  const newest = lines.findLast(({ time }) => time !== "");
  if (subject.isBehind && newest !== undefined) {
    return `The lines arrive too fast. The page is ${agoText(Date.parse(newest.time), state.at)} behind.`;
  }
  const tasks = tasksOf(subject);
  if (taskID === undefined || !tasks.every(hasEnded)) return "Following.";
  return `The task has ended${tasks[0]?.Message ? `: ${tasks[0].Message}` : "."}`;
}
