/** One service: its problems, its tasks, its traffic, and which node sends clients to which task. */

import { useState } from "preact/hooks";
import type { OverviewTask } from "../../../daemon/api/weft/reports/overview-answer.ts";
import type { ClusterUsage, ServiceSetup, UIService, UIState } from "../ui-state.ts";
import { useAnswer } from "./ask-server.ts";
import { FlowTable } from "./flow-table.tsx";
import { agoText, bytesText, countText, rateText, updateText } from "./format.ts";
import { endedTasks, tasksOfService, toneOfService } from "./looks.ts";
import { PacketTrace, type TraceRequest } from "./packet-trace.tsx";
import { FactList, Panel } from "./panel.tsx";
import { ProblemList } from "./problem-list.tsx";
import { problemsOfService } from "./problems.ts";
import { RequestCharts } from "./request-charts.tsx";
import { ALL_TASKS, linkTo } from "./route.ts";
import { portKeyOf } from "./service-list.ts";
import { TaskTable } from "./task-table.tsx";
import { TrafficChart } from "./traffic-chart.tsx";

const MARKS_LISTED = 4;

export interface ServiceDetailProps {
  readonly service: UIService;
  readonly state: UIState;
  readonly usage: ClusterUsage;
}

export function ServiceDetail({ service, state, usage }: ServiceDetailProps) {
  const [asked, setAsked] = useState<TraceRequest>();
  const tasks = tasksOfService(service.ID, state);
  const tone = toneOfService(service);
  const action = (
    <a class="button" href={linkTo(service.ID, ALL_TASKS)}>
      Log
    </a>
  );
  return (
    <Panel kind="Service" name={service.Name} tone={tone} word={service.Condition} action={action}>
      <ProblemList problems={problemsOfService(service, state)} isNamed={false} />
      <Facts service={service} />
      <TaskTable tasks={tasks} state={state} usage={usage} />
      <FlowTable service={service} state={state} onTrace={setAsked} />
      {asked !== undefined && <PacketTrace key={JSON.stringify(asked)} request={asked} />}
      {service.Routes && <RequestCharts service={service} state={state} />}
      <Charts service={service} state={state} tasks={tasks} />
    </Panel>
  );
}

function Facts({ service }: Pick<ServiceDetailProps, "service">) {
  const { Mode, Summary, Restarts, Image, Ports, Routes = [], Floating = [], Update } = service;
  const { answer: setup, problem } = useAnswer<ServiceSetup>(`setup?service=${service.ID}`);
  const ports = Ports.map(
    (port) =>
      `${port.PublishedPort} → ${port.TargetPort}/${port.Protocol}${port.Mode === "host" ? " (host)" : ""}${port.Addresses ? ` at ${port.Addresses.join(" and ")}` : ""}`,
  );
  const facts = {
    Tasks: [Summary, Mode, Restarts > 0 && countText(Restarts, "restart")]
      .filter(Boolean)
      .join(" · "),
    Remarks: service.Remarks?.join("\n"),
    Scaling: service.Scaling?.join("\n"),
    Image,
    Hosts: Routes.join("\n"),
    Certificates: setup?.certificates.join("\n"),
    Ports: ports.join(", "),
    Clients: setup?.clients.join("\n"),
    Floating: Floating.map(
      ({ Address, Holder }) => `${Address} on ${Holder?.Hostname ?? "no node"}`,
    ).join(", "),
    Networks: setup && (setup.networks.join("\n") || "none"),
    Mounts: setup?.mounts.join("\n"),
    Constraints: setup?.constraints.join("\n"),
    Update: Update === undefined ? "" : updateText(Update),
  };
  return (
    <>
      <FactList facts={facts} />
      {problem !== undefined && (
        <small>Its allowed clients, networks, mounts and constraints are unknown. {problem}</small>
      )}
    </>
  );
}

interface ChartsProps extends Pick<ServiceDetailProps, "service" | "state"> {
  readonly tasks: readonly OverviewTask[];
}

function Charts({ service, state, tasks }: ChartsProps) {
  const ports = service.Ports.map(portKeyOf);
  const marks = state.marks.filter(({ Kind, ID }) => Kind === "node" || ID === service.ID);
  const shared = { marks, now: state.at };
  const traffic = { ...shared, ports, steps: state.steps };
  const counts = {
    ...shared,
    steps: endedTasks(tasks),
    field: 0,
    isCount: true,
    format: String,
  } as const;
  return (
    <section>
      <h3>Last 15 minutes</h3>
      <div class="charts">
        {ports.length > 0 && (
          <>
            <TrafficChart {...traffic} field={0} format={rateText} label="Connections per second" />
            <TrafficChart {...traffic} field={1} format={bytesText} label="Bytes per second" />
          </>
        )}
        <TrafficChart {...counts} ports={["failed"]} label="Failed tasks" tone="failing" />
        <TrafficChart {...counts} ports={["ended"]} label="Drained or completed tasks" />
      </div>
      <ul class="marks">
        {marks.slice(-MARKS_LISTED).map(({ At, Kind, Name, State }) => (
          <li key={`${At} ${Name}`} class={`of-${Kind}`}>
            {agoText(At, state.at)} ago: {Kind} {Name} {State.replaceAll("_", " ")}
          </li>
        ))}
      </ul>
    </section>
  );
}
