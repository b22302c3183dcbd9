/**
 * The source of `/weft/mesh` and `/weft/trace`. The leader knows the whole cluster and asks every kernel. With
 * `local=true` a node answers alone, from the last mesh that it received and its own kernel.
 */
import { UnavailableError } from "../../../../base/errors.ts";
import type { Cause } from "../../../../manager/causes/cause.ts";
import { listenerCauses } from "../../../../manager/causes/traffic/listener-causes.ts";
import { findAmong, findNode } from "../../../../manager/store/queries/finders.ts";
import type { Snapshot } from "../../../../manager/store/store.ts";
import type { Node, Task } from "../../../../shared/cluster/objects.ts";
import type { KernelQuestion } from "../../../../shared/mesh/kernel-mesh.ts";
import type { OwnKernel } from "../../../../shared/mesh/own-kernel.ts";
import type { TraceQuestion } from "../../../../shared/mesh/trace-result.ts";
import type { MeshSurvey, NodeTrace } from "../../../../shared/protocol/assignment.ts";
import type { NodeBackend } from "../../request/backend.ts";
import { type ApiCall, boolParam } from "../../request/call.ts";
import { requireLeaderForMember } from "../../request/manager.ts";
import { diagnoserFor } from "../../server/worker-view.ts";
import { findSuggestedService } from "../reports/why-scope.ts";

/** The fields of a node that the mesh has too. */
export interface KnownNode extends Pick<Node, "ingressAddress" | "portProblems"> {
  readonly id: string;
  readonly status: { readonly addr: string };
  readonly description?: { readonly hostname: string; readonly addresses: readonly string[] };
}

/** Both `find` functions take a name or an ID, and throw a NotFoundError. */
export interface KnownCluster {
  readonly nodes: readonly KnownNode[];
  readonly tasks: readonly Task[];
  findNode(reference: string): KnownNode;
  findService(reference: string): { readonly id: string; readonly name: string };
  causesOf(serviceID: string): readonly Cause[];
}

export interface MeshSource {
  /** The cluster at this moment. */
  known(): KnownCluster;
  surveyMesh(what?: KernelQuestion): Promise<MeshSurvey>;
  traceOn(nodeID: string, packet: TraceQuestion): Promise<NodeTrace>;
  /** Whether only this node's kernel is asked. */
  readonly isLocal: boolean;
}

export function meshSourceOf({ context, query, isFromWorker }: ApiCall): MeshSource {
  if (boolParam(query, "local")) return localSource(context.backend);
  const manager = requireLeaderForMember(context);
  return {
    known: () => knownInStore(manager.store.view(), context.clock.now(), isFromWorker),
    surveyMesh: (what) => manager.surveyMesh(what),
    traceOn: (nodeID, packet) => manager.traceOn(nodeID, packet),
    isLocal: false,
  };
}

export function knownInStore(snapshot: Snapshot, nowMs: number, isForWorker = false): KnownCluster {
  const diagnose = diagnoserFor(isForWorker, snapshot, nowMs);
  return {
    nodes: snapshot.list("node"),
    tasks: snapshot.list("task"),
    findNode: (reference) => findNode(snapshot, reference),
    findService(reference) {
      const { id, spec } = findSuggestedService(snapshot, reference);
      return { id, name: spec.name };
    },
    causesOf(serviceID) {
      const service = snapshot.get("service", serviceID);
      if (service === undefined) return [];
      const { causes, idlePorts } = diagnose(service);
      return [...causes, ...idlePorts];
    },
  };
}

function localSource(backend: NodeBackend): MeshSource {
  const own = backend.member()?.agent.queries.ownKernel();
  if (own === undefined)
    throw new UnavailableError("this node has received no mesh from a manager");
  const { nodeID: self } = backend.status();
  const { mesh } = own;
  const { revision } = mesh;
  return {
    known: () => knownInMesh(own, backend),
    surveyMesh: async () => ({ mesh, kernels: new Map([[self, await own.inspect()]]) }),
    traceOn: async (nodeID, packet) =>
      nodeID === self ? { revision, trace: await own.trace(packet) } : { revision },
    isLocal: true,
  };
}

function knownInMesh({ mesh, tasks, portProblems }: OwnKernel, backend: NodeBackend): KnownCluster {
  const { nodeID: self } = backend.status();
  const hostnames = new Map(
    backend
      .member()
      ?.gossip()
      .members.map((one) => [one.nodeID, one.hostname]),
  );
  const nodes = mesh.nodes.map(({ nodeID, underlayAddress, overlayAddress, addresses }) => ({
    id: nodeID,
    status: { addr: underlayAddress },
    ingressAddress: overlayAddress,
    description: { hostname: hostnames.get(nodeID) || underlayAddress, addresses },
    ...(nodeID === self ? { portProblems } : {}),
  }));
  const all = mesh.networks.flatMap(({ services }) => services);
  const names = new Map(all.map(({ serviceID, serviceName }) => [serviceID, serviceName]));
  const services = Array.from(names, ([id, name]) => ({ id, name }));
  return {
    nodes,
    tasks,
    findNode: (reference) => findAmong("node", nodes, reference, (node) => [hostnameOf(node)]),
    findService: (reference) => findAmong("service", services, reference, ({ name }) => [name]),
    causesOf: (id) =>
      listenerCauses(
        tasks.filter((task) => task.serviceID === id && task.status.state === "running"),
      ),
  };
}

export function hostnameOf(node: KnownNode): string {
  return node.description?.hostname ?? node.id;
}
