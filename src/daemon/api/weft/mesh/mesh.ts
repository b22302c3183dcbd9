/**
 * `/weft/mesh`: the endpoints of each published port in each node's kernel, beside the managers' state. The kernels
 * are read for each answer. The path is Weft's own.
 */

import { defined, present } from "../../../../base/data/defined.ts";
import { balanceNotes } from "../../../../shared/mesh/balance-text.ts";
import type { EndpointSum, KernelMesh } from "../../../../shared/mesh/kernel-mesh.ts";
import {
  hasSharedPort,
  ingressOf,
  keyOfPort,
  keyOfSharer,
  type MeshEndpoint,
  type MeshPort,
  type MeshService,
  portKey,
  targetPortOf,
} from "../../../../shared/mesh/mesh.ts";
import type { MeshSurvey } from "../../../../shared/protocol/assignment.ts";
import type { Answer, ApiCall } from "../../request/call.ts";
import { encodeCause } from "../reports/cause-answer.ts";
import { floatingAddresses } from "./floating.ts";
import type {
  MeshAnswer,
  MeshEndpointAnswer,
  MeshKernelAnswer,
  MeshNodeAnswer,
  MeshServiceAnswer,
  StateInKernel,
  UnansweredPort,
} from "./mesh-answer.ts";
import { type KnownCluster, meshSourceOf } from "./mesh-source.ts";

export async function inspectMesh(call: ApiCall): Promise<Answer> {
  const source = meshSourceOf(call);
  const survey = await source.surveyMesh();
  const service = call.query.get("service") ?? "";
  const known = source.known();
  const found = service === "" ? undefined : known.findService(service);
  const Floating = floatingAddresses(call.context.backend, found?.name);
  const answer: MeshAnswer = { ...meshAnswer(survey, known, found?.id), ...present({ Floating }) };
  return { status: 200, body: source.isLocal ? { ...answer, Local: true } : answer };
}

/** Combines the survey with the cluster's names and causes, for one service or for all. Pure. */
export function meshAnswer(
  { mesh, kernels }: MeshSurvey,
  known: KnownCluster,
  serviceID?: string,
): MeshAnswer {
  const knownNodes = new Map(known.nodes.map((node) => [node.id, node]));
  const nodes = mesh.nodes.map(({ nodeID }): MeshNodeAnswer => {
    const kernel = kernels.get(nodeID);
    const node = knownNodes.get(nodeID);
    const unanswered = (node?.portProblems ?? []).map(
      ({ publishedPort, protocol, sharer, reason }): UnansweredPort => ({
        Protocol: protocol,
        PublishedPort: publishedPort,
        ...present({ Sharer: sharer }),
        Reason: reason,
      }),
    );
    return {
      ID: nodeID,
      Hostname: node?.description?.hostname ?? nodeID,
      Answered: kernel !== undefined,
      Revision: kernel?.revision ?? 0,
      ...defined({ PublishDefault: kernel?.publishDefault }),
      ...present({ Unanswered: unanswered }),
    };
  });
  const nodeIDs = new Map(mesh.nodes.map(({ index, nodeID }) => [index, nodeID]));
  const indexed = new Map([...kernels].map(([nodeID, kernel]) => [nodeID, indexOf(kernel)]));
  const slots = new Map(known.tasks.map(({ id, slot }) => [id, slot]));
  const numbered = ingressOf(mesh)
    .services.filter(hasSharedPort)
    .flatMap(({ ports }) => ports);
  const shared = new Set(numbered.filter(({ sharer }) => sharer !== undefined).map(keyOfPort));
  const services = ingressOf(mesh)
    .services.filter((service) => serviceID === undefined || service.serviceID === serviceID)
    .map((service) => serviceAnswer(service, { known, slots, kernels: indexed, nodeIDs, shared }));
  return { Revision: mesh.revision, Nodes: nodes, Services: services };
}

interface Facts {
  readonly known: KnownCluster;
  readonly slots: ReadonlyMap<string, number | undefined>;
  readonly kernels: ReadonlyMap<string, KernelIndex>;
  readonly nodeIDs: ReadonlyMap<number, string>;
  /** Keys of the ports that several services have. */
  readonly shared: ReadonlySet<string>;
}

/** Indexes a kernel's state by port, for quick access to each endpoint. */
interface KernelIndex {
  /** The shares of live endpoints from 0 to 1, by `keyOfSharer` and address. */
  readonly live: ReadonlyMap<string, ReadonlyMap<string, number>>;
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
      ports.map(({ live, shares, ...port }) => [
        keyOfSharer(port),
        new Map(live.map((address, at) => [address, shares?.[at] ?? 1 / live.length])),
      ]),
    ),
    routed: new Set(routed),
    connections: new Map(Object.entries(connections)),
  };
}

function serviceAnswer(service: MeshService, facts: Facts): MeshServiceAnswer {
  const causes = facts.known.causesOf(service.serviceID);
  return {
    ID: service.serviceID,
    Name: service.serviceName,
    Ports: service.ports.map((port) => ({
      Protocol: port.protocol,
      PublishedPort: port.publishedPort,
      TargetPort: port.targetPort,
      ...(facts.shared.has(keyOfPort(port))
        ? present({
            Addresses: [...new Set([...(service.floating ?? []), ...(port.boundTo ?? [])])],
            Sharer: port.sharer,
          })
        : {}),
      Endpoints: service.endpoints
        .filter((endpoint) => targetPortOf(endpoint, port) !== undefined)
        .map((endpoint) => endpointAnswer(service, endpoint, port, facts)),
    })),
    ...present({ Balance: balanceNotes(service.balance), Causes: causes.map(encodeCause) }),
  };
}

function endpointAnswer(
  { balance }: MeshService,
  endpoint: MeshEndpoint,
  port: MeshPort,
  facts: Facts,
): MeshEndpointAnswer {
  const slot = facts.slots.get(endpoint.taskID);
  const kernels = [...facts.kernels].map(([nodeID, kernel]) => {
    const Connections = kernel.connections.get(endpoint.address) ?? 0;
    const key = `${portKey(port.protocol, port.publishedPort)} ${endpoint.taskID}`;
    const carried = kernel.carried.get(key);
    const share = balance && kernel.live.get(keyOfSharer(port))?.get(endpoint.address);
    const answer: MeshKernelAnswer = {
      State: stateIn(kernel, endpoint, port),
      ...defined({ Percent: share === undefined ? undefined : Math.round(share * 10_000) / 100 }),
      Connections,
      ...(carried === undefined
        ? {}
        : { Opened: carried.connections, Bytes: carried.receivedBytes + carried.sentBytes }),
    };
    return [nodeID, answer] as const;
  });
  return {
    TaskID: endpoint.taskID,
    ...defined({ Slot: slot }),
    ...present({ Canary: endpoint.canary }),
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
): StateInKernel {
  const here = live.get(keyOfSharer(port));
  if (here?.has(endpoint.address) === true) return "live";
  // A node also keeps the route to an endpoint that it cannot reach, while the managers want it live.
  return endpoint.state === "draining" && routed.has(endpoint.address) ? "draining" : "hidden";
}
