/** Answers questions of users about this node's kernel: its rules, a packet's path, and the traffic of ports. */

import { UnavailableError } from "../../../base/errors.ts";
import { listFlows } from "../../../kernel/conntrack/conntrack-socket.ts";
import type { KernelMesh } from "../../../shared/mesh/kernel-mesh.ts";
import type { HostTrace, TraceQuestion } from "../../../shared/mesh/trace-result.ts";
import type { HistoryStep } from "../../../shared/mesh/traffic-history.ts";
import type { DatapathParts } from "../apply/datapath-parts.ts";
import type { HostKernel, KeptMesh } from "../apply/host-kernel.ts";
import { type KernelReading, readKernel } from "../apply/read-back.ts";
import { hostTrace } from "./host-trace.ts";
import { kernelMesh } from "./inspect.ts";
import { knownConnections } from "./known-connection.ts";
import { type PortTraffic, portTraffic } from "./port-traffic.ts";

export class KernelQueries {
  readonly #parts: DatapathParts;
  readonly #kernel: HostKernel;
  readonly #mesh: () => KeptMesh;

  constructor(parts: DatapathParts, kernel: HostKernel, mesh: () => KeptMesh) {
    this.#parts = parts;
    this.#kernel = kernel;
    this.#mesh = mesh;
  }
  /** The mesh as the kernel has it. */
  async inspect(): Promise<KernelMesh> {
    const [reading, flows] = await Promise.all([this.#read(), listFlows(["tcp", "sctp"])]);
    return kernelMesh(this.#mesh().view?.revision ?? 0, reading.state, flows);
  }

  /** The kernel's actual and desired handling of a packet. */
  async trace(question: TraceQuestion): Promise<HostTrace> {
    const { view } = this.#mesh();
    if (view === undefined) {
      throw new UnavailableError("this node has not applied the mesh yet");
    }
    const { state, links, owners } = await this.#read();
    const facts = await this.#kernel.facts(view, state.network, links);
    const wanted = this.#parts.known.desired({ view, facts });
    const { interfaces } = facts;
    const found = { view, actual: state, wanted, addresses: [...owners.keys()], interfaces };
    const offload = this.#parts.meters.offloadReasons().filter(({ packets }) => packets > 0);
    const traced = { ...hostTrace(found, question), offload };
    if (question.clientPort === undefined) return traced;
    return { ...traced, known: knownConnections(question, await listFlows([question.protocol])) };
  }

  /** Traffic of each published port through this node, by endpoint. Undefined if flows are not counted. */
  async traffic(): Promise<PortTraffic | undefined> {
    const { flows } = this.#parts;
    if (flows === undefined) return undefined;
    const totals = await flows.totals();
    const { view } = this.#mesh();
    return { ports: view === undefined ? [] : portTraffic(view, totals), losses: flows.losses };
  }

  /** Traffic of the published ports through this node in the last 15 minutes. Undefined if flows are not counted. */
  async trafficHistory(): Promise<readonly HistoryStep[] | undefined> {
    return await this.#parts.flows?.history();
  }

  #read(): Promise<KernelReading> {
    const { turns, nft } = this.#parts;
    return turns.take(() => readKernel(nft));
  }
}
