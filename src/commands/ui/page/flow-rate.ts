/** The rate of new connections from one node to one task, from the last readings of the nodes' kernels. Pure. */
import type { MeshAnswer, MeshPortAnswer } from "../../../daemon/api/weft/mesh/mesh-answer.ts";

export interface Sample {
  readonly answer: MeshAnswer;
  /** When it was requested, in milliseconds. The answer can be later, because it waits for silent nodes. */
  readonly at: number;
}

export interface FlowKey {
  readonly port: MeshPortAnswer;
  readonly taskID: string;
  readonly nodeID: string;
}

/** Per second. Only the samples after the last one without this counter count. Undefined with fewer than two. */
export function flowRate(samples: readonly Sample[], key: FlowKey): number | undefined {
  const counts = samples.map(({ answer, at }) => ({ at, opened: openedIn(answer, key) }));
  const [first, ...later] = counts.slice(
    counts.findLastIndex(({ opened }) => opened === undefined) + 1,
  );
  const last = later.at(-1);
  if (first?.opened === undefined || last?.opened === undefined) return undefined;
  return Math.max(0, last.opened - first.opened) / ((last.at - first.at) / 1_000);
}

function openedIn({ Services }: MeshAnswer, { port, taskID, nodeID }: FlowKey): number | undefined {
  const kernel = Services[0]?.Ports.find(
    (one) => one.PublishedPort === port.PublishedPort && one.Protocol === port.Protocol,
  )?.Endpoints.find(({ TaskID }) => TaskID === taskID)?.Kernels[nodeID];
  return kernel && (kernel.Opened ?? 0);
}
