/** Answers questions about this node: its metrics, and what its kernel does. */

import { freemem } from "node:os";
import type { Clock } from "../../base/clock.ts";
import { defined, present } from "../../base/data/defined.ts";
import type { MetricFamily } from "../../base/metrics/metrics.ts";
import type { KernelMesh, KernelQuestion } from "../../shared/mesh/kernel-mesh.ts";
import { ingressOf, keyOfSharer, sharerKey } from "../../shared/mesh/mesh.ts";
import type { OwnKernel } from "../../shared/mesh/own-kernel.ts";
import type { HostTrace, TraceQuestion } from "../../shared/mesh/trace-result.ts";
import type { MeasuredUsage } from "../../shared/protocol/assignment.ts";
import { kernelTraffic } from "../datapath/index.ts";
import type { Engine } from "../engine/engine.ts";
import type { FactReader } from "./facts.ts";
import type { ProxyLink } from "./http/proxy-link.ts";
import { requestFamilies } from "./http/request-metrics.ts";
import type { MeshDatapath } from "./mesh/applier.ts";
import { correctedMesh, overridesIn } from "./mesh/corrected-mesh.ts";
import { linkCounters, meshFamilies, meteredTasks } from "./mesh/endpoint-metrics.ts";
import type { NodePorts } from "./mesh/node-ports.ts";
import type { TaskProcessReader } from "./tasks/processes.ts";
import { measureUsage } from "./tasks/task-usage.ts";

export interface NodeQueriesComponents {
  readonly facts: FactReader;
  readonly clock: Clock;
  readonly engine: Pick<Engine, "disks">;
  readonly datapath: MeshDatapath;
  readonly ports: NodePorts;
  readonly proxy: ProxyLink;
  readonly processes: TaskProcessReader;
  readonly publishDefault: readonly string[];
}

export class NodeQueries {
  readonly #components: NodeQueriesComponents;

  constructor(components: NodeQueriesComponents) {
    this.#components = components;
  }

  /** Metrics of the mesh on this node. */
  async metrics(): Promise<readonly MetricFamily[]> {
    const { facts, datapath, ports, proxy, processes } = this.#components;
    const { mesh, endpoints = [], tasks, applied } = facts.now;
    const services = mesh ? ingressOf(correctedMesh(mesh, overridesIn(facts.now))).services : [];
    const ofMesh = meshFamilies({
      tasks: await meteredTasks(tasks.values(), processes),
      counters: linkCounters(endpoints),
      traffic: await datapath.queries.traffic(),
      services,
      portProblems: ports.problems().length,
      revision: applied?.revision,
    });
    return [...ofMesh, ...requestFamilies(services, (await proxy.counts()) ?? new Map())];
  }

  async usage(): Promise<MeasuredUsage> {
    const { facts, clock, engine } = this.#components;
    const running = [...facts.now.tasks.values()].filter(
      ({ status }) => status.state === "running",
    );
    const [tasks, disks] = await Promise.all([measureUsage(running, clock), engine.disks()]);
    const [disk] = disks.toSorted((a, b) => a.freeBytes - b.freeBytes);
    // On Linux this is MemAvailable of proc_meminfo(5).
    return { tasks, availableMemoryBytes: freemem(), ...defined({ disk }) };
  }

  /** Undefined without a mesh. */
  ownKernel(): OwnKernel | undefined {
    const { mesh, tasks, portProblems } = this.#components.facts.now;
    if (mesh === undefined) return undefined;
    return {
      mesh,
      tasks: Array.from(tasks.values(), ({ task, status }) => ({ ...task, status })),
      portProblems,
      inspect: () => this.inspect("all"),
      trace: (packet) => this.trace(packet),
    };
  }

  /** The mesh in this node's kernel, read back. */
  async inspect(question: KernelQuestion): Promise<KernelMesh> {
    const { facts, datapath, proxy, publishDefault } = this.#components;
    const [kernel, traffic, history, counts] = await Promise.all([
      question === "all" ? datapath.queries.inspect() : undefined,
      datapath.queries.traffic(),
      question === "history" ? datapath.queries.trafficHistory() : undefined,
      question === "all" ? undefined : proxy.counts(),
    ]);
    const revision = facts.now.applied?.revision ?? 0;
    return {
      ...(kernel ?? { revision, ports: [], routed: [], connections: {} }),
      ...present({ publishDefault }),
      ...defined({
        routes: counts && Object.fromEntries(counts),
        traffic: traffic && { ...kernelTraffic(traffic), ...defined({ history }) },
      }),
    };
  }

  /** The path of a packet through this node. */
  async trace(packet: TraceQuestion): Promise<HostTrace> {
    const { facts, datapath } = this.#components;
    const trace = await datapath.queries.trace(packet);
    const { service, others } = trace.port;
    const key = sharerKey(packet.protocol, packet.port, service?.sharer);
    const problem = facts.now.portProblems.find((one) => keyOfSharer(one) === key);
    const isNobodys = service === undefined && others !== undefined;
    if (problem === undefined || isNobodys) return trace;
    return { ...trace, port: { ...trace.port, problem: problem.reason } };
  }
}
