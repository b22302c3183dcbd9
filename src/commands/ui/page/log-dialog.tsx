/** The log of a task or of all tasks of a service, followed while it is open. */

import { memo } from "preact/compat";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { commandLine } from "../../../base/text/shell-command.ts";
import type { ByID, LogLine, LogMessage, UIState } from "../ui-state.ts";
import { clockText } from "./format.ts";
import { type LogView, logAfter, logStatus, NO_LOG, sourcesAfter } from "./log-view.ts";
import { lookOf, taskName } from "./looks.ts";
import { openStream, RETRY_MS } from "./open-stream.ts";
import { ALL_TASKS } from "./route.ts";
import { ToneMark } from "./tone-mark.tsx";

/** The time within which arriving lines are drawn together. */
const BATCH_MS = 100;
/** The distance from the log's end within which it scrolls with new lines. */
const END_PIXELS = 24;
/** The time without a pause of the server after which the log has caught up. */
const CAUGHT_UP_MS = 2_500;

export interface LogDialogProps {
  readonly serviceID: string;
  readonly taskID: string;
  readonly state: UIState;
  readonly isOutdated: boolean;
  readonly onClose: () => void;
}

export function LogDialog({ serviceID, taskID, state, isOutdated, onClose }: LogDialogProps) {
  const isAll = taskID === ALL_TASKS;
  const log = useLog(
    String(new URLSearchParams(isAll ? { service: serviceID } : { task: taskID })),
    Object.values(state.nodes).find(({ Leader }) => Leader)?.ID,
  );
  const isBehind = useIsBehind(log);
  const subject = { serviceID, taskID: isAll ? undefined : taskID, state, isOutdated, isBehind };
  const sources = useRef<ByID<string>>({});
  sources.current = sourcesAfter(sources.current, subject);
  const service = state.services[serviceID]?.Name ?? serviceID;
  const title = isAll ? `${service}, all tasks` : `Task ${taskID.slice(0, 12)}`;
  const dialog = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    dialog.current?.showModal();
    // With the focus, the arrow keys scroll the lines.
    dialog.current?.querySelector<HTMLElement>(".log")?.focus();
  }, []);
  const task = state.tasks[taskID];
  const look = task && !isOutdated ? lookOf(task, state) : undefined;
  return (
    <dialog ref={dialog} class="card" aria-label="Log" onClose={onClose}>
      <header>
        <h2>{task === undefined ? title : taskName(task, state)}</h2>
        {look !== undefined && (
          <span class={`pill ${look.tone}`}>
            <ToneMark tone={look.tone} /> {look.word}
          </span>
        )}
        <small>{task && state.nodes[task.NodeID]?.Hostname}</small>
        <button type="button" class="button" onClick={() => dialog.current?.close()}>
          Close
        </button>
      </header>
      <Lines log={log} tasks={state.tasks} nodes={state.nodes} />
      <footer aria-live="polite">
        {logStatus(log, subject, sources.current)}
        <code>{commandLine("docker", "service", "logs", isAll ? service : taskID)}</code>
      </footer>
    </dialog>
  );
}

const Lines = memo(function Lines({
  log,
  tasks,
  nodes,
}: { readonly log: LogView } & Pick<UIState, "tasks" | "nodes">) {
  const sourceOf = ({ taskID = "" }: LogLine) => {
    const task = tasks[taskID];
    if (task === undefined) return taskID.slice(0, 12);
    return [task.Slot, nodes[task.NodeID]?.Hostname].filter(Boolean).join(" on ");
  };
  const box = useRef<HTMLDivElement>(null);
  const isAtEnd = useRef(true);
  useLayoutEffect(() => {
    if (isAtEnd.current) box.current?.scrollTo(0, box.current.scrollHeight);
  }, [log]);
  const onScroll = () => {
    const { scrollHeight = 0, scrollTop = 0, clientHeight = 0 } = box.current ?? {};
    isAtEnd.current = scrollHeight - scrollTop - clientHeight < END_PIXELS;
  };
  return (
    <div ref={box} class="log" tabIndex={0} onScroll={onScroll}>
      {log.lines.map((line, index) => (
        <Line key={log.dropped + index} {...line} source={sourceOf(line)} />
      ))}
      {log.lines.length === 0 && log.isOpen && <p class="none">No lines have arrived.</p>}
    </div>
  );
});

const Line = memo(function Line({
  stream,
  time,
  text,
  source,
}: LogLine & { readonly source: string }) {
  return (
    <div class={stream}>
      <time title={`${time} ${stream}`}>{time === "" ? "" : clockText(time)}</time>
      {source !== "" && <small title={source}>{source}</small>}
      <span>{text}</span>
    </div>
  );
});

/** Follows a log. It reads it again after an interruption, and from a new leader. */
function useLog(query: string, leaderID: string | undefined): LogView {
  const [log, setLog] = useState(NO_LOG);
  const [attempt, setAttempt] = useState(0);
  useEffect(() => {
    const batch: LogMessage[] = [];
    let drawing: ReturnType<typeof setTimeout>;
    let retry: ReturnType<typeof setTimeout>;
    const draw = () => {
      const messages = batch.splice(0);
      setLog((before) => logAfter(before, messages));
    };
    const take = (message: LogMessage) => {
      if (batch.push(message) === 1) drawing = setTimeout(draw, BATCH_MS);
      if (message.kind !== "end") return;
      close();
      if (!message.isFinal) retry = setTimeout(() => setAttempt(attempt + 1), RETRY_MS);
    };
    const close = openStream(`log?${query}`, take, () =>
      take({ kind: "end", reason: "'weft ui' does not answer.", isFinal: false }),
    );
    return () => {
      clearTimeout(drawing);
      clearTimeout(retry);
      close();
    };
  }, [query, leaderID, attempt]);
  return log;
}

function useIsBehind({ pauses }: LogView): boolean {
  const [isBehind, setBehind] = useState(false);
  useEffect(() => {
    setBehind(pauses > 0);
    const timer = setTimeout(() => setBehind(false), CAUGHT_UP_MS);
    return () => clearTimeout(timer);
  }, [pauses]);
  return isBehind;
}
