/** The nodes, each with its load and a mark for each of its tasks. */
import { memo } from "preact/compat";
import type { ClusterUsage, UIState } from "../ui-state.ts";
import { cpuText, spaceText, usedText } from "./format.ts";
import { type MappedNode, type MappedTask, mappedNodes } from "./node-list.ts";
import { linkTo } from "./route.ts";
import { useShortened } from "./shortened.tsx";
import { ToneMark } from "./tone-mark.tsx";

/** The number of nodes on the map. Further nodes are behind a button, so that the services stay in view. */
const NODES_SHOWN = 6;
/** The number of marks on a node's card. Further tasks are counted. */
const TASKS_SHOWN = 36;

export interface NodeMapProps {
  readonly state: UIState;
  readonly usage: ClusterUsage;
  readonly text: string;
  readonly chosen: string | undefined;
}

export function NodeMap(props: NodeMapProps) {
  const [shown, more] = useShortened(mappedNodes(props.state, props.text), NODES_SHOWN, "nodes");
  return (
    <section aria-label="Nodes">
      <div class="nodes">
        {shown.map((mapped) => (
          <NodeCard key={mapped.node.ID} {...props} {...mapped} />
        ))}
      </div>
      {more}
    </section>
  );
}

function NodeCard({ node, tone, tasks, usage, chosen }: NodeMapProps & MappedNode) {
  const isChosen = (task: MappedTask) => task.serviceID === chosen;
  const shown = tasks.filter((task, index) => index < TASKS_SHOWN || isChosen(task));
  const badges = [
    node.State !== "ready" && node.State,
    node.Role === "manager" && (node.Leader ? "leader" : "manager"),
    node.Availability !== "active" && node.Availability,
  ].filter((badge) => badge !== false);
  return (
    <article class={`node card ${tone}`}>
      <header>
        <ToneMark tone={tone} label={tone} />
        <h3>
          <a href={linkTo(node.ID)} aria-current={node.ID === chosen}>
            {node.Hostname}
          </a>
        </h3>
        {badges.map((badge) => (
          <span key={badge} class={badge === node.State ? "badge toned" : "badge"}>
            {badge}
          </span>
        ))}
        <small>{node.Addr}</small>
      </header>
      <Load stats={usage.nodes[node.ID]} />
      <div class="tasks">
        {shown.map((task) => (
          <TaskMark key={task.id} {...task} isChosen={isChosen(task)} />
        ))}
        {tasks.length > shown.length && <small>+{tasks.length - shown.length}</small>}
        {tasks.length === 0 && <small>no tasks</small>}
      </div>
    </article>
  );
}

/** The CPU of the node's tasks, and the memory and disk of its whole host. */
function Load({ stats }: { readonly stats: ClusterUsage["nodes"][string] | undefined }) {
  if (stats === undefined) return <div class="load" />;
  const {
    CPUPercent,
    MemoryAvailableBytes: available,
    Disk,
    CPUs,
    MemoryTotalBytes,
    Problem,
  } = stats;
  if (Problem !== undefined || CPUPercent === undefined) {
    return <small title={Problem}>CPU and memory are unknown</small>;
  }
  return (
    <div class="load">
      <label title={`Its tasks, of ${cpuText(100 * CPUs)}`}>
        Task CPU <b>{cpuText(CPUPercent)}</b>
        <progress value={CPUPercent} max={100 * CPUs} />
      </label>
      {available !== undefined && <Space name="Mem" free={available} total={MemoryTotalBytes} />}
      {Disk !== undefined && <Space name="Disk" free={Disk.FreeBytes} total={Disk.TotalBytes} />}
    </div>
  );
}

function Space({
  name,
  free,
  total,
}: {
  readonly name: string;
  readonly free: number;
  readonly total: number;
}) {
  return (
    <label title={spaceText(free, total)}>
      {name} <b>{usedText(free, total)}</b>
      <progress value={total - free} max={total} />
    </label>
  );
}

/** A task's mark, as a link to its service. Tab skips it, because the list of services leads to the same tasks. */
const TaskMark = memo(function TaskMark(task: MappedTask & { readonly isChosen: boolean }) {
  const label = `${task.name}: ${task.word}`;
  return (
    <a
      href={linkTo(task.serviceID)}
      title={label}
      class={task.isOneOff ? "one-off" : undefined}
      tabIndex={-1}
      aria-current={task.isChosen}
    >
      <ToneMark tone={task.tone} label={label} />
    </a>
  );
});
