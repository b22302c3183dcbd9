/** A service's tasks, each with a link to its log. */
import type { OverviewTask } from "../../../daemon/api/weft/reports/overview-answer.ts";
import type { ClusterUsage, UIState } from "../ui-state.ts";
import { agoText, cpuText, memoryText } from "./format.ts";
import { hasEnded, hasLog, lookOf, taskName } from "./looks.ts";
import { linkTo } from "./route.ts";
import { useShortened } from "./shortened.tsx";
import { ToneMark } from "./tone-mark.tsx";

const TASKS_SHOWN = 10;

export interface TaskTableProps {
  readonly tasks: readonly OverviewTask[];
  readonly state: UIState;
  readonly usage: ClusterUsage;
}

export function TaskTable({ tasks, state, usage }: TaskTableProps) {
  const [shown, more] = useShortened(tasks, TASKS_SHOWN, "tasks");
  if (tasks.length === 0) return <p class="none">It has no tasks.</p>;
  return (
    <section aria-label="Tasks" class="task-table">
      <table>
        <thead>
          <tr>
            <th scope="col">Task</th>
            <th scope="col">Node</th>
            <th scope="col" class="number">
              For
            </th>
            <th scope="col" class="number">
              CPU
            </th>
            <th scope="col" class="number">
              Memory
            </th>
            <td />
          </tr>
        </thead>
        {shown.map((task, index) => (
          <TaskRows
            key={task.ID}
            task={task}
            state={state}
            usage={usage}
            isRepeated={task.Message === shown[index - 1]?.Message}
          />
        ))}
      </table>
      {more}
    </section>
  );
}

interface TaskRowsProps extends Omit<TaskTableProps, "tasks"> {
  readonly task: OverviewTask;
  /** The task above has the same message. */
  readonly isRepeated: boolean;
}

/** Docker's messages that only repeat the state. */
const PLAIN_MESSAGES = new Set(["", "started", "shutdown", "finished"]);

function TaskRows({ task, state, usage, isRepeated }: TaskRowsProps) {
  const { tone, word } = lookOf(task, state);
  const measured = hasEnded(task) || word === "lost" ? undefined : usage.tasks[task.ID];
  const limit = measured?.MemoryLimitBytes;
  return (
    <tbody class={hasEnded(task) ? "none" : ""}>
      <tr>
        <th scope="row" title={`${taskName(task, state)}, ID ${task.ID}`}>
          <ToneMark tone={tone} /> {task.Canary ? "canary" : task.Slot} <span>{word}</span>
        </th>
        <td>{state.nodes[task.NodeID]?.Hostname}</td>
        <td class="number">{word !== "lost" && agoText(Date.parse(task.Since), state.at)}</td>
        <td class="number">{cpuText(measured?.CPUPercent)}</td>
        <td class="number">
          {memoryText(measured?.MemoryBytes)}
          {limit !== undefined && <small class="limit"> of {memoryText(limit)}</small>}
        </td>
        <td class="number">
          {state.showsLogs && hasLog(task) && (
            <a class="button" href={linkTo(task.ServiceID, task.ID)}>
              Log
            </a>
          )}
        </td>
      </tr>
      {!isRepeated && !PLAIN_MESSAGES.has(task.Message) && (
        <tr>
          <td colSpan={6} class="message">
            {task.Message}
          </td>
        </tr>
      )}
    </tbody>
  );
}
