/** One service: its problems, its tasks, its traffic, and which node sends clients to which task. */

import type { ClusterUsage, ServiceSetup, UIService, UIState } from "../ui-state.ts";
import { useAnswer } from "./ask-server.ts";
import { FlowTable } from "./flow-table.tsx";
import { agoText, bytesText, conditionText, countText, rateText, updateText } from "./format.ts";
import { marksOfService, silentHosts, tasksOfService, toneOfService } from "./looks.ts";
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
  const tasks = tasksOfService(service.ID, state);
  const tone = toneOfService(service);
  const action = state.showsLogs && (
    <a class="button" href={linkTo(service.ID, ALL_TASKS)}>
      Log
    </a>
  );
  return (
    <Panel
      kind="Service"
      name={service.Name}
      tone={tone}
      word={conditionText(service)}
      action={action}
    >
      <ProblemList problems={problemsOfService(service, state)} isNamed={false} />
      <Facts service={service} />
      <TaskTable tasks={tasks} state={state} usage={usage} />
      <FlowTable service={service} state={state} />
      {service.Routes && <RequestCharts service={service} state={state} />}
      <Charts service={service} state={state} />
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
        <small class="unanswered">
          Its allowed clients, networks, mounts and constraints are unknown. {problem}
        </small>
      )}
    </>
  );
}

function Charts({ service, state }: Omit<ServiceDetailProps, "usage">) {
  const ports = service.Ports.map(portKeyOf);
  const marks = marksOfService(service.ID, state);
  const traffic = { marks, now: state.at, ports, steps: state.steps };
  const hasTraffic = ports.length > 0 || service.Routes !== undefined;
  const silent = silentHosts(state);
  if (!hasTraffic && marks.length === 0) return null;
  return (
    <section>
      {(ports.length > 0 || marks.length > 0) && <h3>Last 15 minutes</h3>}
      {ports.length > 0 && (
        <div class="charts">
          <TrafficChart {...traffic} field={0} format={rateText} label="Connections per second" />
          <TrafficChart {...traffic} field={1} format={bytesText} label="Bytes per second" />
        </div>
      )}
      {hasTraffic && silent.length > 0 && (
        <small>The traffic is unknown without an answer from {silent.join(", ")}.</small>
      )}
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
