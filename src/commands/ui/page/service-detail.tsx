/** One service: its update, its traffic, which node sends clients to which task, and its tasks. */
import { useState } from "preact/hooks";
import type { OverviewService, OverviewTask } from "../../../daemon/api/weft/overview-answer.ts";
import type { UIState } from "../ui-state.ts";
import { FlowTable } from "./flow-table.tsx";
import { agoText, bytesText, rateText } from "./format.ts";
import { PacketTrace, type TraceRequest } from "./packet-trace.tsx";
import { portKeyOf } from "./service-list.ts";
import { endedTasks, lookOf, SYMBOLS } from "./task-look.ts";
import { TrafficChart } from "./traffic-chart.tsx";

const TASKS_SHOWN = 100;

export interface ServiceDetailProps {
  readonly service: OverviewService;
  readonly state: UIState;
  readonly onClose: () => void;
}

export function ServiceDetail({ service, state, onClose }: ServiceDetailProps) {
  const [asked, setAsked] = useState<TraceRequest>();
  const { Update } = service;
  const tasks = Object.values(state.tasks)
    .filter(({ ServiceID }) => ServiceID === service.ID)
    .sort((a, b) => (a.Slot ?? 0) - (b.Slot ?? 0) || b.Since.localeCompare(a.Since));
  return (
    <aside aria-label={`Service ${service.Name}`}>
      <header>
        <h2>{service.Name}</h2>
        <button type="button" onClick={onClose}>
          Close
        </button>
      </header>
      <p>
        {service.Image}, {service.Mode}, {service.Running} of {service.Desired} tasks run
      </p>
      {Update !== undefined && (
        <p class="message">
          {Update.State.replaceAll("_", " ")}: {Update.Message}
        </p>
      )}
      <Charts service={service} state={state} />
      <FlowTable service={service} state={state} onTrace={setAsked} />
      {asked !== undefined && <PacketTrace key={JSON.stringify(asked)} request={asked} />}
      <h3>Tasks</h3>
      <ul class="list">
        {tasks.slice(0, TASKS_SHOWN).map((task) => (
          <TaskLine key={task.ID} task={task} state={state} />
        ))}
      </ul>
      {tasks.length > TASKS_SHOWN && <p>and {tasks.length - TASKS_SHOWN} more</p>}
    </aside>
  );
}

function Charts({ service, state }: Pick<ServiceDetailProps, "service" | "state">) {
  const ports = service.Ports.map(portKeyOf);
  if (ports.length === 0) return <p class="none">It publishes no port.</p>;
  const marks = state.marks.filter(({ Kind, ID }) => Kind === "node" || ID === service.ID);
  const shared = { ports, marks, now: state.at, steps: state.steps, width: 460, height: 130 };
  return (
    <>
      <h3>Connections per second, last 15 minutes</h3>
      <TrafficChart {...shared} field={0} format={rateText} label="connections per second" />
      <h3>Bytes per second</h3>
      <TrafficChart {...shared} field={1} format={bytesText} label="bytes per second" />
      <TaskCharts service={service} state={state} />
      {marks.length > 0 && (
        <ul class="list marks">
          {marks.slice(-5).map(({ At, Kind, Name, State }) => (
            <li key={`${At} ${Name}`}>
              {Kind === "node" ? "┆" : "│"} {agoText(new Date(At).toISOString(), state.at)} ago:{" "}
              {Kind} {Name} {State.replaceAll("_", " ")}
            </li>
          ))}
        </ul>
      )}
    </>
  );
}

/** Tasks that failed, and tasks that drained and ended, in each quarter of a minute. */
function TaskCharts({ service, state }: Pick<ServiceDetailProps, "service" | "state">) {
  const steps = endedTasks(
    Object.values(state.tasks).filter(({ ServiceID }) => ServiceID === service.ID),
  );
  const shared = { steps, now: state.at, field: 0, isCount: true, width: 220, height: 70 } as const;
  return (
    <div class="pair">
      <div>
        <h3>Failed tasks</h3>
        <TrafficChart {...shared} ports={["failed"]} format={String} label="failed tasks" />
      </div>
      <div>
        <h3>Drained tasks</h3>
        <TrafficChart {...shared} ports={["ended"]} format={String} label="drained tasks" />
      </div>
    </div>
  );
}

function TaskLine({ task, state }: { readonly task: OverviewTask; readonly state: UIState }) {
  const look = lookOf(task);
  return (
    <li class={look}>
      <span aria-hidden="true">{SYMBOLS[look]}</span> {look}
      {task.Slot === undefined ? "" : ` ${task.Slot}`} on{" "}
      {state.nodes[task.NodeID]?.Hostname ?? "no node"}, {agoText(task.Since, state.at)}
      {task.Message === "started" ? "" : `: ${task.Message}`}
    </li>
  );
}
