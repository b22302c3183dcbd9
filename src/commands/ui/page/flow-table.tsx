/** For each published port: which node sends new connections to which task, as the kernels have it. */

import { useEffect, useState } from "preact/hooks";
import type {
  MeshAnswer,
  MeshEndpointAnswer,
  MeshPortAnswer,
} from "../../../daemon/api/weft/mesh/mesh-answer.ts";
import type { OverviewService } from "../../../daemon/api/weft/reports/overview-answer.ts";
import { percentText } from "../../../shared/mesh/balance-text.ts";
import type { UIState } from "../ui-state.ts";
import { askInTime } from "./ask-server.ts";
import { flowRate, type Sample } from "./flow-rate.ts";
import { inOrder, rateText } from "./format.ts";
import { lookOf } from "./looks.ts";
import { PacketTrace, type TraceRequest } from "./packet-trace.tsx";
import { portKeyOf } from "./service-list.ts";
import { useShortened } from "./shortened.tsx";
import { TrafficChart } from "./traffic-chart.tsx";

const POLL_MS = 1_000;
/** Further rows and columns are behind a button. */
const NODES_SHOWN = 8;
const ENDPOINTS_SHOWN = 12;

const SYMBOL_OF = { live: "●", draining: "◐", hidden: "·" } as const;

export interface FlowTableProps {
  readonly service: OverviewService;
  readonly state: UIState;
}

/** Number of answers that are kept. Rates are computed over their time. */
const SAMPLES_KEPT = 5;

export function FlowTable(props: FlowTableProps) {
  return props.service.Ports.some(({ Mode }) => Mode === "ingress") ? <Flows {...props} /> : null;
}

function Flows({ service, state }: FlowTableProps) {
  const { samples, problem } = useMesh(service.ID);
  const mesh = samples.at(-1)?.answer;
  if (mesh === undefined) {
    return <p class="none unanswered">{problem ?? "Reading the nodes' kernels…"}</p>;
  }
  const ports = mesh.Services[0]?.Ports ?? [];
  return (
    <section>
      {ports.map((port) => (
        <PortFlow
          key={`${port.Protocol}/${port.PublishedPort}`}
          port={port}
          samples={samples}
          state={state}
          isOneOfSeveral={ports.length > 1}
        />
      ))}
      <small>
        ● gets new connections, ◐ keeps those it has, · gets none. Numbers are new connections per
        second. A click on a node or task traces a packet from there.
      </small>
      {mesh.Services[0]?.Balance?.map((note) => (
        <p key={note}>
          <small>{`${note.charAt(0).toUpperCase()}${note.slice(1)}.`}</small>
        </p>
      ))}
    </section>
  );
}

interface MeshSamples {
  /** The oldest first. */
  readonly samples: readonly Sample[];
  readonly problem?: string;
}

function useMesh(serviceID: string): MeshSamples {
  const [found, setFound] = useState<MeshSamples>({ samples: [] });
  useEffect(() => {
    let timer: ReturnType<typeof setTimeout>;
    const abort = new AbortController();
    const poll = async () => {
      try {
        const path = `mesh?service=${encodeURIComponent(serviceID)}`;
        const at = performance.now();
        const answer = await askInTime<MeshAnswer>(path, abort.signal);
        setFound(({ samples }) => ({ samples: [...samples, { answer, at }].slice(-SAMPLES_KEPT) }));
      } catch (error) {
        if (!abort.signal.aborted) setFound({ samples: [], problem: (error as Error).message });
      }
      if (!abort.signal.aborted) timer = setTimeout(() => void poll(), POLL_MS);
    };
    void poll();
    return () => {
      abort.abort();
      clearTimeout(timer);
    };
  }, [serviceID]);
  return found;
}

interface PortFlowProps extends Pick<FlowTableProps, "state"> {
  readonly port: MeshPortAnswer;
  readonly samples: readonly Sample[];
  /** With several ports, each has a chart of its own. */
  readonly isOneOfSeveral: boolean;
}

