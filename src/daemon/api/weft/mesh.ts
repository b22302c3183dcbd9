/**
 * `/weft/mesh`: the endpoints of each published port in each node's kernel, beside the managers' state. The kernels
 * are read for each answer. The path is Weft's own.
 */

import { findService } from "../../../manager/store/queries/finders.ts";
import type { Snapshot } from "../../../manager/store/store.ts";
import type { EndpointSum, KernelMesh } from "../../../shared/mesh/kernel-mesh.ts";
import {
  ingressOf,
  type MeshEndpoint,
  type MeshPort,
  type MeshService,
  portKey,
  targetPortOf,
} from "../../../shared/mesh/mesh.ts";
import type { MeshSurvey } from "../../../shared/protocol/assignment.ts";
import type { Answer, ApiCall } from "../request/call.ts";
import { requireLeaderForMember } from "../request/manager.ts";
import type {
  KernelState,
  MeshAnswer,
  MeshEndpointAnswer,
  MeshKernelAnswer,
  MeshNodeAnswer,
  MeshServiceAnswer,
  UnansweredPort,
} from "./mesh-answer.ts";

export async function inspectMesh(call: ApiCall): Promise<Answer> {
  const manager = requireLeaderForMember(call.context);
  const survey = await manager.surveyMesh();
  const service = call.query.get("service") ?? "";
  const snapshot = manager.store.view();
  const id = service === "" ? undefined : findService(snapshot, service).id;
  return { status: 200, body: meshAnswer(survey, snapshot, id) };
}

/** Combines the survey with the names in the store, for one service or for all. Pure. */
export function meshAnswer(
  { mesh, kernels }: MeshSurvey,
  snapshot: Snapshot,
  serviceID?: string,
): MeshAnswer {
  const nodes = mesh.nodes.map(({ nodeID }): MeshNodeAnswer => {
    const kernel = kernels.get(nodeID);
    const node = snapshot.get("node", nodeID);
    const unanswered = (node?.portProblems ?? []).map(
      ({ publishedPort, protocol, reason }): UnansweredPort => ({
        Protocol: protocol,
        PublishedPort: publishedPort,
        Reason: reason,
      }),
    );
    return {
      ID: nodeID,
      Hostname: node?.description?.hostname ?? nodeID,
      Answered: kernel !== undefined,
      Revision: kernel?.revision ?? 0,
      ...(kernel?.publishDefault === undefined ? {} : { PublishDefault: kernel.publishDefault }),
      ...(unanswered.length === 0 ? {} : { Unanswered: unanswered }),
    };
  });
  const nodeIDs = new Map(mesh.nodes.map(({ index, nodeID }) => [index, nodeID]));
  const indexed = new Map([...kernels].map(([nodeID, kernel]) => [nodeID, indexOf(kernel)]));
  const services = ingressOf(mesh)
    .services.filter((service) => serviceID === undefined || service.serviceID === serviceID)
    .map((service) => serviceAnswer(service, { snapshot, kernels: indexed, nodeIDs }));
  return { Revision: mesh.revision, Nodes: nodes, Services: services };
}

interface Facts {
  readonly snapshot: Snapshot;
  readonly kernels: ReadonlyMap<string, KernelIndex>;
  readonly nodeIDs: ReadonlyMap<number, string>;
}

/** Indexes a kernel's state by port, for quick access to each endpoint. */
interface KernelIndex {
  /** The addresses to which new connections are forwarded, by `portKey`. */
  readonly live: ReadonlyMap<string, ReadonlySet<string>>;
  readonly routed: ReadonlySet<string>;
  readonly connections: ReadonlyMap<string, number>;
  /** By `portKey` and task. */
  readonly carried: ReadonlyMap<string, EndpointSum>;
}

function indexOf({ ports, routed, connections, traffic }: KernelMesh): KernelIndex {
  return {
    carried: new Map(
      (traffic?.endpoints ?? []).map((sum) => [
        `${portKey(sum.protocol, sum.publishedPort)} ${sum.taskID}`,
        sum,
      ]),
    ),
    live: new Map(
      ports.map(({ protocol, publishedPort, live }) => [
        portKey(protocol, publishedPort),
        new Set(live),
      ]),
    ),
    routed: new Set(routed),
    connections: new Map(Object.entries(connections)),
  };
}

function serviceAnswer(service: MeshService, facts: Facts): MeshServiceAnswer {
  return {
    ID: service.serviceID,
    Name: service.serviceName,
    Ports: service.ports.map((port) => ({
      Protocol: port.protocol,
      PublishedPort: port.publishedPort,
      TargetPort: port.targetPort,
      Endpoints: service.endpoints
        .filter((endpoint) => targetPortOf(endpoint, port) !== undefined)
        .map((endpoint) => endpointAnswer(endpoint, port, facts)),
    })),
  };
}

function endpointAnswer(endpoint: MeshEndpoint, port: MeshPort, facts: Facts): MeshEndpointAnswer {
  const slot = facts.snapshot.get("task", endpoint.taskID)?.slot;
  const kernels = [...facts.kernels].map(([nodeID, kernel]) => {
    const Connections = kernel.connections.get(endpoint.address) ?? 0;
    const key = `${portKey(port.protocol, port.publishedPort)} ${endpoint.taskID}`;
    const carried = kernel.carried.get(key);
    const answer: MeshKernelAnswer = {
      State: stateIn(kernel, endpoint, port),
      Connections,
      ...(carried === undefined
        ? {}
        : { Opened: carried.connections, Bytes: carried.receivedBytes + carried.sentBytes }),
    };
    return [nodeID, answer] as const;
  });
  return {
    TaskID: endpoint.taskID,
    ...(slot === undefined ? {} : { Slot: slot }),
    Address: endpoint.address,
    NodeID: facts.nodeIDs.get(endpoint.nodeIndex) ?? "",
    Wanted: endpoint.state,
    Kernels: Object.fromEntries(kernels),
  };
}

function stateIn(
  { live, routed }: KernelIndex,
  endpoint: MeshEndpoint,
  port: MeshPort,
): KernelState {
  const here = live.get(portKey(port.protocol, port.publishedPort));
  if (here?.has(endpoint.address) === true) return "live";
  if (!routed.has(endpoint.address)) return "hidden";
  // The endpoint keeps its connections and gets no new ones. The managers may want it live when this kernel is
  // behind.
  return "draining";
}
