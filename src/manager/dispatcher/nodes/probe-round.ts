/** Finds out which endpoints of a node answer. */
import type { TaskID } from "../../../base/ids.ts";
import {
  type EndpointProbe,
  hasResumed,
  PROBES_PER_ROUND_MAX,
} from "../../../base/net/endpoint-probe.ts";
import type { EndpointEvidence } from "../mesh/endpoint-state.ts";

export interface ProbeTarget {
  readonly taskID: TaskID;
  readonly address: string;
}

export interface ProbeAnswers extends Pick<EndpointEvidence, "lost" | "answering"> {
  /** Tasks that are known to have ended. */
  readonly ended: ReadonlySet<string>;
}

export interface ProbeRoundComponents {
  readonly probe: EndpointProbe;
  /** The running endpoints of a node. */
  readonly endpoints: (nodeID: string) => readonly ProbeTarget[];
  /** Tasks that the node has announced as gone. A locked node has no session, and still gossips. */
  readonly goneTasks: (nodeID: string) => readonly string[];
  /** The host's address in the ingress network. A node that is down has no endpoints, but its host may answer. */
  readonly hostAddress: (nodeID: string) => string | undefined;
}

/** Probes each address once. Addresses beyond the limit count as answering if any other does. Never rejects. */
export async function probeRound(
  components: ProbeRoundComponents,
  nodeID: string,
  wasAway: boolean,
): Promise<ProbeAnswers> {
  const { probe, endpoints, goneTasks, hostAddress } = components;
  const ask = (address: string) =>
    wasAway && address === hostAddress(nodeID)
      ? hasResumed(probe, address)
      : probe.answers(address);
  const all = endpoints(nodeID);
  // Several endpoints may share an address: the host answers for tasks without a published port.
  const addresses = [...new Set(all.map(({ address }) => address))];
  const probed = addresses.slice(0, PROBES_PER_ROUND_MAX);
  const answers = await Promise.all(probed.map(ask));
  const found = probed.filter((_, at) => answers[at]);
  const rest = found.length > 0 ? addresses.slice(PROBES_PER_ROUND_MAX) : [];
  const reached = new Set([...found, ...rest]);
  const gone = new Set(goneTasks(nodeID));
  const [lost, answering] = [new Set<TaskID>(), new Set<TaskID>()];
  for (const { taskID, address } of all) {
    (reached.has(address) && !gone.has(taskID) ? answering : lost).add(taskID);
  }
  return { lost, answering, ended: gone };
}
