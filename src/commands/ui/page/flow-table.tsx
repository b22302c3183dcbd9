/** For each published port: which node sends new connections to which task, as the kernels have it. */
import { useEffect, useState } from "preact/hooks";
import type {
  MeshAnswer,
  MeshEndpointAnswer,
  MeshPortAnswer,
} from "../../../daemon/api/weft/mesh-answer.ts";
import type { OverviewService } from "../../../daemon/api/weft/overview-answer.ts";
import type { UIState } from "../ui-state.ts";
import { rateText } from "./format.ts";
import type { TraceRequest } from "./packet-trace.tsx";
import { TrafficChart } from "./traffic-chart.tsx";

const POLL_MS = 1_000;

const SYMBOL_OF = { live: "●", draining: "◐", hidden: "·" } as const;

export interface FlowTableProps {
  readonly service: OverviewService;
  readonly state: UIState;
  readonly onTrace: (request: TraceRequest) => void;
}

/** Number of answers that are kept. Rates are computed over their time. */
const SAMPLES_KEPT = 5;

/** The newest answer and the oldest one that is kept. Rates are their difference over `seconds`. */
interface Samples {
  readonly now: MeshAnswer;
  readonly before: MeshAnswer;
  readonly seconds: number;
}

export function FlowTable({ service, state, onTrace }: FlowTableProps) {
  const [samples, problem] = useMesh(service.ID);
  if (!service.Ports.some(({ Mode }) => Mode === "ingress")) return null;
  if (samples === undefined) return <p class="none">{problem ?? "Reading the nodes' kernels…"}</p>;
  const ports = samples.now.Services[0]?.Ports ?? [];
  return (
    <>
      {ports.map((port) => (
        <PortFlow
          key={`${port.Protocol}/${port.PublishedPort}`}
          port={port}
          samples={samples}
          state={state}
          onTrace={onTrace}
          isOneOfSeveral={ports.length > 1}
        />
      ))}
      <p class="none">
        ● gets new connections, ◐ keeps those it has, · gets none. Numbers are new connections per
        second. A click on a node or task traces a packet from there.
      </p>
    </>
  );
}

function useMesh(serviceID: string): readonly [Samples | undefined, string | undefined] {
  const [found, setFound] = useState<readonly [Samples | undefined, string | undefined]>([
    undefined,
    undefined,
  ]);
  useEffect(() => {
    let timer: ReturnType<typeof setTimeout>;
    let samples: readonly { readonly answer: MeshAnswer; readonly at: number }[] = [];
    const abort = new AbortController();
    const poll = async () => {
      try {
        const response = await fetch(`mesh?service=${encodeURIComponent(serviceID)}`, abort);
        const answer: unknown = await response.json();
        if (!response.ok) throw new Error((answer as { readonly message: string }).message);
        const now = { answer: answer as MeshAnswer, at: performance.now() };
        samples = [...samples, now].slice(-SAMPLES_KEPT);
        const before = samples[0] ?? now;
        const seconds = Math.max(1, (now.at - before.at) / 1_000);
        setFound([{ now: now.answer, before: before.answer, seconds }, undefined]);
      } catch (error) {
        if (!abort.signal.aborted) setFound([undefined, String(error)]);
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

function inOrder(a: string, b: string): number {
  return a.localeCompare(b, "en", { numeric: true });
}

interface PortFlowProps extends Pick<FlowTableProps, "state" | "onTrace"> {
  readonly port: MeshPortAnswer;
  readonly samples: Samples;
  /** With several ports, each has a chart of its own. */
  readonly isOneOfSeveral: boolean;
}

function PortFlow({ port, samples, state, onTrace, isOneOfSeveral }: PortFlowProps) {
  const { Protocol, PublishedPort, TargetPort } = port;
  const endpoints = port.Endpoints.toSorted((a, b) => (a.Slot ?? 0) - (b.Slot ?? 0));
  const nodes = samples.now.Nodes.toSorted((a, b) => inOrder(a.Hostname, b.Hostname));
  const hostOf = ({ NodeID }: MeshEndpointAnswer) => state.nodes[NodeID]?.Hostname ?? NodeID;
  const request = (client: string, to: string): TraceRequest => ({
    client,
    to,
    port: PublishedPort,
    protocol: Protocol,
  });
  return (
    <div class="flow">
      <table>
        <caption>
          Port {PublishedPort}/{Protocol} to {TargetPort} in the tasks
          {isOneOfSeveral && (
            <TrafficChart
              steps={state.steps}
              now={state.at}
              field={0}
              width={460}
              height={60}
              ports={[`${Protocol}/${PublishedPort}`]}
              format={rateText}
              label={`connections per second to port ${PublishedPort}`}
            />
          )}
        </caption>
        <thead>
          <tr>
            <th scope="col">clients of</th>
            {endpoints.map((endpoint) => (
              <th key={endpoint.TaskID} scope="col">
                <button
                  type="button"
                  title="Trace a packet from the task's own node to the port"
                  onClick={() => onTrace(request(hostOf(endpoint), hostOf(endpoint)))}
                >
                  {endpoint.Slot === undefined ? "" : `task ${endpoint.Slot} `}on {hostOf(endpoint)}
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
                  onClick={() => onTrace(request(Hostname, Hostname))}
                >
                  {Hostname}
                </button>
              </th>
              {endpoints.map((endpoint) => (
                <td key={endpoint.TaskID}>
                  {Answered ? (
                    <Flow endpoint={endpoint} samples={samples} port={port} nodeID={ID} />
                  ) : (
                    "no answer"
                  )}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

interface FlowProps {
  readonly endpoint: MeshEndpointAnswer;
  readonly samples: Samples;
  readonly port: MeshPortAnswer;
  readonly nodeID: string;
}

function Flow({ endpoint, samples, port, nodeID }: FlowProps) {
  const kernel = endpoint.Kernels[nodeID];
  if (kernel === undefined) return <>·</>;
  const earlier = samples.before.Services[0]?.Ports.find(
    (one) => one.PublishedPort === port.PublishedPort && one.Protocol === port.Protocol,
  )?.Endpoints.find(({ TaskID }) => TaskID === endpoint.TaskID)?.Kernels[nodeID];
  const rate = Math.max(0, (kernel.Opened ?? 0) - (earlier?.Opened ?? 0)) / samples.seconds;
  return (
    <span class={rate > 0 ? "flowing" : ""} title={`${kernel.State}, ${kernel.Connections} open`}>
      <span aria-label={kernel.State}>{SYMBOL_OF[kernel.State]}</span> {rate > 0 && rateText(rate)}
    </span>
  );
}
