/** The nodes, each with the tasks on it. */
import { memo } from "preact/compat";
import type { OverviewNode, OverviewTask } from "../../../daemon/api/weft/overview-answer.ts";
import type { UIState } from "../ui-state.ts";
import { isOnMap, lookOf, SYMBOLS } from "./task-look.ts";

/** Further tasks of a node are counted. */
const TASKS_SHOWN = 24;

export interface NodeMapProps {
  readonly state: UIState;
  readonly text: string;
  readonly chosen: string | undefined;
  readonly onChoose: (serviceID: string) => void;
}

export function NodeMap({ state, text, chosen, onChoose }: NodeMapProps) {
  const tasksByNode = Map.groupBy(
    Object.values(state.tasks).filter((task) => isOnMap(task, state.at)),
    ({ NodeID }) => NodeID,
  );
  const isFound = ({ Hostname, Addr }: OverviewNode) =>
    `${Hostname} ${Addr}`.toLowerCase().includes(text.toLowerCase());
  const all = Object.values(state.nodes).sort((a, b) =>
    a.Hostname.localeCompare(b.Hostname, "en", { numeric: true }),
  );
  // A search for a service leaves all nodes in view.
  const found = all.some(isFound) ? all.filter(isFound) : all;
  return (
    <section aria-label="Nodes" class="nodes">
      {found.map((node) => (
        <NodeCard
          key={node.ID}
          node={node}
          chosen={chosen}
          onChoose={onChoose}
          services={state.services}
          tasks={tasksByNode.get(node.ID) ?? []}
        />
      ))}
      <Waiting tasks={tasksByNode.get("") ?? []} services={state.services} />
    </section>
  );
}

interface NodeCardProps extends Pick<NodeMapProps, "chosen" | "onChoose"> {
  readonly node: OverviewNode;
  readonly services: UIState["services"];
  readonly tasks: readonly OverviewTask[];
}

function NodeCard({ node, services, tasks, chosen, onChoose }: NodeCardProps) {
  const isWell = node.State === "ready" && node.Message === "";
  const first = tasks.toSorted(
    (a, b) => Number(b.ServiceID === chosen) - Number(a.ServiceID === chosen),
  );
  return (
    <article class={`node ${isWell ? "" : "troubled"}`}>
      <header>
        <h3>{node.Hostname}</h3>
        {node.Role === "manager" && <span class="badge">{node.Leader ? "leader" : "manager"}</span>}
        {node.State !== "ready" && <span class="badge alarm">{node.State}</span>}
        {node.Availability !== "active" && <span class="badge">{node.Availability}</span>}
        <small>{node.Addr}</small>
      </header>
      {node.Message !== "" && <p class="message">{node.Message}</p>}
      <div class="tasks">
        {first.slice(0, TASKS_SHOWN).map((task) => (
          <TaskChip
            key={task.ID}
            task={task}
            onChoose={onChoose}
            name={services[task.ServiceID]?.Name ?? "removed"}
            isChosen={task.ServiceID === chosen}
          />
        ))}
        {tasks.length > TASKS_SHOWN && <span>and {tasks.length - TASKS_SHOWN} more</span>}
        {tasks.length === 0 && <span class="none">no tasks</span>}
      </div>
    </article>
  );
}

interface TaskChipProps {
  readonly task: OverviewTask;
  readonly name: string;
  readonly isChosen: boolean;
  readonly onChoose: (serviceID: string) => void;
}

const TaskChip = memo(function TaskChip({ task, name, isChosen, onChoose }: TaskChipProps) {
  const look = lookOf(task);
  return (
    <button
      type="button"
      class={`task ${look} ${isChosen ? "chosen" : ""}`}
      title={`${look}: ${task.Message}`}
      onClick={() => onChoose(task.ServiceID)}
    >
      <span aria-label={look}>{SYMBOLS[look]}</span> {name}
      {task.Slot === undefined ? "" : `.${task.Slot}`}
    </button>
  );
});

/** Tasks that no node runs yet, with the reason. */
function Waiting({ tasks, services }: Pick<NodeCardProps, "tasks" | "services">) {
  if (tasks.length === 0) return null;
  return (
    <article class="node troubled">
      <header>
        <h3>No node yet</h3>
      </header>
      {tasks.slice(0, TASKS_SHOWN).map((task) => (
        <p key={task.ID} class="message">
          {services[task.ServiceID]?.Name ?? "removed"}: {task.Message}
        </p>
      ))}
      {tasks.length > TASKS_SHOWN && <p>and {tasks.length - TASKS_SHOWN} more</p>}
    </article>
  );
}