function PortFlow({ port, samples, state, isOneOfSeveral }: PortFlowProps) {
  const [traced, setTraced] = useState<TraceRequest>();
  const { Protocol, PublishedPort, TargetPort } = port;
  const bySlot = port.Endpoints.toSorted((a, b) => (a.Slot ?? 0) - (b.Slot ?? 0));
  const byName = (samples.at(-1)?.answer.Nodes ?? []).toSorted(
    (a, b) => Number(a.Answered) - Number(b.Answered) || inOrder(a.Hostname, b.Hostname),
  );
  const [endpoints, moreEndpoints] = useShortened(bySlot, ENDPOINTS_SHOWN, "tasks");
  const [nodes, moreNodes] = useShortened(byName, NODES_SHOWN, "nodes");
  const hostOf = ({ NodeID }: MeshEndpointAnswer) => state.nodes[NodeID]?.Hostname ?? NodeID;
  // During an update, two tasks can have the same slot and node.
  const phaseOf = ({ TaskID }: MeshEndpointAnswer) => {
    const task = state.tasks[TaskID];
    const word = task && lookOf(task, state).word;
    return word === undefined || word === "running" ? "" : `, ${word}`;
  };
  const traceFrom = (host: string) =>
    setTraced({
      client: host,
      // A node's own address may lead to another service of a shared port.
      to: port.Addresses?.find((one) => !one.includes("/")) ?? host,
      port: PublishedPort,
      protocol: Protocol,
      at: state.at,
    });
  return (
    <>
      <h3>
        Port {PublishedPort}/{Protocol} → {TargetPort}
      </h3>
      <div class="flow">
        <table>
          <thead>
            <tr>
              <th scope="col">Clients of</th>
              {endpoints.map((endpoint) => (
                <th key={endpoint.TaskID} scope="col">
                  <button
                    type="button"
                    title="Trace a packet from the task's own node to the port"
                    onClick={() => traceFrom(hostOf(endpoint))}
                  >
                    {endpoint.Canary ? "canary" : endpoint.Slot}{" "}
                    <small>
                      on {hostOf(endpoint)}
                      {phaseOf(endpoint)}
                    </small>
                  </button>
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {nodes.map(({ ID, Hostname, Answered }) => (
              <tr key={ID}>
                <th scope="row">
                  <button
                    type="button"
                    title="Trace a packet from this node to the port"
                    onClick={() => traceFrom(Hostname)}
                  >
                    {Hostname}
                  </button>
                </th>
                {Answered ? (
                  endpoints.map((endpoint) => (
                    <td key={endpoint.TaskID}>
                      <Flow endpoint={endpoint} samples={samples} port={port} nodeID={ID} />
                    </td>
                  ))
                ) : (
                  <td colSpan={endpoints.length} class="failing toned">
                    no answer
                  </td>
                )}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {moreNodes}
      {moreEndpoints}
      {traced !== undefined && (
        <PacketTrace request={traced} now={state.at} onClose={() => setTraced(undefined)} />
      )}
      {isOneOfSeveral && (
        <TrafficChart
          steps={state.steps}
          now={state.at}
          field={0}
          ports={[portKeyOf(port)]}
          format={rateText}
          label={`Connections per second to ${PublishedPort}/${Protocol}`}
        />
      )}
    </>
  );
}

interface FlowProps {
  readonly endpoint: MeshEndpointAnswer;
  readonly samples: readonly Sample[];
  readonly port: MeshPortAnswer;
  readonly nodeID: string;
}

function Flow({ endpoint, samples, port, nodeID }: FlowProps) {
  const kernel = endpoint.Kernels[nodeID];
  if (kernel === undefined) return <>·</>;
  const rate = flowRate(samples, { port, taskID: endpoint.TaskID, nodeID }) ?? 0;
  return (
    <span class={rate > 0 ? "flowing" : ""} title={`${kernel.State}, ${kernel.Connections} open`}>
      <span aria-label={kernel.State}>
        {SYMBOL_OF[kernel.Percent === 0 ? "draining" : kernel.State]}
      </span>{" "}
      {rate > 0 && rateText(rate)}
      {kernel.Percent !== undefined && <small> ({percentText(kernel.Percent)})</small>}
    </span>
  );
}
